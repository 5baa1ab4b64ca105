//! Prepares a stopped directory with lite topics for Apache's broker, which needs files for each of them.

use std::error::Error;
use std::sync::Arc;

use rocketmq_codec::json;
use rocketmq_env::{Clock, Fs};
use rocketmq_store::{MessageStore, StoreConfig};

use crate::event::EventSink;
use crate::lite::export::write_queues;
use crate::persist::config_file::ConfigFile;
use crate::role::foreign::{ADOPTED_OFFSETS, LIGHT_OFFSETS, OFFSETS, Offsets};

/// Writes the light queues and `config/lmqConsumerOffset.json`, and returns how many queues those are. `progress` receives the processed
/// and total bytes of the log.
///
/// # Errors
/// If a broker runs on the directory, it has no lite topics, or a file cannot be read or written.
pub fn export_lite_topics(
    config: StoreConfig,
    fs: &Arc<dyn Fs>,
    clock: &Arc<dyn Clock>,
    progress: impl Fn(u64, u64),
) -> Result<usize, Box<dyn Error>> {
    let root = config.root.clone();
    let file = |name| ConfigFile::new(fs, clock, &EventSink::default(), &root, name);
    if !fs.exists(&config.commit_log_dir)? {
        return Err(format!("{} is not a data directory: it has no commitlog/", root.display()).into());
    }
    let store = MessageStore::open(config, Arc::clone(fs), Arc::clone(clock))?;
    // Only the broker knows what retention must keep.
    store.set_retention_guard(|_| Ok(true));
    let write = || {
        let (count, of_lite_topics) = write_queues(fs, &store, progress)?;
        // With `enableLmq` Apache's broker reads the offsets of all groups from that file.
        let mut offsets = file(OFFSETS).load::<Offsets>()?.unwrap_or_default();
        offsets.offset_table.extend(of_lite_topics.into_iter().map(|(key, offset)| (key, [(0, offset)].into())));
        // The copy first, so that this broker does not take them for news from Apache's.
        [ADOPTED_OFFSETS, LIGHT_OFFSETS]
            .into_iter()
            .try_for_each(|name| file(name).persist(&json::to_vec(&offsets)))?;
        Ok(count)
    };
    let (written, closed): (Result<_, Box<dyn Error>>, _) = (write(), store.close());
    written.and_then(|count| closed.map(|()| count).map_err(Into::into))
}
