//! Tells this package's client of its refused one-way sends: of the first at once, then of their count each second.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::{FLAG_ONEWAY, FrameWriter, Head, Refusal, SerializeType, request_code};
use rocketmq_env::{Clock, Sleep, sleep};
use rocketmq_remoting::Connection;
use rocketmq_remoting::task::spawn;

use super::channel::next_opaque;

const INTERVAL: Duration = Duration::from_secs(1);
/// Names are untrusted input. Beyond this many kinds, a connection's refusals are counted without their topics, and
/// beyond twice as many also without their groups.
const MAX_KINDS: usize = 64;

/// The refusals that share a count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    group: String,
    topic: String,
    code: i32,
}

/// The refusals of a kind since its last notice.
#[derive(Debug)]
struct Untold {
    count: u64,
    last: Refusal,
}

/// The kinds that have had a notice within the last interval, by the id of their connection.
#[derive(Debug)]
pub(super) struct OnewayNotices {
    broker_name: String,
    clock: Arc<dyn Clock>,
    by_connection: Mutex<HashMap<u64, BTreeMap<Kind, Untold>>>,
}

impl OnewayNotices {
    pub(super) fn new(broker_name: String, clock: &Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { broker_name, clock: Arc::clone(clock), by_connection: Mutex::default() })
    }

    /// Counts a refused send. It starts a task, which has to run on the connection's event loop: a notice from another
    /// thread could be overtaken by the response that [`flush`](Self::flush) is called for.
    pub(super) fn note(self: &Arc<Self>, client: &Arc<Connection>, group: String, topic: String, refusal: &Refusal) {
        let mut all = self.by_connection.lock();
        let kinds = all.entry(client.id()).or_default();
        let mut kind = Kind { group, topic, code: refusal.code };
        if kinds.len() >= MAX_KINDS && !kinds.contains_key(&kind) {
            kind.topic.clear();
        }
        if kinds.len() >= 2 * MAX_KINDS && !kinds.contains_key(&kind) {
            kind.group.clear();
        }
        if let Some(untold) = kinds.get_mut(&kind) {
            *untold = Untold { count: untold.count + 1, last: refusal.clone() };
            return;
        }
        kinds.insert(kind.clone(), Untold { count: 0, last: refusal.clone() });
        drop(all);
        let notice = self.notice(&kind, 1, refusal);
        spawn(Arc::clone(self).tell_counts(Arc::clone(client), kind, sleep(&self.clock, INTERVAL)));
        client.send(&notice);
    }

    /// Sends what a client has not been told yet.
    pub(super) fn flush(&self, client: &Connection) {
        let mut notices = Vec::new();
        for (kind, untold) in self.by_connection.lock().get_mut(&client.id()).into_iter().flatten() {
            notices.extend(self.take_notice(kind, untold).unwrap_or_default());
        }
        client.send(&notices);
    }

    async fn tell_counts(self: Arc<Self>, client: Arc<Connection>, kind: Kind, mut interval: Sleep) {
        loop {
            interval.await;
            let Some(notice) = self.end_interval(&client, &kind) else { return };
            interval = sleep(&self.clock, INTERVAL);
            client.send(&notice);
        }
    }

    /// Forgets a kind that has had no refusal, so that its next one is told at once.
    fn end_interval(&self, client: &Connection, kind: &Kind) -> Option<Vec<u8>> {
        let mut all = self.by_connection.lock();
        let kinds = all.get_mut(&client.id())?;
        let notice = self.take_notice(kind, kinds.get_mut(kind)?);
        if notice.is_none() {
            kinds.remove(kind);
        }
        if kinds.is_empty() {
            all.remove(&client.id());
        }
        notice
    }

    fn take_notice(&self, kind: &Kind, untold: &mut Untold) -> Option<Vec<u8>> {
        let count = std::mem::take(&mut untold.count);
        (count > 0).then(|| self.notice(kind, count, &untold.last))
    }

    fn notice(&self, kind: &Kind, count: u64, refusal: &Refusal) -> Vec<u8> {
        let mut out = Vec::new();
        let request = Head::request(request_code::NOTIFY_ONEWAYS_REFUSED, next_opaque());
        let head = Head { flag: FLAG_ONEWAY, remark: Some(&refusal.remark), ..request };
        let mut frame = FrameWriter::begin(&mut out, SerializeType::Json, head);
        frame.ext_str("bname", &self.broker_name);
        frame.ext_str("producerGroup", &kind.group);
        frame.ext_str("topic", &kind.topic);
        frame.ext_str("count", &count.to_string());
        frame.ext_i32("code", kind.code);
        refusal.write_fields(&mut frame);
        // The names and the remark are far below the frame limit, so this cannot fail.
        let _ = frame.finish();
        out
    }
}
