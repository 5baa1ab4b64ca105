//! What went wrong in the background, where no response can report it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::event::{BrokerEvent, EventSink};

/// A service whose round takes longer counts as stalled. Real time: a virtual clock jumps during a round.
const HANGS_AFTER: Duration = Duration::from_secs(60);

/// Stands for all deleted topics, so that they take no room. No topic can have this name.
pub const DELETED_TOPICS: &str = "(deleted)";

/// Dropped messages and stalled services, for events, metrics and `doctor`.
#[derive(Debug, Default)]
pub struct Health {
    events: EventSink,
    dropped: Mutex<Dropped>,
    /// How many messages were removed before the end of their retention, and the topic and cause of the latest.
    removed: Mutex<(i64, String)>,
    /// How many damaged places on disk were repaired, and what was last said about damage.
    damage: Mutex<(u64, String)>,
    services: Mutex<BTreeMap<&'static str, ServiceState>>,
}

/// Waiting messages that were dropped since the start.
#[derive(Debug, Default, Clone)]
pub struct Dropped {
    /// How many in all.
    pub total: u64,
    /// How many, by topic. Those that were dropped because their topic was deleted are under [`DELETED_TOPICS`].
    pub counts: BTreeMap<String, u64>,
    /// Topic and cause of the latest; empty if there was none.
    pub last_reason: String,
}

#[derive(Debug, Default)]
struct ServiceState {
    busy_since: Option<Instant>,
    stall: Option<String>,
}

impl Health {
    pub(crate) fn new(events: EventSink) -> Self {
        Self { events, ..Self::default() }
    }

    pub(super) fn forget(&self, topic: &str) {
        self.dropped.lock().counts.remove(topic);
    }

    /// `exists` says whether the topic that the messages were for still does.
    pub(crate) fn report_dropped(&self, topic: &str, count: u64, cause: &str, exists: impl FnOnce() -> bool) {
        let mut dropped = self.dropped.lock();
        let counted_for = if exists() { topic } else { DELETED_TOPICS };
        *dropped.counts.entry(counted_for.to_owned()).or_default() += count;
        dropped.total += count;
        dropped.last_reason = format!("topic {topic}: {cause}");
        drop(dropped);
        self.events.emit(BrokerEvent::MessagesDropped { topic: topic.to_owned(), count, cause: cause.to_owned() });
    }

    pub(crate) fn report_removed(&self, topic: String, count: i64, cause: String) {
        let mut removed = self.removed.lock();
        *removed = (removed.0 + count, format!("topic {topic}: {cause}"));
        drop(removed);
        self.events.emit(BrokerEvent::MessagesRemoved { topic, count, cause });
    }

    /// Reports that damage in these `files` was repaired.
    pub fn report_repair(&self, files: &'static str, cause: String) {
        let mut damage = self.damage.lock();
        *damage = (damage.0 + 1, cause.clone());
        drop(damage);
        self.events.emit(BrokerEvent::Repaired { files, cause });
    }

    /// Reports damage of which no good copy was found.
    pub fn report_loss(&self, text: String) {
        self.damage.lock().1.clone_from(&text);
        self.events.emit(BrokerEvent::DamageNotRepaired { text });
    }

    pub(crate) fn repairs(&self) -> (u64, String) {
        self.damage.lock().clone()
    }

    pub(crate) fn removed(&self) -> (i64, String) {
        self.removed.lock().clone()
    }

    /// What was dropped so far.
    pub fn dropped(&self) -> Dropped {
        self.dropped.lock().clone()
    }

    /// Each service, with the cause if it is stalled.
    pub fn services(&self) -> Vec<(&'static str, Option<String>)> {
        self.services.lock().iter().map(|(service, state)| (*service, state.stall.clone())).collect()
    }

    pub(crate) fn round_started(&self, service: &'static str) {
        self.services.lock().entry(service).or_default().busy_since = Some(Instant::now());
    }

    /// Records whether a service is stalled, without an event. Returns the former cause.
    pub fn set_stall(&self, service: &'static str, stall: Option<String>) -> Option<String> {
        self.services.lock().insert(service, ServiceState { busy_since: None, stall })?.stall
    }

    /// Records how a service's round ended. Only the beginning and the end of a stall are events.
    pub fn round_ended(&self, service: &'static str, stall: Option<String>) {
        match (self.set_stall(service, stall.clone()), stall) {
            (None, Some(cause)) => self.events.emit(BrokerEvent::ServiceStalled { service, cause }),
            (Some(_), None) => self.events.emit(BrokerEvent::ServiceRecovered { service }),
            _ => {}
        }
    }

    /// Reports the services whose round does not end.
    pub(crate) fn report_hanging(&self) {
        for (service, state) in self.services.lock().iter_mut() {
            if state.stall.is_none() && state.busy_since.is_some_and(|since| since.elapsed() > HANGS_AFTER) {
                let cause = format!("one round has taken over {} s; check the disk", HANGS_AFTER.as_secs());
                state.stall = Some(cause.clone());
                self.events.emit(BrokerEvent::ServiceStalled { service, cause });
            }
        }
    }
}
