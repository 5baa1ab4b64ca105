//! What the state of a [backup](super::source) says about one topic, so that its messages can be picked from the log
//! and the archive without a store.

use std::path::Path;

use rocketmq_codec::body::TopicConfig;
use rocketmq_codec::operation::Operation;
use rocketmq_store::copies_of;

use super::restore::{Parsed, parse};
use crate::error::Attempt;
use crate::lite::starts::Starts;
use crate::meta::attributes::MESSAGE_TYPE;
use crate::meta::lite;

/// A topic of one broker's backup.
#[derive(Debug)]
pub struct BackedUpTopic {
    /// Its settings.
    pub config: TopicConfig,
    /// Whether it had a queue mapping.
    pub is_static: bool,
    /// The records before this log position belong to a deleted topic of the same name.
    pub deleted_to: i64,
    /// Its messages before this position have expired or were purged.
    pub cutoff: i64,
    /// Its delayed messages before this position were purged.
    pub delayed_cutoff: i64,
    lite_starts: Option<Starts>,
}

impl BackedUpTopic {
    /// Returns `None` if the broker had no such topic.
    pub fn find(state: &[u8], topic: &str) -> Attempt<Option<Self>> {
        let Parsed { mut state, mut snapshots, .. } = parse(Path::new(""), state)?;
        let Some(config) = state.tables.topics.remove(topic) else { return Ok(None) };
        let is_parent = config.attributes.get(MESSAGE_TYPE).is_some_and(|kind| kind == lite::TYPE);
        let mut lite_starts = None;
        for (part, len) in &state.snapshots {
            let (snapshot, rest) = snapshots.split_at(*len);
            snapshots = rest;
            if is_parent && part == Operation::CopyLiteTopics.name() {
                lite_starts = Starts::read(snapshot, topic)?;
            }
        }
        let cutoffs = state.progress.cutoffs.unwrap_or_default();
        Ok(Some(Self {
            config,
            is_static: state.tables.mappings.contains_key(topic),
            deleted_to: state.progress.deletions.get(topic).copied().unwrap_or(0),
            cutoff: cutoffs.get(topic).copied().unwrap_or(0),
            delayed_cutoff: cutoffs.get(&copies_of(topic)).copied().unwrap_or(0),
            lite_starts,
        }))
    }

    /// Whether the lite topic of the record at a log position has expired since that was stored.
    pub fn has_lite_expired(&self, name: &str, position: i64) -> bool {
        self.lite_starts.as_ref().is_some_and(|starts| starts.has_expired(name, position))
    }
}
