//! Offsets that consumers committed (`broker/offset/ConsumerOffsetManager.java`).

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::body::DataVersion;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use super::finished::{Finished, FinishedTable};
use super::generation::{Generation, Standing};
use super::journal::{Journal, Key};
use super::offset_tables::{Buckets, ByKey, Flat, OffsetTables};
use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::names;
use crate::persist::Table;
use crate::persist::config_file::ConfigFile;

/// Queue id to offset.
pub type Offsets = BTreeMap<i32, i64>;

const FIRST_PIN_QUEUE_ID: i32 = 1_000_000_000;

/// Whether the offset under this id belongs to no queue, but tells where a group starts in one before its first commit
/// there (`ts/client/pin-queue.ts`).
pub(crate) fn is_pin(queue_id: i32) -> bool {
    queue_id >= FIRST_PIN_QUEUE_ID
}

/// Offsets by group and topic; nested so that a commit need not build a key.
type ByGroup<V = i64> = HashMap<String, HashMap<String, BTreeMap<i32, V>>>;
/// A queue's offset, its pending reset and its generation.
pub(crate) type Entry = (Option<i64>, Option<i64>, Option<Generation>);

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
    /// In pairs for the same reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    generations: BTreeMap<String, Vec<(i32, Generation)>>,
    /// In pairs for the same reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    finished: BTreeMap<String, Vec<(i32, Finished)>>,
    /// See [`OffsetTables::position`]. Apache's broker drops this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    change_log_position: Option<i64>,
}

#[derive(Debug, Default)]
struct State {
    groups: ByGroup,
    /// Resets that no pull has received yet.
    resets: ByGroup,
    generations: ByGroup<Generation>,
    /// A copy of `groups`, `generations` and `finished` for slaves and the file. It lacks the changes of `stale`.
    buckets: Buckets,
    /// Topics by group. Every change of those three has to [add its pair](Self::mark_stale).
    stale: HashMap<String, HashSet<String>>,
    /// Group and topic of the changes that have left `stale` since they were last [taken](ConsumerOffsetManager::take_used).
    used: HashSet<(String, String)>,
    finished: FinishedTable,
    data_version: DataVersion,
    commits: u64,
    position: Option<i64>,
    saved_position: Option<i64>,
    /// Group, topic and queue of the pending resets that were returned to a held pull.
    announced: HashSet<(String, String, i32)>,
}

impl State {
    fn mark_stale(&mut self, group: &str, topic: &str) {
        // Most commits find their pair there, and allocate nothing.
        if !self.stale.get(group).is_some_and(|topics| topics.contains(topic)) {
            self.stale.entry(group.to_owned()).or_default().insert(topic.to_owned());
        }
    }

    fn refresh_buckets(&mut self) {
        for (group, topics) in std::mem::take(&mut self.stale) {
            for topic in topics {
                let committed = self.groups.get(&group).and_then(|topics| topics.get(&topic));
                let generations = self.generations.get(&group).and_then(|topics| topics.get(&topic));
                let finished = self.finished.of_pair(&group, &topic);
                self.buckets.put(&format!("{topic}@{group}"), committed, generations, finished);
                self.used.insert((group.clone(), topic));
            }
        }
    }

    /// Makes the offsets, generations and finished messages those of `buckets`, and returns whether any has changed.
    fn replace_buckets(&mut self, buckets: Buckets) -> bool {
        self.refresh_buckets();
        let (before, mut is_changed) = (std::mem::replace(&mut self.buckets, buckets), false);
        for outdated in before.differing_from(&self.buckets) {
            remove_keys(&mut self.groups, &outdated.committed);
            remove_keys(&mut self.generations, &outdated.generations);
            for (topic, group) in outdated.finished.keys().filter_map(|key| key.split_once('@')) {
                self.finished.forget_pair(group, topic);
            }
            is_changed = true;
        }
        for new in self.buckets.differing_from(&before) {
            insert_keys(&mut self.groups, new.committed.clone());
            insert_keys(&mut self.generations, new.generations.clone());
            for (key, queues) in &new.finished {
                let Some((topic, group)) = key.split_once('@') else { continue };
                for (queue_id, finished) in queues {
                    self.finished.insert(group, topic, *queue_id, finished.clone());
                }
            }
            is_changed = true;
        }
        is_changed
    }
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
    journal: Arc<Journal>,
}

impl ConsumerOffsetManager {
    /// What `config/consumerOffset.json` holds.
    pub(crate) fn load(config: &BrokerConfig, file: ConfigFile, journal: Arc<Journal>) -> Result<Self, BrokerError> {
        let mut table = State {
            data_version: DataVersion { timestamp: file.now_ms(), ..DataVersion::default() },
            ..State::default()
        };
        let stored = file.load::<ConsumerOffsetFile>()?;
        // Even an empty table gets its file, so that a start can tell when it is lost.
        let dirty = AtomicBool::new(stored.is_none());
        if let Some(stored) = stored {
            table.replace_buckets(Buckets::new(
                stored.offset_table,
                convert(stored.generations),
                convert(stored.finished),
            ));
            table.data_version = stored.data_version;
            (table.position, table.saved_position) = (stored.change_log_position, stored.change_log_position);
            table.resets = by_group(convert(stored.pending_resets));
        }
        Ok(Self {
            has_resets: AtomicBool::new(!table.resets.is_empty()),
            table: Mutex::new(table),
            writing: Mutex::default(),
            dirty,
            file,
            journal,
            version_step: AtomicU64::new(config.consumer_offset_update_version_step),
        })
    }

    /// After how many commits the table gets a new version.
    pub(crate) fn set_version_step(&self, step: u64) {
        self.version_step.store(step, Ordering::Relaxed);
    }

    /// Stores an offset, a lower one too (`#commitOffset`). Returns false, and stores nothing, while a reset is pending.
    pub fn commit(&self, group: &str, topic: &str, queue_id: i32, offset: i64) -> bool {
        self.commit_in(None, group, topic, queue_id, offset, || true) == Some(true)
    }

    /// As [`commit`](Self::commit), by the holder of a generation. `None` if another member has taken the queue. The
    /// first offset of a group on a topic is stored only if both still `exist`, because a deletion may just have
    /// removed the others.
    pub(crate) fn commit_in(
        &self,
        generation: Option<i64>,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: i64,
        exist: impl FnOnce() -> bool,
    ) -> Option<bool> {
        let mut table = self.table.lock();
        let is_first = !table.groups.get(group).is_some_and(|topics| topics.contains_key(topic));
        if is_first && !exist() {
            return Some(false);
        }
        let standing =
            generation.map_or(Standing::Current, |number| self.judge(&mut table, number, group, topic, queue_id));
        let is_stored = standing == Standing::Current && get(&table.resets, group, topic, queue_id).is_none();
        if is_stored {
            self.set(&mut table, group, topic, queue_id, offset);
        }
        (standing != Standing::Replaced).then_some(is_stored)
    }

    /// Stores the first offsets of a group on a topic, unless it has any by now. See [`commit_in`](Self::commit_in)
    /// for `exist`.
    pub(crate) fn begin(&self, group: &str, topic: &str, offsets: &Offsets, exist: impl FnOnce() -> bool) {
        let mut table = self.table.lock();
        if table.groups.get(group).is_some_and(|topics| topics.contains_key(topic)) || !exist() {
            return;
        }
        for (queue_id, offset) in offsets {
            self.set(&mut table, group, topic, *queue_id, *offset);
        }
    }

    /// Removes one offset, and returns it.
    pub(crate) fn remove_offset(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        let mut table = self.table.lock();
        let offset = put(&mut table.groups, group, topic, queue_id, None)?;
        table.mark_stale(group, topic);
        self.note(group, topic, queue_id);
        self.dirty.store(true, Ordering::Release);
        Some(offset)
    }

    /// Begins a generation for a queue's new owner.
    pub(crate) fn take_queue(&self, group: &str, topic: &str, queue_id: i32) -> i64 {
        let (mut table, now_ms) = (self.table.lock(), self.file.now_ms());
        let number = get(&table.generations, group, topic, queue_id).map_or(now_ms, |known| known.next(now_ms));
        self.set_generation(&mut table, group, topic, queue_id, Generation::of_owner(number));
        number
    }

    /// Keeps what a queue's owner has finished beyond the offset that it has just committed, unless anything has
    /// changed since.
    pub(crate) fn keep_finished(&self, generation: i64, group: &str, topic: &str, queue_id: i32, finished: Finished) {
        let mut table = self.table.lock();
        let is_owner = self.judge(&mut table, generation, group, topic, queue_id) == Standing::Current;
        if is_owner && get(&table.groups, group, topic, queue_id) == Some(finished.offset) && !table.finished.is_full()
        {
            table.finished.insert(group, topic, queue_id, finished);
            table.mark_stale(group, topic);
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// See [`keep_finished`](Self::keep_finished).
    pub(crate) fn finished(&self, group: &str, topic: &str, queue_id: i32) -> Option<Finished> {
        self.table.lock().finished.of_pair(group, topic)?.get(&queue_id).cloned()
    }

    pub(crate) fn forget_all_finished(&self) {
        let mut table = self.table.lock();
        for (group, topic) in std::mem::take(&mut table.finished).pairs() {
            table.mark_stale(group, topic);
            self.dirty.store(true, Ordering::Release);
        }
    }

    fn forget_finished(&self, table: &mut State, group: &str, topic: &str, queue_id: i32) {
        if table.finished.forget_queue(group, topic, queue_id) {
            table.mark_stale(group, topic);
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// What a request's generation says about its sender.
    pub(crate) fn standing(&self, generation: Option<i64>, group: &str, topic: &str, queue_id: i32) -> Standing {
        generation
            .map_or(Standing::Current, |number| self.judge(&mut self.table.lock(), number, group, topic, queue_id))
    }

    /// A generation that a crash or a failover has lost comes back with its owner's next request.
    fn judge(&self, table: &mut State, number: i64, group: &str, topic: &str, queue_id: i32) -> Standing {
        let known = get(&table.generations, group, topic, queue_id).and_then(|known| known.standing_of(number));
        known.unwrap_or_else(|| {
            self.set_generation(table, group, topic, queue_id, Generation::of_owner(number));
            Standing::Current
        })
    }

    /// Fences the commits that a queue's owner sends before it has followed a reset.
    fn raise(&self, table: &mut State, group: &str, topic: &str, queue_id: i32) {
        self.forget_finished(table, group, topic, queue_id);
        if let Some(known) = get(&table.generations, group, topic, queue_id) {
            let raised = Generation { current: known.next(self.file.now_ms()), ..known };
            self.set_generation(table, group, topic, queue_id, raised);
        }
    }

    fn set_generation(&self, table: &mut State, group: &str, topic: &str, queue_id: i32, generation: Generation) {
        put(&mut table.generations, group, topic, queue_id, Some(generation));
        table.mark_stale(group, topic);
        self.note(group, topic, queue_id);
        self.dirty.store(true, Ordering::Release);
    }

    fn set(&self, table: &mut State, group: &str, topic: &str, queue_id: i32, offset: i64) {
        self.forget_finished(table, group, topic, queue_id);
        let before = match table.groups.get_mut(group).and_then(|topics| topics.get_mut(topic)) {
            Some(offsets) => offsets.insert(queue_id, offset),
            None => put(&mut table.groups, group, topic, queue_id, Some(offset)),
        };
        // Idle members repeat their commits every few seconds.
        if before == Some(offset) {
            return;
        }
        table.mark_stale(group, topic);
        // If a failover loses a step forward, messages are repeated. If it loses any other commit, they are skipped.
        if before.is_none_or(|before| offset < before) && !names::is_system_group(group) {
            self.note(group, topic, queue_id);
        }
        table.commits += 1;
        if table.commits.is_multiple_of(self.version_step.load(Ordering::Relaxed).max(1)) {
            table.data_version.next(0, self.file.now_ms());
        }
        self.dirty.store(true, Ordering::Release);
    }

    fn note(&self, group: &str, topic: &str, queue_id: i32) {
        self.journal.note(|| Key::Offset { group: group.to_owned(), topic: topic.to_owned(), queue_id });
    }

    /// Removes a pair from the part of the table that `part` selects.
    fn remove<V>(&self, table: &mut State, part: fn(&mut State) -> &mut ByGroup<V>, group: &str, topic: &str) {
        let Some(queues) = remove_pair(part(table), group, topic) else { return };
        queues.into_keys().for_each(|queue_id| self.note(group, topic, queue_id));
        table.finished.forget_pair(group, topic);
        table.mark_stale(group, topic);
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
        self.dirty.store(true, Ordering::Release);
        self.set(&mut table, group, topic, queue_id, offset);
        self.raise(&mut table, group, topic, queue_id);
        self.note(group, topic, queue_id);
    }

    /// For a queue that is shorter than a group's members believe: sends their next pull to `offset` unless it is there already, and ignores their
    /// commits until then.
    pub(crate) fn redirect(&self, group: &str, topic: &str, queue_id: i32, offset: i64) {
        let mut table = self.table.lock();
        table.announced.insert((group.to_owned(), topic.to_owned(), queue_id));
        let resets = table.resets.entry(group.to_owned()).or_default().entry(topic.to_owned()).or_default();
        resets.entry(queue_id).and_modify(|pending| *pending = offset.min(*pending)).or_insert(offset);
        self.raise(&mut table, group, topic, queue_id);
        self.has_resets.store(true, Ordering::Release);
        self.dirty.store(true, Ordering::Release);
        self.note(group, topic, queue_id);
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
        let offset = put(&mut table.resets, group, topic, queue_id, None)?;
        self.dirty.store(true, Ordering::Release);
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

    /// Where the group's backlog in a queue begins: at its committed offset, or else at its [pin](is_pin).
    pub(crate) fn backlog_start(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        self.query(group, topic, queue_id).or_else(|| {
            // A pin is stored as the start plus one.
            let pin = self.query(group, topic, FIRST_PIN_QUEUE_ID.checked_add(queue_id)?)?;
            (pin > 0).then(|| pin - 1)
        })
    }

    /// Each group with each topic that it committed on.
    pub fn pairs(&self) -> impl Iterator<Item = (String, String)> + use<> {
        let table = self.table.lock();
        let of_group = |(group, topics): (&String, &HashMap<String, Offsets>)| {
            topics.keys().map(|topic| (group.clone(), topic.clone())).collect::<Vec<_>>()
        };
        table.groups.iter().flat_map(of_group).collect::<Vec<_>>().into_iter()
    }

    /// Each group with each topic on which its offsets or their owners have changed since the last call.
    pub(crate) fn take_used(&self) -> HashSet<(String, String)> {
        let mut table = self.table.lock();
        table.refresh_buckets();
        std::mem::take(&mut table.used)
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

    /// The topics on which a group has a pending reset or a generation.
    pub(crate) fn fenced_topics(&self, group: &str) -> BTreeSet<String> {
        let table = self.table.lock();
        let with_resets = table.resets.get(group).into_iter().flat_map(HashMap::keys);
        with_resets.chain(table.generations.get(group).into_iter().flat_map(HashMap::keys)).cloned().collect()
    }

    /// Forgets all of a group (`#cleanOffset`).
    pub(crate) fn clean_group(&self, group: &str) {
        self.topics_of(group)
            .into_iter()
            .chain(self.fenced_topics(group))
            .for_each(|topic| self.clean_pair(group, &topic));
    }

    /// Forgets all of a topic (`#cleanOffsetByTopic`), but the generations of the groups that are `reading` it.
    pub(crate) fn clean_topic(&self, topic: &str, reading: &[String]) {
        let mut table = self.table.lock();
        let groups = table.groups.keys().chain(table.resets.keys()).chain(table.generations.keys());
        for group in groups.cloned().collect::<BTreeSet<_>>() {
            self.remove(&mut table, |table| &mut table.groups, &group, topic);
            self.remove(&mut table, |table| &mut table.resets, &group, topic);
            if !reading.contains(&group) {
                self.remove(&mut table, |table| &mut table.generations, &group, topic);
            }
        }
        table.announced.retain(|(_, announced, _)| announced != topic);
        self.has_resets.store(!table.resets.is_empty(), Ordering::Release);
    }

    /// Forgets the committed offsets of a topic, and keeps the resets and generations that fence its readers.
    pub(crate) fn clean_commits(&self, topic: &str) {
        for group in self.groups_of(topic) {
            self.remove(&mut self.table.lock(), |table| &mut table.groups, &group, topic);
        }
    }

    /// Forgets all of a group on a topic.
    pub(crate) fn clean_pair(&self, group: &str, topic: &str) {
        let mut table = self.table.lock();
        self.remove(&mut table, |table| &mut table.groups, group, topic);
        self.remove(&mut table, |table| &mut table.resets, group, topic);
        self.remove(&mut table, |table| &mut table.generations, group, topic);
        table.announced.retain(|announced| (&*announced.0, &*announced.1) != (group, topic));
        self.has_resets.store(!table.resets.is_empty(), Ordering::Release);
    }

    pub(crate) fn entry(&self, group: &str, topic: &str, queue_id: i32) -> Entry {
        let State { groups, resets, generations, .. } = &*self.table.lock();
        (
            get(groups, group, topic, queue_id),
            get(resets, group, topic, queue_id),
            get(generations, group, topic, queue_id),
        )
    }

    /// Applies a record of the change log.
    pub(crate) fn adopt(&self, group: &str, topic: &str, queue_id: i32, (offset, reset, generation): Entry) {
        let mut table = self.table.lock();
        let before = put(&mut table.groups, group, topic, queue_id, offset);
        put(&mut table.resets, group, topic, queue_id, reset);
        put(&mut table.generations, group, topic, queue_id, generation);
        table.mark_stale(group, topic);
        // A new owner alone changes nothing of what the former one has finished.
        let is_reset = reset.is_some() || generation.is_none_or(|it| it.current != it.taken);
        if is_reset || before != offset {
            table.finished.forget_queue(group, topic, queue_id);
        }
        table.announced.remove(&(group.to_owned(), topic.to_owned(), queue_id));
        self.has_resets.store(!table.resets.is_empty(), Ordering::Release);
        self.dirty.store(true, Ordering::Release);
    }

    /// Adopts the master's offsets, lower ones too.
    pub(crate) fn replace(&self, master: OffsetTables) {
        let (resets, mut table) = (by_group(master.resets), self.table.lock());
        let position = master.position.or(table.position);
        let has_new_offsets = table.replace_buckets(master.buckets);
        if has_new_offsets || table.resets != resets || table.position != position {
            self.has_resets.store(!resets.is_empty(), Ordering::Release);
            (table.resets, table.position) = (resets, position);
            table.announced.clear();
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// Under one lock, or it could have both a reset and the offsets of the pulls that followed it.
    pub(crate) fn tables(&self) -> OffsetTables {
        let mut table = self.table.lock();
        table.refresh_buckets();
        OffsetTables { position: table.position, resets: by_key(&table.resets), buckets: table.buckets.clone() }
    }

    /// See [`OffsetTables::position`].
    pub(crate) fn position(&self) -> Option<i64> {
        self.table.lock().position
    }

    /// The position of the file; `None` without a change log.
    pub(crate) fn saved_position(&self) -> Option<i64> {
        let table = self.table.lock();
        table.position.map(|_| table.saved_position.unwrap_or(0))
    }

    pub(crate) fn set_position(&self, position: Option<i64>) {
        if std::mem::replace(&mut self.table.lock().position, position) != position {
            self.dirty.store(true, Ordering::Release);
        }
    }

    /// Everything, keyed `topic@group`, with its version.
    pub fn snapshot(&self) -> (BTreeMap<String, Offsets>, DataVersion) {
        let table = self.table.lock();
        (by_key(&table.groups), table.data_version.clone())
    }
}

fn get<V: Copy>(groups: &ByGroup<V>, group: &str, topic: &str, queue_id: i32) -> Option<V> {
    groups.get(group)?.get(topic)?.get(&queue_id).copied()
}

/// Between maps by queue id and lists of pairs.
fn convert<A: IntoIterator, B: FromIterator<A::Item>>(table: BTreeMap<String, A>) -> BTreeMap<String, B> {
    table.into_iter().map(|(key, values)| (key, values.into_iter().collect())).collect()
}

/// Sets or removes a queue's value, and returns the one before.
fn put<V>(groups: &mut ByGroup<V>, group: &str, topic: &str, queue_id: i32, offset: Option<V>) -> Option<V> {
    if let Some(offset) = offset {
        return groups
            .entry(group.to_owned())
            .or_default()
            .entry(topic.to_owned())
            .or_default()
            .insert(queue_id, offset);
    }
    let topics = groups.get_mut(group)?;
    let offsets = topics.get_mut(topic)?;
    let before = offsets.remove(&queue_id);
    if offsets.is_empty() {
        topics.remove(topic);
    }
    if topics.is_empty() {
        groups.remove(group);
    }
    before
}

fn by_key<V: Clone>(groups: &ByGroup<V>) -> ByKey<V> {
    let mut offset_table = BTreeMap::new();
    for (group, topics) in groups {
        offset_table.extend(topics.iter().map(|(topic, offsets)| (format!("{topic}@{group}"), offsets.clone())));
    }
    offset_table
}

fn by_group<V>(offset_table: ByKey<V>) -> ByGroup<V> {
    let mut groups = ByGroup::new();
    insert_keys(&mut groups, offset_table);
    groups
}

fn insert_keys<V>(groups: &mut ByGroup<V>, offset_table: ByKey<V>) {
    for (key, offsets) in offset_table {
        // Neither name can contain the separator, so a key without it is invalid.
        if let Some((topic, group)) = key.split_once('@') {
            groups.entry(group.to_owned()).or_default().insert(topic.to_owned(), offsets);
        }
    }
}

fn remove_keys<V>(groups: &mut ByGroup<V>, offset_table: &ByKey<V>) {
    for (topic, group) in offset_table.keys().filter_map(|key| key.split_once('@')) {
        remove_pair(groups, group, topic);
    }
}

fn remove_pair<V>(groups: &mut ByGroup<V>, group: &str, topic: &str) -> Option<BTreeMap<i32, V>> {
    let topics = groups.get_mut(group)?;
    let queues = topics.remove(topic);
    if topics.is_empty() {
        groups.remove(group);
    }
    queues
}

impl Table for ConsumerOffsetManager {
    fn persist(&self) -> bool {
        let _writing = self.writing.lock();
        if !self.dirty.swap(false, Ordering::AcqRel) {
            return true;
        }
        let Flat { position, committed: offset_table, resets, generations, finished } = self.tables().into();
        let data_version = self.table.lock().data_version.clone();
        let mut group_topic_map: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (topic, group) in offset_table.keys().filter_map(|key| key.split_once('@')) {
            group_topic_map.entry(group.to_owned()).or_default().insert(topic.to_owned());
        }
        let content = ConsumerOffsetFile {
            data_version,
            group_topic_map,
            offset_table,
            pending_resets: convert(resets),
            generations: convert(generations),
            finished: convert(finished),
            change_log_position: position,
        };
        let is_saved = self.file.persist(&json::to_vec_pretty(&content)).is_ok();
        if is_saved {
            self.table.lock().saved_position = position;
        }
        self.dirty.fetch_or(!is_saved, Ordering::Release);
        is_saved
    }

    fn unsaved_changes(&self) -> Option<String> {
        let what = "the offsets that consumers committed since it was written last: they get messages again";
        self.file.unsaved_changes(what).filter(|_| self.dirty.load(Ordering::Acquire))
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_env::{Clock, FaultFs, Parker, VirtualClock};

    use super::*;
    use crate::meta::progress::{KnownProgress, Progress};

    fn load(fs: &FaultFs) -> ConsumerOffsetManager {
        let clock: Arc<dyn Clock> = Arc::new(VirtualClock::new(1_000_000));
        let file = ConfigFile::new(&fs.process(), &clock, &Default::default(), "/store".as_ref(), "offsets.json");
        let journal = Arc::new(Journal::new(Parker::new(&clock).unparker()));
        ConsumerOffsetManager::load(&BrokerConfig::new("/store"), file, journal).unwrap()
    }

    /// What requests see, which is not read from the buckets.
    fn contents(offsets: &ConsumerOffsetManager) -> (ByKey, ByKey, ByKey<Generation>, ByKey<Finished>) {
        let table = offsets.table.lock();
        let of_pair = |(group, topic): (&String, &String)| {
            (format!("{topic}@{group}"), table.finished.of_pair(group, topic).unwrap().clone())
        };
        let finished = table.finished.pairs().map(of_pair).collect();
        (by_key(&table.groups), by_key(&table.resets), by_key(&table.generations), finished)
    }

    /// Returns the completed offsets, and the number of pairs that were sent.
    fn poll(master: &ConsumerOffsetManager, known: &mut KnownProgress) -> (OffsetTables, usize) {
        let mut progress = Progress { offsets: master.tables(), ..Progress::default() };
        progress.leave_out(&known.digests());
        let mut progress: Progress = serde_json::from_slice(&serde_json::to_vec(&progress).unwrap()).unwrap();
        let sent = progress.offsets.committed().len();
        known.complete(&mut progress);
        (progress.offsets, sent)
    }

    fn finish(offsets: &ConsumerOffsetManager, group: &str, topic: &str, queue_id: i32, offset: i64) {
        let generation = offsets.take_queue(group, topic, queue_id);
        offsets.commit(group, topic, queue_id, offset);
        offsets.keep_finished(generation, group, topic, queue_id, Finished { offset, bits: "Ag==".to_owned() });
    }

    fn change_at_random(offsets: &ConsumerOffsetManager, seed: &mut u64) {
        let mut below = |limit: u64| {
            *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (*seed >> 33) % limit
        };
        let (group, topic) = (&format!("G{}", below(20)), &format!("T{}", below(4)));
        let (queue_id, offset) = (below(2) as i32, below(3) as i64);
        match below(20) {
            0 => offsets.reset(group, topic, queue_id, offset),
            1 => offsets.redirect(group, topic, queue_id, offset),
            2 => _ = offsets.take_reset(group, topic, queue_id, offset),
            3 => _ = offsets.take_queue(group, topic, queue_id),
            4 => offsets.adopt(group, topic, queue_id, (Some(offset), None, Some(Generation::of_owner(offset)))),
            5 => offsets.adopt(group, topic, queue_id, (None, None, None)),
            6 => offsets.clean_group(group),
            7 if offset == 0 => offsets.clean_commits(topic),
            8 if offset == 0 => offsets.clean_topic(topic, std::slice::from_ref(group)),
            9 => _ = offsets.commit_in(Some(offset), group, topic, queue_id, offset, || true),
            10..13 => finish(offsets, group, topic, queue_id, offset),
            13 if offset == 0 => offsets.forget_all_finished(),
            _ => _ = offsets.commit(group, topic, queue_id, offset),
        }
    }

    #[test]
    fn a_slave_and_the_files_get_the_offsets_of_the_poll_whatever_has_changed_on_either_side() {
        let disks = [FaultFs::new(), FaultFs::new()];
        let ([master, slave], mut known, seed) = (disks.each_ref().map(load), KnownProgress::default(), &mut 1);
        for round in 0..1_000 {
            (0..round % 4).for_each(|_| change_at_random(&master, seed));
            let (expected, (polled, _)) = (contents(&master), poll(&master, &mut known));
            // The response waits for the log, and a slave that lags drops some.
            (0..round % 3).for_each(|_| change_at_random(&slave, seed));
            if round % 7 > 0 {
                slave.replace(polled);
                assert_eq!(contents(&slave), expected, "round {round}");
            }
            for (offsets, disk) in [&master, &slave].into_iter().zip(&disks) {
                assert!(offsets.persist());
                assert_eq!(contents(&load(disk)), contents(offsets), "round {round}");
            }
        }
    }

    #[test]
    fn the_record_of_a_new_owner_keeps_the_finished_messages_and_that_of_a_commit_or_reset_ends_them() {
        let keeps = |change: fn(&ConsumerOffsetManager)| {
            let (master, slave) = (load(&FaultFs::new()), load(&FaultFs::new()));
            finish(&master, "G", "T", 0, 5);
            slave.replace(poll(&master, &mut KnownProgress::default()).0);
            change(&master);
            slave.adopt("G", "T", 0, master.entry("G", "T", 0));
            slave.finished("G", "T", 0).is_some()
        };
        assert!(keeps(|master| _ = master.take_queue("G", "T", 0)));
        assert!(!keeps(|master| _ = master.commit("G", "T", 0, 4)));
        assert!(!keeps(|master| master.reset("G", "T", 0, 5)));
        assert!(!keeps(|master| {
            master.reset("G", "T", 0, 5);
            master.take_reset("G", "T", 0, 9);
        }));
    }

    #[test]
    fn one_commit_among_many_groups_is_sent_copied_and_adopted_as_one_bucket() {
        let (master, slave, mut known) = (load(&FaultFs::new()), load(&FaultFs::new()), KnownProgress::default());
        (0..2_000).for_each(|group| _ = master.commit(&format!("G{group}"), "T", 0, 1));
        slave.replace(poll(&master, &mut known).0);
        assert_eq!(poll(&master, &mut known).1, 0);
        let before = [master.tables(), slave.tables()];
        master.commit("G7", "T", 0, 2);
        let (polled, sent) = poll(&master, &mut known);
        assert!((1..20).contains(&sent), "{sent}");
        slave.replace(polled);
        assert_eq!(slave.query("G7", "T", 0), Some(2));
        for (before, after) in before.iter().zip([master.tables(), slave.tables()]) {
            assert_eq!(after.buckets.count_not_shared_with(&before.buckets), 1);
        }
    }

    #[test]
    fn a_commit_of_the_same_offset_writes_nothing_but_a_reset_to_it_is_saved() {
        let fs = FaultFs::new();
        let offsets = load(&fs);
        assert!(offsets.commit("G", "T", 0, 5) && offsets.persist());
        let calls = fs.calls();
        assert!(offsets.commit("G", "T", 0, 5) && offsets.persist());
        assert_eq!(fs.calls(), calls);
        offsets.reset("G", "T", 0, 5);
        assert!(offsets.persist());
        assert_eq!(load(&fs).take_reset("G", "T", 0, 9), Some(5));
    }
}
