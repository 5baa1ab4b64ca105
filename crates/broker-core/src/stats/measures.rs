//! Latency histograms with Apache's buckets, kept only while metrics are served.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::{request_code, response_code};
use rocketmq_env::Clock;

use super::page::{Kind, PLACE, Page, flag};
use super::spread::Spread;
use super::topic::TopicStats;
use crate::persist::Written;

/// In seconds.
const DELAY_BOUNDS: &[f64] = &[60.0, 600.0, 3_600.0, 43_200.0, 86_400.0, 259_200.0];
const COMMIT_BOUNDS: &[f64] = &[5.0, 60.0, 600.0, 3_600.0, 43_200.0, 86_400.0];

/// A request's code, response code and response mode.
pub type Served = (i32, i32, ResponseMode);

/// When a request gets its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResponseMode {
    /// While handling the read that contained it.
    AtOnce,
    /// It is a pull that waited for messages.
    Held,
    /// No response is expected.
    Oneway,
}

/// All that is measured. The histograms of a topic are stored with its other counters.
#[derive(Debug)]
pub struct Measures {
    clock: Arc<dyn Clock>,
    /// Requests, in milliseconds (`remoting/metrics/RemotingMetricsManager.java`).
    requests: Histogram<Served>,
    /// Topic and group creation time in milliseconds, by success and by whether it is a system topic.
    topic_creations: Histogram<(bool, bool)>,
    group_creations: Histogram<bool>,
}

/// Histograms by key.
#[derive(Debug)]
pub(crate) struct Histogram<K> {
    bounds: &'static [f64],
    all: Mutex<BTreeMap<K, Spread>>,
}

impl<K: Ord + Clone> Histogram<K> {
    fn new(bounds: &'static [f64]) -> Self {
        Self { bounds, all: Mutex::default() }
    }

    /// Counts a value.
    pub fn add<Q: Ord + ToOwned<Owned = K> + ?Sized>(&self, key: &Q, value: f64)
    where
        K: Borrow<Q>,
    {
        self.add_to_each([key], value);
    }

    fn add_to_each<'q, Q: Ord + ToOwned<Owned = K> + ?Sized + 'q>(
        &self,
        keys: impl IntoIterator<Item = &'q Q>,
        value: f64,
    ) where
        K: Borrow<Q>,
    {
        let mut all = self.all.lock();
        for key in keys {
            if !all.contains_key(key) {
                all.insert(key.to_owned(), Spread::new(self.bounds));
            }
            let Some(spread) = all.get_mut(key) else { continue };
            spread.add(self.bounds, value);
        }
    }

    fn write(
        &self,
        page: &mut Page,
        (name, help): (&'static str, &str),
        labels: impl Fn(&K) -> Vec<(&'static str, Cow<'_, str>)>,
    ) {
        let all = self.all.lock().clone();
        let mut metric = page.metric(name, Kind::Histogram, help);
        for (key, spread) in &all {
            let labels = labels(key);
            let labels: Vec<_> = labels.iter().map(|(name, value)| (*name, &**value)).collect();
            metric.add_histogram(&labels, self.bounds, &spread.counts, spread.sum);
        }
    }
}

impl Measures {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        const CREATIONS: &[f64] = &[10.0, 100.0, 1_000.0, 3_000.0, 5_000.0];
        Self {
            clock: Arc::clone(clock),
            requests: Histogram::new(&[1.0, 3.0, 5.0, 7.0, 10.0, 100.0, 1_000.0, 2_000.0, 3_000.0]),
            topic_creations: Histogram::new(CREATIONS),
            group_creations: Histogram::new(CREATIONS),
        }
    }

    /// Counts the requests of one read, whose responses are sent together.
    pub fn served(&self, served: &[Served], took: Duration) {
        self.requests.add_to_each(served, milliseconds(took));
    }

    /// Counts the delay of a timer message from its born time.
    pub(crate) fn delayed(&self, topic: &TopicStats, delay_ms: i64) {
        topic.delays.add(DELAY_BOUNDS, (delay_ms / 1_000) as f64);
    }

    /// Counts the time from a half message's born time to its commit.
    pub(crate) fn committed(&self, topic: &TopicStats, age_ms: i64) {
        topic.commit_times.add(COMMIT_BOUNDS, (age_ms / 1_000) as f64);
    }

    pub(crate) fn write(&self, page: &mut Page, topics: &BTreeMap<&str, &TopicStats>) {
        let name = |name: Option<&str>, code: i32| name.map_or_else(|| code.to_string(), str::to_ascii_lowercase);
        let about = ("rocketmq_rpc_latency_milliseconds", "Rpc latency");
        self.requests.write(page, about, |(request, response, way)| {
            let mut labels = vec![
                ("protocol_type", "remoting".into()),
                ("request_code", name(request_code::name(*request), *request).into()),
                ("response_code", name(response_code::name(*response), *response).into()),
                ("result", if *way == ResponseMode::Oneway { "oneway" } else { "success" }.into()),
            ];
            if *way != ResponseMode::Oneway {
                labels.push(("is_long_polling", if *way == ResponseMode::Held { "true" } else { "false" }.into()));
            }
            labels
        });
        let about = ("rocketmq_topic_create_execution_time_milliseconds", "Topic creation latency");
        self.topic_creations.write(page, about, |(succeeded, is_system)| {
            vec![("invocation_status", status(*succeeded).into()), ("is_system", flag(*is_system).into())]
        });
        let about = ("rocketmq_consumer_group_create_execution_time_milliseconds", "Consumer group creation latency");
        self.group_creations.write(page, about, |succeeded| vec![("invocation_status", status(*succeeded).into())]);
        let name = "rocketmq_delay_message_latency_seconds";
        let mut metric = page.metric(name, Kind::Histogram, "Requested delay of timer messages");
        for (topic, stats) in topics {
            let Some(Spread { counts, sum }) = stats.delays.get() else { continue };
            metric.add_histogram(&[PLACE[0], PLACE[1], ("topic", topic)], DELAY_BOUNDS, &counts, sum);
        }
        let name = "rocketmq_finish_message_latency_milliseconds";
        let mut metric = page.metric(name, Kind::Histogram, "Time from half messages to their commit, in seconds");
        for (topic, stats) in topics {
            let Some(Spread { counts, sum }) = stats.commit_times.get() else { continue };
            metric.add_histogram(&[("topic", topic)], COMMIT_BOUNDS, &counts, sum);
        }
    }
}

/// What is being created.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Created {
    Topics { is_system: bool },
    Groups,
}

/// Times a topic or group creation until it is dropped. It counts as failed unless success is reported.
#[derive(Debug)]
pub(crate) struct Creation {
    measures: Option<Arc<Measures>>,
    made: Created,
    began: Duration,
    succeeded: bool,
}

impl Creation {
    /// Starts timing; does nothing without `measures`.
    pub fn begin(measures: Option<&Arc<Measures>>, made: Created) -> Self {
        let began = measures.map_or(Duration::ZERO, |measures| measures.clock.uptime());
        Self { measures: measures.cloned(), made, began, succeeded: false }
    }

    /// Stops timing when `then` is called with the result.
    pub fn until(mut self, then: Written) -> Written {
        Box::new(move |written| {
            self.succeeded = written.is_ok();
            drop(self);
            then(written);
        })
    }
}

impl Drop for Creation {
    fn drop(&mut self) {
        let Some(measures) = &self.measures else { return };
        let took = milliseconds(measures.clock.uptime() - self.began);
        match self.made {
            Created::Topics { is_system } => measures.topic_creations.add(&(self.succeeded, is_system), took),
            Created::Groups => measures.group_creations.add(&self.succeeded, took),
        }
    }
}

/// `InvocationStatus.java`.
fn status(succeeded: bool) -> &'static str {
    if succeeded { "success" } else { "failure" }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}
