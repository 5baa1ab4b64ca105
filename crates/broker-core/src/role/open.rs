//! Opens a broker's directory and assembles the core.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rocketmq_codec::message::message_id::UniqueIdGenerator;
use rocketmq_env::{Clock, Clocks, Fs, Unparker};
use rocketmq_store::{EpochFile, MessageStore, RunFile};

use super::change::save_runs;
use super::driver::Driver;
use super::{expiry, foreign, left_over, replay, single_run, tables, unreachable};
use crate::config::BrokerConfig;
use crate::context::Core;
use crate::deduplication::Deduplication;
use crate::deletion::{Deleted, Offsets};
use crate::embedded::Inheritance;
use crate::error::BrokerError;
use crate::event::BrokerEvent;
use crate::group::Groups;
use crate::lite::Lite;
use crate::message::parsed_properties::BrokerProperties;
use crate::meta::live_config::LiveConfig;
use crate::meta::routes::RouteUpdates;
use crate::meta::{Meta, WritePolicy};
use crate::names;
use crate::persist::config_file::ConfigFile;
use crate::persist::table_file::TableFile;
use crate::pipeline::writer::Writer;
use crate::services::firing_log::Firings;
use crate::services::housekeeping::persist_tables;
use crate::services::ledger::Ledger;
use crate::services::scheduler::Scheduler;
use crate::services::timer::Timers;
use crate::stats::BrokerStats;
use crate::time::cluster_clock::ClusterClock;
use crate::waiters::QueueWaiters;
use crate::waiters::throttle::Throttle;

/// Blocks while the store recovers. `table_writer` is woken when a table has changed.
pub(crate) fn open_core(
    mut config: BrokerConfig,
    fs: &Arc<dyn Fs>,
    clocks: &Clocks,
    table_writer: &Unparker,
    routes: RouteUpdates,
) -> Result<Arc<Driver>, BrokerError> {
    check_settings(&config)?;
    // A virtual clock shows what its owner has set, and a jump of it has to act at once.
    let is_compared = config.replication.controller_mode && clocks.messages.instant_at(Duration::ZERO).is_some();
    let cluster_clock = is_compared.then(|| Arc::new(ClusterClock::new(Arc::clone(&clocks.messages))));
    let messages = cluster_clock.clone().map_or_else(|| Arc::clone(&clocks.messages), |clock| clock as Arc<dyn Clock>);
    let clocks = &Clocks { messages, connections: Arc::clone(&clocks.connections) };
    let (clock, events, root) = (&clocks.messages, config.events.clone(), config.store.root.clone());
    foreign::check(&**fs, &config)?;
    let inheritance = Inheritance::apply(&mut config, fs)?;
    let file = |name| ConfigFile::new(fs, clock, &events, &root, name);
    let live_config = LiveConfig::load(config, TableFile::new(file("updatedSettings.json"), table_writer.clone()))?;
    let runs = live_config
        .get()
        .replication
        .controller_mode
        .then(|| RunFile::load(fs, &live_config.get().store))
        .transpose()?;
    let store = MessageStore::open(live_config.get().store.clone(), Arc::clone(fs), Arc::clone(clock))?;
    let lacks_tables =
        || store.max_physical_offset() > 0 && fs.exists(&root.join(tables::TOPICS)).is_ok_and(|exists| !exists);
    if let Some(runs) = &runs
        && (store.has_lost_flushed_records() || lacks_tables())
    {
        // The earlier runs no longer count, so that no election takes this replica for a complete one.
        let recorded = runs.start_anew();
        if let Err(error) = recorded {
            // The change has taken effect in memory, which is what the controller gets.
            tracing::warn!(cause = %error, "cannot record that this replica is incomplete");
        }
    }
    if store.has_lost_flushed_records() {
        let cause = format!(
            "it ends at position {}, before the last message that was flushed, so the messages after that are lost here; check the disk",
            store.max_physical_offset()
        );
        live_config.get().events.emit(BrokerEvent::Repaired { files: "commitlog", cause });
    }
    save_runs(runs.as_ref(), None);
    if !live_config.get().replication.is_enabled() {
        // Before the offsets of groups are compared with the queues. The first send repeats and reports a failure.
        let _ = store.reserve_lost_offsets();
        // Nobody has a copy, so no service needs to wait for one.
        store.damage().iter().try_for_each(|(damage, _)| store.give_up(damage))?;
    }
    // Nothing is deleted before it is known which messages wait.
    store.set_retention_guard(|_| Ok(true));
    if let Some(cause) = store.deleted_topics_fallback() {
        events.emit(BrokerEvent::PreviousVersionLoaded { file: "deletedTopics.json", cause: cause.to_owned() });
    }
    if let Some(cause) = store.cutoffs_fallback() {
        events.emit(BrokerEvent::PreviousVersionLoaded { file: "topicCutoffs.json", cause: cause.to_owned() });
    }
    for topic in store.rescued_topics() {
        let cause =
            format!("a manifest was missing or outdated; the files of topic {topic} are intact, and are listed again");
        events.emit(BrokerEvent::Repaired { files: "archive/", cause });
    }
    if !store.stray_files().is_empty() {
        events.emit(BrokerEvent::StrayFiles { files: store.stray_files().to_owned() });
    }
    let stats = BrokerStats::load(&live_config.get(), clock, file);
    inheritance
        .complete(&store, fs, clock.now_ms())
        .map_err(BrokerError::from)
        .and_then(|()| Meta::load(live_config, &store, clocks, file, table_writer, routes))
        .and_then(|meta| foreign::adopt_light_offsets(&meta, file).map(|()| meta))
        .and_then(|meta| assemble(fs, clocks, cluster_clock, Arc::clone(&store), Arc::new(meta), Arc::new(stats), runs))
        .inspect_err(|_| {
            // The first error is the one to report; what the store cannot write now it recovers from its log.
            let _ = store.close();
        })
}

fn assemble(
    fs: &Arc<dyn Fs>,
    clocks: &Clocks,
    cluster_clock: Option<Arc<ClusterClock>>,
    store: Arc<MessageStore>,
    meta: Arc<Meta>,
    stats: Arc<BrokerStats>,
    runs: Option<RunFile>,
) -> Result<Arc<Driver>, BrokerError> {
    let clock = Arc::clone(&clocks.messages);
    let (config, started_ms) = (meta.config(), clock.now_ms());
    let epochs = EpochFile::load(Arc::clone(fs), &config.store.root);
    let single_run = ConfigFile::new(fs, &clock, &config.events, &config.store.root, single_run::FILE);
    let epochs = if config.replication.controller_mode {
        let epochs = epochs?;
        single_run::end(&single_run, &epochs, store.max_physical_offset())?;
        Some(epochs)
    } else {
        // A file that cannot be read keeps the broker out of a cluster anyway.
        if let Some(epochs) = epochs.ok().filter(|_| meta.is_master()) {
            single_run::begin(&single_run, &epochs, store.max_physical_offset());
        }
        None
    };
    let waiters = Arc::new(QueueWaiters::new(config.max_held_pulls));
    let listener = Arc::clone(&waiters);
    store.set_arrival_listener(Arc::new(move |arrivals| listener.note_arrivals(arrivals)));
    let deduplication = Deduplication::open(fs, clock.clone(), cluster_clock.clone(), store.clone(), &meta)?;
    let lite = Lite::open(fs, clock.clone(), store.clone(), meta.clone(), waiters.clone())?;
    let writer = Writer::new(
        clocks.clone(),
        cluster_clock.clone(),
        store.clone(),
        meta.clone(),
        stats.clone(),
        waiters.clone(),
        (deduplication, lite),
    );
    let writer = Arc::new(writer);
    runs.iter().for_each(|runs| waiters.set_confirmed(runs.confirmed_before().min(store.max_physical_offset())));
    writer.record_times.observe();
    meta.deletions.subscribe(&writer);
    replay::recover(&writer).map_err(|refusal| BrokerError::Replication(refusal.remark))?;
    // A crash or an earlier release may have left their counts in the files.
    for topic in stats.saved_topics().iter().filter(|topic| writer.is_deleted(topic)) {
        meta.deletions.publish(Deleted::Topic(topic), Offsets::Copied);
    }
    // The change log may have brought the first parent. The service repeats and reports a failure.
    let _ = writer.lite.activate();
    let timers = config.timer_wheel_enable.then(|| Timers::load(Arc::clone(&writer), fs)).transpose()?;
    let timers = timers.map(|timers| Arc::new(Mutex::new(timers)));
    let clients = Arc::default();
    let filters = ConfigFile::new(fs, &clock, &config.events, &config.store.root, "currentFilters.json");
    let groups = Groups::new(&writer, &clients, filters);
    let loader = std::process::id().cast_signed() ^ (started_ms & 0x7FFF_FFFF) as i32;
    let scheduler = Scheduler::new(Firings::open(fs, Arc::clone(&writer))?);
    let ledger = Ledger::new(Arc::clone(&writer), timers.clone());
    let core = Core {
        epochs: epochs.map(Arc::new),
        runs: runs.map(Arc::new),
        clock,
        cluster_clock,
        master_expiry: Mutex::new(expiry::NOTHING),
        store,
        meta,
        clients,
        stats,
        writer,
        throttle: Arc::new(Throttle::new(Arc::clone(&clocks.connections), Arc::clone(&waiters))),
        waiters,
        stopping: AtomicBool::new(false),
        rounds: Arc::default(),
        timers,
        ledger,
        scheduler,
        groups,
        lanes: Default::default(),
        broker_properties: ArcSwap::from_pointee(BrokerProperties::new(
            &config.region_id,
            config.trace_on,
            &config.broker_cluster_name,
        )),
        unique_ids: UniqueIdGenerator::new(config.bind_address, std::process::id(), loader),
        started_ms,
        neighbors: Arc::default(),
        catalog_lock: Mutex::default(),
        recall_lock: Mutex::default(),
    };
    let driver = Driver::start(core, fs)?;
    let Core { store, meta, stats, writer, .. } = &*driver.core;
    meta.deletions.subscribe(&driver.core);
    left_over::report(store, &**fs, &config);
    unreachable::report(store, meta);
    for policy in [WritePolicy::OnChange, WritePolicy::Periodic] {
        persist_tables(meta, stats, policy);
    }
    if let Err(error) = store.writable() {
        // Started on a full disk: reported although nobody has sent anything.
        writer.store_refused(&error);
    }
    Ok(driver)
}

pub(crate) fn check_settings(config: &BrokerConfig) -> Result<(), BrokerError> {
    let named = [("brokerName", &config.broker_name), ("brokerClusterName", &config.broker_cluster_name)];
    for (key, value) in named {
        names::validate_own(value).map_err(|remark| BrokerError::BadName { key, value: value.clone(), remark })?;
    }
    let conflict = config.replication.conflict(config.broker_id, !config.namesrv_addrs.is_empty());
    conflict.map_or(Ok(()), |conflict| Err(BrokerError::Replication(conflict.to_owned())))
}
