//! The attribute in which a group declares the topics that it reads, so that it has offsets there before its first
//! member has run. Apache's broker does not have it.

use std::collections::BTreeMap;

/// Topics, separated by spaces.
pub(super) const TOPICS: &str = "lag.topics";

/// The declared topics of a group. They need not exist.
pub(crate) fn of(attributes: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    attributes.get(TOPICS).into_iter().flat_map(|topics| topics.split_whitespace())
}
