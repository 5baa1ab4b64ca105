//! Offsets that consumers committed (`broker/offset/ConsumerOffsetManager.java`).

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::body::DataVersion;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::persist::Table;
use crate::persist::config_file::ConfigFile;

/// Queue id to offset.
pub type Offsets = BTreeMap<i32, i64>;

/// `config/consumerOffset.json`; keys are `topic@group`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ConsumerOffsetFile {
    data_version: DataVersion,
    /// Derived; written because Apache writes it, ignored when read.
    #[serde(skip_deserializing)]
    group_topic_map: BTreeMap<String, BTreeSet<String>>,
    offset_table: BTreeMap<String, Offsets>,
    /// Resets that no pull has received yet: `topic@group` to pairs of queue id and offset. Apache's broker skips this field, which it
    /// cannot if a map in it has numbers as keys.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pending_resets: BTreeMap<String, Vec<(i32, i64)>>,
}

#[derive(Debug, Default)]
struct State {
    /// Offsets by group and topic; nested so that a commit need not build a key.
    groups: HashMap<String, HashMap<String, Offsets>>,
    /// Resets that no pull has received yet.
    resets: HashMap<String, HashMap<String, Offsets>>,
    data_version: DataVersion,
    commits: u64,
    /// Group, topic and queue of the pending resets that were returned to a held pull.
    announced: HashSet<(String, String, i32)>,
}

/// The committed offset of every group on every queue.
#[derive(Debug)]
pub struct ConsumerOffsetManager {
    table: Mutex<State>,
    /// Whether there are resets: checked on every pull.
    has_resets: AtomicBool,
    dirty: AtomicBool,
    /// Held during a write.
    writing: Mutex<()>,
    file: ConfigFile,
    version_step: AtomicU64,
}

impl ConsumerOffsetManager {
    /// What `config/consumerOffset.json` holds.
    pub fn load(config: &BrokerConfig, file: ConfigFile) -> Result<Self, BrokerError> {
        let mut table = State {
            data_version: DataVersion { timestamp: file.now_ms(), ..DataVersion::default() },
            ..State::default()
        };
        if let Some(stored) = file.load::<ConsumerOffsetFile>()? {
            table.groups = by_group(stored.offset_table);
            table.data_version = stored.data_version;
            table.resets = by_group(
                stored.pending_resets.into_iter().map(|(key, pairs)| (key, Offsets::from_iter(pairs))).collect(),
            );
        }
        Ok(Self {
            has_resets: AtomicBool::new(!table.resets.is_empty()),
            table: Mutex::new(table),
            writing: Mutex::default(),
            dirty: AtomicBool::new(false),
            file,
            version_step: AtomicU64::new(config.consumer_offset_update_version_step),
        })
    }

    /// After how many commits the table gets a new version.
    pub(crate) fn set_version_step(&self, step: u64) {
        self.version_step.store(step, Ordering::Relaxed);
    }

    /// Stores an offset, a lower one too (`#commitOffset`). Returns false, and stores nothing, while a reset is pending.
    pub fn commit(&self, group: &str, topic: &str, queue_id: i32, offset: i64) -> bool {
        let mut table = self.table.lock();
        let resets = table.resets.get(group).and_then(|topics| topics.get(topic));
        let is_reset = resets.is_some_and(|resets| resets.contains_key(&queue_id));
        if !is_reset {
            self.set(&mut table, group, topic, queue_id, offset);
        }
        !is_reset
    }

    fn set(&self, table: &mut State, group: &str, topic: &str, queue_id: i32, offset: i64) {
        match table.groups.get_mut(group).and_then(|topics| topics.get_mut(topic)) {
            Some(offsets) => {
                offsets.insert(queue_id, offset);
            }
            None => {
                let offsets = Offsets::from([(queue_id, offset)]);
                table.groups.entry(group.to_owned()).or_default().insert(topic.to_owned(), offsets);
            }
        }
        table.commits += 1;
        if table.commits.is_multiple_of(self.version_step.load(Ordering::Relaxed).max(1)) {
            table.data_version.next(0, self.file.now_ms());
        }
        self.dirty.store(true, Ordering::Release);
    }

    /// Resets a group's offset. Its next pull of the queue receives the reset, and until then its commits are ignored
    /// (`#assignResetOffset`).
    pub fn reset(&self, group: &str, topic: &str, queue_id: i32, offset: i64) {
        let mut table = self.table.lock();
        table.announced.remove(&(group.to_owned(), topic.to_owned(), queue_id));
        let topics = table.resets.entry(group.to_owned()).or_default();
        topics.entry(topic.to_owned()).or_default().insert(queue_id, offset);
        self.has_resets.store(true, Ordering::Release);
        self.set(&mut table, group, topic, queue_id, offset);
    }

    /// For a queue that is shorter than a group's members believe: sends their next pull to `offset` unless it is there already, and ignores their
    /// commits until then.
    pub(crate) fn redirect(&self, group: &str, topic: &str, queue_id: i32, offset: i64) {
        let mut table = self.table.lock();
        table.announced.insert((group.to_owned(), topic.to_owned(), queue_id));
        let resets = table.resets.entry(group.to_owned()).or_default().entry(topic.to_owned()).or_default();
        resets.entry(queue_id).and_modify(|pending| *pending = offset.min(*pending)).or_insert(offset);
        self.has_resets.store(true, Ordering::Release);
        self.dirty.store(true, Ordering::Release);
    }

    /// The pending reset, for a held pull. It stays pending, because that pull may come from a member that has released
    /// the queue.
    pub(crate) fn announce_reset(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        let mut table = self.has_resets.load(Ordering::Acquire).then(|| self.table.lock())?;
        let offset = *table.resets.get(group)?.get(topic)?.get(&queue_id)?;
        table.announced.insert((group.to_owned(), topic.to_owned(), queue_id));
        Some(offset)
    }

    /// Ends the pending reset, and returns it unless a new pull at `pull_offset` already follows it (`#queryThenEraseResetOffset`).
    pub(crate) fn take_reset(&self, group: &str, topic: &str, queue_id: i32, pull_offset: i64) -> Option<i64> {
        if !self.has_resets.load(Ordering::Acquire) {
            return None;
        }
        let mut table = self.table.lock();
        let topics = table.resets.get_mut(group)?;
        let offsets = topics.get_mut(topic)?;
        let offset = offsets.remove(&queue_id)?;
        self.dirty.store(true, Ordering::Release);
        if offsets.is_empty() {
            topics.remove(topic);
        }
        if topics.is_empty() {
            table.resets.remove(group);
        }
        self.has_resets.store(!table.resets.is_empty(), Ordering::Release);
        let was_announced = table.announced.remove(&(group.to_owned(), topic.to_owned(), queue_id));
        (!was_announced || offset != pull_offset).then_some(offset)
    }

    /// Repeats a pop that the table did not have before a crash. A reset excludes pops, so this one has followed any that is pending.
    pub(crate) fn replay_pop(&self, group: &str, topic: &str, queue_id: i32, next: i64) {
        if self.take_reset(group, topic, queue_id, -1).is_some() || self.query(group, topic, queue_id) < Some(next) {
            self.commit(group, topic, queue_id, next);
        }
    }

    /// The committed offset. A negative one means none (`#queryOffset`).
    pub fn query(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        let table = self.table.lock();
        table.groups.get(group)?.get(topic)?.get(&queue_id).copied().filter(|offset| *offset >= 0)
    }

    /// Each group with each topic that it committed on.
    pub fn pairs(&self) -> impl Iterator<Item = (String, String)> + use<> {
        let table = self.table.lock();
        let of_group = |(group, topics): (&String, &HashMap<String, Offsets>)| {
            topics.keys().map(|topic| (group.clone(), topic.clone())).collect::<Vec<_>>()
        };
        table.groups.iter().flat_map(of_group).collect::<Vec<_>>().into_iter()
    }

    /// All that the group committed on the topic.
    pub fn on_topic(&self, group: &str, topic: &str) -> Offsets {
        let table = self.table.lock();
        table.groups.get(group).and_then(|topics| topics.get(topic)).cloned().unwrap_or_default()
    }

    /// Topics on which the group committed (`#whichTopicByConsumer`).
    pub fn topics_of(&self, group: &str) -> Vec<String> {
        self.table.lock().groups.get(group).map(|topics| topics.keys().cloned().collect()).unwrap_or_default()
    }

    /// Groups that committed on the topic (`#whichGroupByTopic`).
    pub fn groups_of(&self, topic: &str) -> BTreeSet<String> {
        let table = self.table.lock();
        table.groups.iter().filter(|(_, topics)| topics.contains_key(topic)).map(|(group, _)| group.clone()).collect()
    }

    /// Forgets what the group committed (`#cleanOffset`).
    pub fn clean_group(&self, group: &str) {
        let mut table = self.table.lock();
        table.resets.remove(group);
        if table.groups.remove(group).is_some() {
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// Forgets what all groups committed on the topic (`#cleanOffsetByTopic`).
    pub fn clean_topic(&self, topic: &str) {
        let mut table = self.table.lock();
        let mut was_there = false;
        table.resets.retain(|_, topics| {
            topics.remove(topic);
            !topics.is_empty()
        });
        for topics in table.groups.values_mut() {
            was_there |= topics.remove(topic).is_some();
        }
        drop(table);
        if was_there {
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// Adopts the master's offsets, lower ones too.
    pub(crate) fn replace(&self, offset_table: BTreeMap<String, Offsets>) {
        let (groups, mut table) = (by_group(offset_table), self.table.lock());
        if table.groups != groups || !table.resets.is_empty() {
            *table = State { groups, data_version: table.data_version.clone(), ..State::default() };
            self.has_resets.store(false, Ordering::Release);
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// Everything, keyed `topic@group`, with its version.
    pub fn snapshot(&self) -> (BTreeMap<String, Offsets>, DataVersion) {
        let table = self.table.lock();
        (by_key(&table.groups), table.data_version.clone())
    }
}

fn by_key(groups: &HashMap<String, HashMap<String, Offsets>>) -> BTreeMap<String, Offsets> {
    let mut offset_table = BTreeMap::new();
    for (group, topics) in groups {
        offset_table.extend(topics.iter().map(|(topic, offsets)| (format!("{topic}@{group}"), offsets.clone())));
    }
    offset_table
}

fn by_group(offset_table: BTreeMap<String, Offsets>) -> HashMap<String, HashMap<String, Offsets>> {
    let mut groups: HashMap<_, HashMap<_, _>> = HashMap::new();
    for (key, offsets) in offset_table {
        // Neither name can contain the separator, so a key without it is invalid.
        if let Some((topic, group)) = key.split_once('@') {
            groups.entry(group.to_owned()).or_default().insert(topic.to_owned(), offsets);
        }
    }
    groups
}

impl Table for ConsumerOffsetManager {
    fn persist(&self) -> bool {
        let _writing = self.writing.lock();
        if !self.dirty.swap(false, Ordering::AcqRel) {
            return true;
        }
        // Under one lock, or the file could have both a reset and the offsets of the pulls that followed it.
        let (offset_table, resets, data_version) = {
            let table = self.table.lock();
            (by_key(&table.groups), by_key(&table.resets), table.data_version.clone())
        };
        let pending_resets = resets.into_iter().map(|(key, offsets)| (key, Vec::from_iter(offsets))).collect();
        let mut group_topic_map: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (topic, group) in offset_table.keys().filter_map(|key| key.split_once('@')) {
            group_topic_map.entry(group.to_owned()).or_default().insert(topic.to_owned());
        }
        let content = ConsumerOffsetFile { data_version, group_topic_map, offset_table, pending_resets };
        let is_saved = self.file.persist(&json::to_vec_pretty(&content)).is_ok();
        self.dirty.fetch_or(!is_saved, Ordering::Release);
        is_saved
    }

    fn unsaved_changes(&self) -> Option<String> {
        let what = "the offsets that consumers committed since it was written last: they get messages again";
        self.file.unsaved_changes(what).filter(|_| self.dirty.load(Ordering::Acquire))
    }
}
