//! The objects of the archive in memory, by log file and by topic.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use super::format::{Run, Stamp};
use super::object::Object;

/// A run with its object.
pub(crate) type Span = (Arc<Object>, Run);

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    pub(super) by_log_file: BTreeMap<i64, Vec<Arc<Object>>>,
    by_topic: HashMap<String, OfTopic>,
    pub(crate) bytes: u64,
}

#[derive(Debug, Default)]
struct OfTopic {
    /// By log file.
    objects: BTreeMap<i64, Arc<Object>>,
    /// Log file and index of each run, by queue id and end offset.
    runs: BTreeMap<(i32, i64), (i64, usize)>,
    bytes: u64,
}

impl OfTopic {
    fn runs_from(&self, queue_id: i32, offset: i64) -> impl DoubleEndedIterator<Item = (&Arc<Object>, &Run)> {
        let places = self.runs.range((queue_id, offset.saturating_add(1))..=(queue_id, i64::MAX));
        places.filter_map(|(_, (log_file, index))| {
            let object = self.objects.get(log_file)?;
            Some((object, object.description.runs.get(*index)?))
        })
    }
}

impl Catalog {
    /// Adds an object, and returns the one of the same topic and log file that it replaces.
    pub(super) fn insert(&mut self, object: Arc<Object>) -> Option<Arc<Object>> {
        let description = &object.description;
        let (log_file, replaced) = (description.log_file, self.remove(&description.topic, description.log_file));
        let of_topic = self.by_topic.entry(description.topic.clone()).or_default();
        let runs = description.runs.iter().enumerate();
        of_topic.runs.extend(runs.map(|(index, run)| ((run.queue_id, run.end_offset()), (log_file, index))));
        of_topic.bytes += description.bytes;
        self.bytes += description.bytes;
        of_topic.objects.insert(log_file, Arc::clone(&object));
        self.by_log_file.entry(log_file).or_default().push(object);
        replaced
    }

    pub(super) fn remove(&mut self, topic: &str, log_file: i64) -> Option<Arc<Object>> {
        let of_topic = self.by_topic.get_mut(topic)?;
        let object = of_topic.objects.remove(&log_file)?;
        for run in &object.description.runs {
            of_topic.runs.remove(&(run.queue_id, run.end_offset()));
        }
        of_topic.bytes -= object.description.bytes;
        self.bytes -= object.description.bytes;
        if of_topic.objects.is_empty() {
            self.by_topic.remove(topic);
        }
        let others = self.by_log_file.entry(log_file).or_default();
        others.retain(|other| !Arc::ptr_eq(other, &object));
        if others.is_empty() {
            self.by_log_file.remove(&log_file);
        }
        Some(object)
    }

    /// Each topic with the bytes of its objects.
    pub(crate) fn topics(&self) -> impl Iterator<Item = (&str, u64)> {
        self.by_topic.iter().map(|(topic, of_topic)| (&**topic, of_topic.bytes))
    }

    pub(crate) fn bytes_of(&self, topic: &str) -> u64 {
        self.by_topic.get(topic).map_or(0, |of_topic| of_topic.bytes)
    }

    /// Oldest first.
    pub(crate) fn objects_of(&self, topic: &str) -> impl DoubleEndedIterator<Item = &Arc<Object>> + use<'_> {
        self.by_topic.get(topic).into_iter().flat_map(|of_topic| of_topic.objects.values())
    }

    pub(crate) fn object(&self, topic: &str, log_file: i64) -> Option<&Arc<Object>> {
        self.by_topic.get(topic)?.objects.get(&log_file)
    }

    /// The objects of each log file that starts in a range, oldest first.
    pub(crate) fn log_files(&self, starts: Range<i64>) -> impl DoubleEndedIterator<Item = (&i64, &Vec<Arc<Object>>)> {
        self.by_log_file.range(starts.start..starts.end.max(starts.start))
    }

    pub(crate) fn queue_ids(&self, topic: &str) -> Vec<i32> {
        let (mut ids, of_topic) = (Vec::new(), self.by_topic.get(topic));
        let after = |last: i32| Some(of_topic?.runs.range((last.checked_add(1)?, 0)..).next()?.0.0);
        while let Some(id) = after(ids.last().copied().unwrap_or(-1)) {
            ids.push(id);
        }
        ids
    }

    /// The runs of a queue that end after an offset, in order.
    pub(crate) fn runs_from(
        &self,
        topic: &str,
        queue_id: i32,
        offset: i64,
    ) -> impl DoubleEndedIterator<Item = (&Arc<Object>, &Run)> + use<'_> {
        self.by_topic.get(topic).into_iter().flat_map(move |of_topic| of_topic.runs_from(queue_id, offset))
    }

    /// The first of them whose last message `is_reached`.
    pub(crate) fn find(
        &self,
        topic: &str,
        queue_id: i32,
        offset: i64,
        is_reached: impl Fn(Stamp) -> bool,
    ) -> Option<Span> {
        let (object, run) = self.runs_from(topic, queue_id, offset).find(|(_, run)| is_reached(run.last))?;
        Some((Arc::clone(object), *run))
    }

    /// From the first offset of a queue to the one after its last. There may be gaps in between.
    pub(crate) fn offsets(&self, topic: &str, queue_id: i32) -> Option<Range<i64>> {
        let runs = || self.runs_from(topic, queue_id, 0).map(|(_, run)| run);
        Some(runs().next()?.first_offset..runs().next_back()?.end_offset())
    }
}
