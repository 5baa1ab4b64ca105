//! Setting quotas, and keeping them equal in the replica groups of a node.

use std::sync::Arc;

use rocketmq_codec::Refusal;

use super::background::in_background;
use super::catalog::{Catalog, sources};
use super::topics::invalid;
use crate::context::Core;
use crate::meta::quotas::Entry;
use crate::meta::versions::Version;
use crate::ops::quotas::sizes::measure;
use crate::persist::Written;
use crate::quota::{Quota, QuotaChange, Subject, WhenFull};
use crate::{limits, names};

/// Whether the topic would drop its oldest messages after this change.
pub fn would_drop(core: &Core, subject: &Subject, change: &QuotaChange) -> bool {
    let changed = newest(core, subject).quota.changed(subject, change);
    changed.is_ok_and(|quota| quota.when_full == WhenFull::DropOldest)
}

/// Changes a quota if `allow` accepts the result, and returns that. Calls `then` when it applies, and is on disk and confirmed.
pub fn set(
    core: &Arc<Core>,
    (subject, change): (&Subject, &QuotaChange),
    allow: impl FnOnce(&Quota) -> Result<(), Refusal>,
    then: Written,
) -> Result<Quota, Refusal> {
    let config = core.config();
    let refuse =
        |cause: &str| invalid(format!("broker {} cannot set the quota of {subject}: {cause}", config.broker_name));
    let lock = core.catalog_lock.lock();
    let before = newest(core, subject);
    let quota = before.quota.changed(subject, change).map_err(|cause| refuse(&cause))?;
    let is_empty = quota.limits.is_empty();
    if let Subject::Topic(name) = subject
        && !is_empty
        && (names::group_of(name).is_some() || core.meta.topics.is_system_topic(name))
    {
        return Err(refuse("retry, dead letter and system topics cannot have one; give it a retention instead"));
    }
    allow(&quota)?;
    if !is_empty && before.quota.limits.is_empty() {
        limits::check(core.meta.quotas.count() + 1, limits::MAX_QUOTAS, "quotas")?;
    }
    core.writer.check_confirmable()?;
    let entry = match config.has_neighbors() && !(is_empty && before == Entry::default()) {
        true => {
            let version = Version { counter: before.counter, ..Version::default() };
            Some(Entry { quota: quota.clone(), counter: version.changed_by(config.group_index()).counter })
        }
        false => (!is_empty).then(|| Entry { quota: quota.clone(), counter: 0 }),
    };
    core.meta.quotas.put(subject, entry);
    drop(lock);
    let (meta, then, subject) = (Arc::clone(&core.meta), core.writer.confirming(then), subject.clone());
    let then: Written = Box::new(move |measured| match measured {
        Ok(()) => meta.quotas.when_written(then),
        failed => then(failed),
    });
    match subject {
        Subject::Topic(name) => in_background(core, move |core| Ok(measure(core, &name)?), then),
        _ => then(Ok(())),
    }
    Ok(quota)
}

fn newest(core: &Core, subject: &Subject) -> Entry {
    let others = sources(core).into_iter().filter_map(|other| other.meta.quotas.get(subject));
    others.chain(core.meta.quotas.get(subject)).max_by_key(|entry| entry.counter).unwrap_or_default()
}

/// Takes the quotas that another replica group has in a newer version.
pub(super) fn copy(catalog: &Catalog<'_>) {
    let (quotas, _lock) = (&catalog.core.meta.quotas, catalog.core.catalog_lock.lock());
    for (subject, entry) in catalog.sources.iter().flat_map(|source| source.meta.quotas.all()) {
        if quotas.get(&subject).is_none_or(|own| own.counter < entry.counter) {
            quotas.put(&subject, Some(entry));
        }
    }
}
