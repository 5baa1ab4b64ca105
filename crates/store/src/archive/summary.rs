//! `config/archivedTopics.json`, which Apache ignores: what the archive holds of each queue.
//!
//! It lies outside of `archive/`, so that a start can say what is lost when that whole directory is. It follows an
//! addition and precedes a removal, so that a crash between the two never looks like a loss.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::RwLock;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use super::catalog::Catalog;
use super::{Description, Run};
use crate::StoreError;
use crate::config_file::{ConfigFile, is_damage};
use crate::directory::io_at;

/// By topic, one run for each queue.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    topic_table: BTreeMap<String, Vec<Run>>,
}

#[derive(Debug)]
pub(super) struct Summary {
    file: ConfigFile,
    saved: Content,
    /// The catalog may have changed since it was saved.
    pub(super) is_outdated: bool,
}

impl Summary {
    pub(super) fn load(fs: &Arc<dyn Fs>, root: &Path) -> Result<Self, StoreError> {
        let file = ConfigFile::new(Arc::clone(fs), root.join("config").join("archivedTopics.json"));
        let saved = match file.load(|bytes| serde_json::from_slice(bytes)) {
            // It is written again from the manifests.
            Err(error) if is_damage(&error) => None,
            loaded => loaded.map_err(io_at("read", file.path()))?.map(|loaded| loaded.value),
        };
        Ok(Self { file, saved: saved.unwrap_or_default(), is_outdated: true })
    }

    /// Each topic as if it were one object.
    pub(super) fn topics(&self) -> impl Iterator<Item = Description> {
        let topics = self.saved.topic_table.iter();
        topics.map(|(topic, runs)| Description { topic: topic.clone(), runs: runs.clone(), ..Description::default() })
    }

    /// Writes the file, unless it is up to date. A store that has never archived anything has none.
    pub(super) fn save(&mut self, catalog: &RwLock<Catalog>) -> Result<(), StoreError> {
        if !self.is_outdated {
            return Ok(());
        }
        let content = summarize(&catalog.read());
        if content != self.saved {
            let json = serde_json::to_vec(&content).map_err(io::Error::from);
            json.and_then(|json| self.file.persist_with_copy(&json)).map_err(io_at("write", self.file.path()))?;
        }
        (self.saved, self.is_outdated) = (content, false);
        Ok(())
    }
}

fn summarize(catalog: &Catalog) -> Content {
    let mut topic_table = BTreeMap::new();
    for (topic, _) in catalog.topics() {
        let mut queues = BTreeMap::new();
        for run in catalog.objects_of(topic).flat_map(|object| &object.description.runs) {
            let all = queues.entry(run.queue_id).or_insert(Run { count: 0, ..*run });
            (all.count, all.last) = (all.count.saturating_add(run.count), run.last);
        }
        topic_table.insert(topic.to_owned(), queues.into_values().collect());
    }
    Content { topic_table }
}
