//! Writes the files that Apache's broker needs for the lite topics of a stopped directory.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use rocketmq_codec::message::lite;
use rocketmq_env::Fs;
use rocketmq_store::{LitePlace, MessageStore};

use super::{FILE, checkpoint};

/// Offsets by `queue@group`.
pub(crate) type Offsets = BTreeMap<String, i64>;

/// Writes a light queue for each lite topic with a message in the log. Returns how many, and the groups' offsets in them.
pub(crate) fn write_queues(
    fs: &Arc<dyn Fs>,
    store: &MessageStore,
    progress: impl Fn(u64, u64),
) -> Result<(usize, Offsets), Box<dyn Error>> {
    let (file, loaded) = checkpoint::open(fs, store)?;
    let mut state = loaded.ok_or_else(|| match file.damage {
        Some(damage) => format!("{FILE}: {damage} when this broker next starts on the directory; try again after that"),
        None => format!("there is no {FILE}, so no lite topics"),
    })?;
    state.apply_log(store, i64::MAX)?;
    state.forget_deleted(store);
    let cutoffs = store.cutoffs();
    let start_of = |parent: &str| cutoffs.get(parent).copied().unwrap_or(0).max(store.min_physical_offset());
    let is_kept = |LitePlace { parent, name, .. }: LitePlace<'_>, position: i64| {
        state.span(parent, name).is_some_and(|span| position >= span.first_position.max(start_of(parent)))
    };
    store.rewrite_lite_queues(is_kept, progress)?;
    let (mut count, mut offsets) = (0, Offsets::new());
    for (parent_name, parent) in &state.parents {
        for (name, topic) in parent.topics.iter().filter(|(_, topic)| topic.span.last_position >= start_of(parent_name))
        {
            count += 1;
            // Apache's broker would start a group without an offset at the last message.
            for (group, of) in &parent.groups {
                offsets.insert(format!("{}@{group}", lite::queue_name(parent_name, name)), topic.start(of.number));
            }
        }
    }
    Ok((count, offsets))
}
