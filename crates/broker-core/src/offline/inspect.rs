//! `store verify` and `store rebuild` for a stopped broker: first the store's files, then those of every
//! [state](crate::role::states).

use std::sync::{Arc, mpsc};

use rocketmq_env::{Clock, Clocks, Fs, OverlayFs, Parker, SystemClock};
use rocketmq_log::with_causes;
use rocketmq_store::{EpochFile, Fault, StoreConfig, StoreError, VerifyReport};

use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::event::{BrokerEvent, EventSink};
use crate::index;
use crate::meta::routes::RouteUpdates;
use crate::role::open::open_core;
use crate::role::states::STATES;

/// As [`rocketmq_store::verify`]. It also reads every index, and starts a broker whose writes stay in memory.
pub fn verify(
    config: &StoreConfig,
    fs: &Arc<dyn Fs>,
    progress: impl FnMut(u64, u64),
) -> Result<VerifyReport, StoreError> {
    let mut report = rocketmq_store::verify(config, fs, progress)?;
    let mut faults = damaged_indexes(config, fs);
    // A store that no broker has used has no states.
    if report.archived_records > 0 || fs.exists(&config.root.join("config")).unwrap_or(true) {
        match try_start(config, fs) {
            Ok(warnings) => report.warnings = warnings,
            Err(error) => {
                let (file, offset) = match &error {
                    BrokerError::ConfigFile { path, .. } => (path.as_path(), 0),
                    BrokerError::Store(error) => error.place(&config.root),
                    _ => (config.root.as_path(), 0),
                };
                let what = format!("the next start refuses this: {}", with_causes(&error));
                let is_new = report.faults.iter().all(|fault| fault.file != file);
                faults.extend(is_new.then(|| Fault { file: file.to_owned(), offset, what }));
            }
        }
    }
    report.fault_count += faults.len() as u64;
    report.faults.append(&mut faults);
    Ok(report)
}

/// As [`rocketmq_store::rebuild`]. It also discards each damaged index, which the next start reads from log and archive again.
pub fn rebuild(
    config: &StoreConfig,
    fs: &Arc<dyn Fs>,
    clock: &Arc<dyn Clock>,
    progress: impl FnMut(u64, u64),
) -> Result<VerifyReport, StoreError> {
    let report = rocketmq_store::rebuild(config, fs, clock, progress)?;
    for Fault { file, .. } in damaged_indexes(config, fs) {
        let _lock = rocketmq_store::lock(&**fs, &config.root)?;
        index::discard(&**fs, &file).map_err(rocketmq_store::io_at("empty", &file))?;
    }
    Ok(report)
}

fn damaged_indexes(config: &StoreConfig, fs: &Arc<dyn Fs>) -> Vec<Fault> {
    let fault = |name| {
        let what = index::verify(fs, &config.root, name).err()?.to_string();
        Some(Fault { file: config.root.join(name), offset: 0, what })
    };
    STATES.iter().filter_map(|state| fault(state.index?)).collect()
}

/// Returns what the start reports about its files.
fn try_start(store: &StoreConfig, fs: &Arc<dyn Fs>) -> Result<Vec<String>, BrokerError> {
    let (fs, clock): (Arc<dyn Fs>, Arc<dyn Clock>) =
        (Arc::new(OverlayFs::new(Arc::clone(fs))), Arc::new(SystemClock::new()));
    let (mut config, (sender, events)) = (BrokerConfig::new(&store.root), mpsc::channel());
    // Neither can stop a start, and both would take much memory.
    (config.store, config.timer_wheel_file_enable) =
        (StoreConfig { message_index_enable: false, ..store.clone() }, false);
    config.events = EventSink::new(move |event| drop(sender.send(event)));
    let no_writer = Parker::new(&clock).unparker();
    let driver = open_core(config, &fs, &Clocks::same(clock), &no_writer, RouteUpdates::channel().0)?;
    driver.core.store.close()?;
    // Only a start under a controller needs it.
    EpochFile::load(fs, &store.root)?;
    let is_repair =
        |event: &_| matches!(event, BrokerEvent::Repaired { .. } | BrokerEvent::PreviousVersionLoaded { .. });
    Ok(events.try_iter().filter(is_repair).map(|event| event.to_string()).collect())
}
