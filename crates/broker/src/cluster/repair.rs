//! Attends to damage in this broker's store, whatever its role: runs the background pass, and gets good copies from the other replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::error::BrokerError;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::role::repair::{Lineage, Wanted};
use rocketmq_env::sleep;
use rocketmq_log::with_causes;
use rocketmq_remoting::EventLoops;
use rocketmq_remoting::task::spawn_blocking;
use rocketmq_store::{Damage, MessageStore, ObjectName};
use tokio::sync::Notify;

use super::calls::Attempt;
use super::controller::api::ControllerApi;
use super::node::{Node, Retry};
use super::peers::Peers;
use super::slave::archive::receive_object;
use crate::tasks::Tasks;

/// The background pass checks this much, and then pauses: at most 8 MiB a second.
const SCRUB_STEP_BYTES: u64 = 2 * 1024 * 1024;
const SCRUB_STEP_PAUSE: Duration = Duration::from_millis(250);
/// Before the first pass, and between two.
const SCRUB_PAUSE: Duration = Duration::from_secs(20);
const INDEX_STEP_PAUSE: Duration = Duration::from_secs(1);
/// How long readers wait for a replica that does not respond, and may have the only good copy.
const PATIENCE: Duration = Duration::from_secs(60);
/// Between two attempts while readers wait, and afterwards.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const LOST_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Starts all of it on an event loop of its own, which may wait for the disk. Dropping the result waits for that to end.
pub(crate) fn start(node: &Arc<Node>, controller: Option<Arc<ControllerApi>>) -> Result<Tasks, BrokerError> {
    let name = "rocketmq-repair";
    let own_loop = EventLoops::for_blocking_work(name).map_err(|source| BrokerError::Thread { name, source })?;
    let tasks = Tasks::new(own_loop, Arc::clone(&node.core.stats));
    tasks.spawn("repair", repair(Arc::clone(node), controller, Attendance::begin(&node.core.store)));
    tasks.spawn("scrub", scrub(Arc::clone(node)));
    tasks.spawn("index repair", restore_indexes(Arc::clone(node)));
    Ok(tasks)
}

/// Lets reads wait for repairs until it is dropped.
struct Attendance {
    store: Arc<MessageStore>,
    wake: Arc<Notify>,
}

impl Attendance {
    fn begin(store: &Arc<MessageStore>) -> Self {
        let wake = Arc::new(Notify::new());
        let waker = Arc::clone(&wake);
        store.attend_to_damage(Some(Box::new(move || waker.notify_one())));
        Self { store: Arc::clone(store), wake }
    }
}

impl Drop for Attendance {
    fn drop(&mut self) {
        self.store.attend_to_damage(None);
    }
}

/// Runs the background pass again and again, until it is dropped.
async fn scrub(node: Arc<Node>) {
    let (clock, mut retry) = (&node.core.connection_clock, Retry::new(&node, "scrub", SCRUB_PAUSE));
    loop {
        sleep(clock, SCRUB_PAUSE).await;
        let mut pass = node.core.store.begin_scrub();
        loop {
            match node.core.store.scrub(&mut pass, SCRUB_STEP_BYTES) {
                Ok(true) => sleep(clock, SCRUB_STEP_PAUSE).await,
                Ok(false) => break retry.succeeded(),
                Err(cause) => break retry.failed(cause.into()).await,
            }
        }
    }
}

/// Does the same for the indexes of ids and of lite topics, which are restored from the log.
async fn restore_indexes(node: Arc<Node>) {
    let mut retry = Retry::new(&node, "index repair", INDEX_STEP_PAUSE);
    loop {
        sleep(&node.core.connection_clock, INDEX_STEP_PAUSE).await;
        if node.runtime.has_index_files() {
            let runtime = Arc::clone(&node.runtime);
            let restore = move || runtime.restore_indexes().map_err(|error| with_causes(&*error));
            match spawn_blocking(restore).await.unwrap_or_else(|panic| Err(panic.to_string())) {
                Ok(()) => retry.succeeded(),
                Err(cause) => retry.failed(cause.into()).await,
            }
        }
    }
}

/// Repairs what checks find, until it is dropped.
async fn repair(node: Arc<Node>, controller: Option<Arc<ControllerApi>>, attendance: Attendance) {
    let mut repairs = Repairs { node: &node, controller, cases: BTreeMap::new() };
    let mut retry = Retry::new(&node, "repair", RETRY_PAUSE);
    loop {
        match repairs.round().await {
            Ok(()) => retry.succeeded(),
            Err(cause) => {
                retry.failed(cause).await;
                continue;
            }
        }
        let clock = &node.core.connection_clock;
        match repairs.cases.values().map(|case| case.due).min() {
            None => attendance.wake.notified().await,
            Some(due) => tokio::select! {
                () = attendance.wake.notified() => {}
                () = sleep(clock, due.saturating_sub(clock.uptime())) => {}
            },
        }
    }
}

/// Some damage that was reported, and is not repaired yet. Times are uptimes.
struct Case {
    description: String,
    found: Duration,
    due: Duration,
}

struct Repairs<'n> {
    node: &'n Node,
    controller: Option<Arc<ControllerApi>>,
    cases: BTreeMap<Damage, Case>,
}

/// What asking the other replicas has come to.
enum Outcome {
    /// With the replica's address.
    Repaired(String),
    NoCopy,
    /// A replica that may have a good copy did not respond.
    Unknown,
}

impl<'n> Repairs<'n> {
    async fn round(&mut self) -> Attempt {
        let core = &self.node.core;
        // On another thread, because a long search ends only when this task does.
        let store = Arc::clone(&core.store);
        for (place, is_repaired) in spawn_blocking(move || store.examine_suspects()).await?? {
            if is_repaired {
                core.stats
                    .health
                    .report_repair("consumequeue", format!("{place} were damaged, and are restored from the log"));
            } else {
                core.stats
                    .health
                    .report_loss(format!("{place} are damaged, and the log has no intact message for some"));
            }
        }
        let all = core.store.damage();
        self.cases.retain(|damage, _| all.iter().any(|(other, _)| other == damage));
        let mut peers = None;
        for (damage, is_lost) in all {
            let now = core.connection_clock.uptime();
            if self.cases.get(&damage).is_some_and(|case| case.due > now) {
                continue;
            }
            // A single broker gives up at its start what recovery has found.
            let is_reported_lost = is_lost && self.cases.contains_key(&damage);
            let mut case = match self.cases.remove(&damage) {
                Some(case) => case,
                None => self.open_case(&damage, now)?,
            };
            let peers = match &mut peers {
                Some(peers) => peers,
                none => none.insert(self.find_peers().await),
            };
            let outcome = ask(peers, &damage).await;
            match &outcome {
                Ok(Outcome::Repaired(peer)) => {
                    let files = if matches!(damage, Damage::Log(..)) { "commitlog" } else { "archive" };
                    core.stats.health.report_repair(files, format!("{} is restored from {peer}", case.description));
                    core.writer.replicas.changed.notify_waiters();
                    continue;
                }
                _ if is_reported_lost => {}
                Ok(Outcome::Unknown) | Err(_) if !is_lost && now < case.found + PATIENCE => {}
                _ => {
                    core.store.give_up(&damage)?;
                    core.stats.health.report_loss(format!("no good copy was found of {}", case.description));
                    core.writer.replicas.changed.notify_waiters();
                }
            }
            case.due = core.connection_clock.uptime() + if is_lost { LOST_RETRY_PAUSE } else { RETRY_PAUSE };
            self.cases.insert(damage, case);
            outcome?;
        }
        Ok(())
    }

    async fn find_peers(&self) -> Peers<'n> {
        let known = match &self.controller {
            Some(controller) => controller.replicas().await.ok(),
            None => None,
        };
        Peers::find(self.node, known).await
    }

    fn open_case(&self, damage: &Damage, now: Duration) -> Attempt<Case> {
        let description = self.node.core.store.describe_damage(damage)?;
        self.node.core.meta.config().events.emit(BrokerEvent::DamageFound { place: description.clone() });
        Ok(Case { description, found: now, due: now })
    }
}

/// Fails only if this broker's own store does.
async fn ask(peers: &mut Peers<'_>, damage: &Damage) -> Attempt<Outcome> {
    for address in peers.addresses() {
        let repaired = match damage {
            Damage::Log(start, end) => repair_log(peers, &address, *start, *end).await,
            Damage::Object(topic, log_file) => repair_object(peers, &address, topic, *log_file).await,
        };
        if peers.settle(&address, repaired)? {
            return Ok(Outcome::Repaired(address));
        }
    }
    Ok(if peers.have_all_responded() { Outcome::NoCopy } else { Outcome::Unknown })
}

async fn repair_log(peers: &Peers<'_>, address: &str, start: i64, end: i64) -> Attempt<bool> {
    let core = &peers.node.core;
    let lineage = Lineage::of(&core.store, core.epochs.as_deref(), start, end)?;
    let bytes = peers.request(address, Wanted::Log(start, end, lineage)).await?;
    Ok(core.store.repair_log(start, &bytes)?)
}

async fn repair_object(peers: &Peers<'_>, address: &str, topic: &str, log_file: i64) -> Attempt<bool> {
    let name = peers.request(address, Wanted::ObjectName(topic.to_owned(), log_file)).await?;
    if name.is_empty() {
        return Ok(false);
    }
    let (store, name) = (&peers.node.core.store, serde_json::from_slice::<ObjectName>(&name)?);
    let request = |request| peers.request(address, Wanted::Archive(request));
    let object = receive_object(store, &name, |other| store.can_replace_object(other), request).await?;
    let Some(object) = object.filter(|object| object.is_intact()) else { return Ok(false) };
    object.finish()?;
    Ok(true)
}
