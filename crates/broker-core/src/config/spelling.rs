//! Tells a misspelt setting from one of Apache's, and from one that nobody knows.

use rocketmq_auth::SecurityConfig;
use rocketmq_codec::properties::nearest;

use super::apache_keys::{APACHE_KEYS, OTHER_APACHE_KEYS};

fn apache_keys() -> impl Iterator<Item = &'static str> {
    APACHE_KEYS.split(' ').chain(OTHER_APACHE_KEYS.split(' '))
}

/// Whether any server of Apache's has ever had this setting.
pub(super) fn is_apache_key(key: &str) -> bool {
    apache_keys().any(|name| name == key)
}

/// The one of the `effective` names that an unknown key misspells. A key that is nearer to a setting without effect
/// misspells none, because correcting it would change nothing.
pub(super) fn meant_key(key: &str, effective: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let effective: Vec<_> = effective.collect();
    // Of equally near names the first wins.
    nearest(key, effective.iter().copied().chain(apache_keys())).filter(|name| effective.contains(name))
}

/// Whether [`SecurityConfig::set`] takes a key for a misspelling. It lets such a line pass only if its value turns
/// something off, as `aclEnabled=false` does.
pub(super) fn is_judged_as_security(key: &str) -> bool {
    SecurityConfig::default().set(key, "true").is_err()
}
