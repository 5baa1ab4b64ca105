//! Makes the store of a single broker from a [backup](super::source), in the steps in which a new slave copies its
//! master.

use std::collections::BTreeMap;
use std::io::{BufRead, Read};
use std::path::Path;
use std::sync::Arc;

use rocketmq_env::{Clocks, Fs};

use super::source::{State, Summary};
use crate::config::BrokerConfig;
use crate::error::Attempt;
use crate::meta::progress::Progress;
use crate::role::Runtime;
use crate::role::archive::NOT_STARTED;
use crate::role::gate::{Gate, Verdict};
use crate::role::slave::Copied;
use crate::role::snapshot::Tables;

const MALFORMED: &str = "the backup is malformed";

/// A [state](super::source::state), taken apart.
pub(super) struct Parsed<'a> {
    summary: Summary,
    pub(super) state: State,
    config: BrokerConfig,
    /// The bytes of the snapshots that `state` lists.
    pub(super) snapshots: &'a [u8],
}

pub(super) fn parse<'a>(root: &Path, bytes: &'a [u8]) -> Attempt<Parsed<'a>> {
    let (summary, rest) = first_line(bytes)?;
    let (state, snapshots) = first_line(rest)?;
    let summary: Summary = serde_json::from_slice(summary)?;
    let state: State = serde_json::from_slice(state)?;
    if state.snapshots.iter().map(|(_, len)| len).sum::<usize>() != snapshots.len() {
        return Err(MALFORMED.into());
    }
    let config = BrokerConfig::new(root).with_settings(&summary.settings)?;
    Ok(Parsed { summary, state, config, snapshots })
}

/// Reads the tables, progress and settings of a [state](super::source::state), as a restore does.
pub fn check_state(state: &[u8]) -> Attempt {
    parse(Path::new(""), state).map(drop)
}

/// The defaults of the directory that is restored from a [state](super::source::state). They leave out the settings of
/// the cluster, which its record brings, and which could otherwise never be withdrawn.
pub fn restored_settings(state: &[u8]) -> Attempt<BTreeMap<String, String>> {
    let Parsed { summary: Summary { mut settings, .. }, state, .. } = parse(Path::new(""), state)?;
    for (key, update) in &state.updates {
        match update.replaced_by_cluster(key) {
            Some("") => settings.remove(key),
            Some(value) => settings.insert(key.clone(), value.to_owned()),
            None => continue,
        };
    }
    Ok(BrokerConfig::new("").with_settings(&settings)?.portable_settings())
}

/// Fills the empty directory `root`. Blocks.
///
/// `messages` has the whole log of the state, with the padding of its blanks. The objects of the archive follow, each
/// with its description in a line before it.
pub fn restore(root: &Path, state: &[u8], messages: &mut dyn BufRead, fs: &Arc<dyn Fs>, clocks: &Clocks) -> Attempt {
    let Parsed { summary, state, config, snapshots: mut rest } = parse(root, state)?;
    Runtime::offline(config, fs, clocks, |runtime| {
        let store = &runtime.core().store;
        // Its settings are in force already, as those of the backup. Nodes that join later get them from the record.
        runtime.core().meta.cluster.lock().record = state.cluster;
        runtime.core().meta.cluster.changed();
        runtime.core().meta.live_config.restore_updates(state.updates);
        // The tables are newer than the whole log. Without the log's id, no former replica takes this store for its master's.
        runtime.adopt_tables(Tables { position: Some(summary.log_end), log_id: None, ..state.tables })?;
        append_log(runtime, &summary, messages)?;
        adopt_archive(runtime, messages)?;
        if store.is_archive_incomplete() {
            store.set_archive_incomplete(false)?;
        }
        let mut gate = Gate::new(runtime, true, None);
        for (part, len) in &state.snapshots {
            let snapshot = rest.split_off(..*len).ok_or(MALFORMED)?;
            if let Verdict::Fetch(wanted) = gate.check()?
                && wanted.name() == part
            {
                gate.receive(wanted, snapshot)?;
                gate.check()?;
            }
        }
        runtime.adopt_progress(Progress { backup_ms: Some(summary.time_ms), ..state.progress })?;
        store.set_restored_ms(Some(NOT_STARTED));
        Ok(store.save_cutoffs()?)
    })
}

fn append_log(runtime: &Runtime, summary: &Summary, messages: &mut dyn BufRead) -> Attempt {
    let mut log = messages.take(u64::try_from(summary.log_end - summary.log_start)?);
    let mut position = summary.log_start;
    // A read may end within a record.
    let mut pending = Vec::new();
    while let bytes @ [_, ..] = log.fill_buf()? {
        pending.extend_from_slice(bytes);
        let read = bytes.len();
        log.consume(read);
        let appended = runtime.append_copy(position, &pending, &mut Copied::default())?;
        pending.drain(..appended);
        position += appended as i64;
    }
    if runtime.core().store.max_physical_offset() != summary.log_end {
        return Err(format!("{MALFORMED}: its log does not end at {}", summary.log_end).into());
    }
    Ok(())
}

fn adopt_archive(runtime: &Runtime, messages: &mut dyn BufRead) -> Attempt {
    let _deferred = runtime.defer_lite_indexing();
    loop {
        let mut description = Vec::new();
        if messages.read_until(b'\n', &mut description)? == 0 {
            return Ok(());
        }
        let mut object = runtime.core().store.receive_object(serde_json::from_slice(&description)?)?;
        let mut content = messages.take(object.size());
        while let bytes @ [_, ..] = content.fill_buf()? {
            object.append(bytes)?;
            let read = bytes.len();
            content.consume(read);
        }
        if object.next_position().is_some() {
            return Err(format!("{MALFORMED}: the archive of topic {} is cut short", object.topic()).into());
        }
        runtime.adopt_object(object)?;
    }
}

fn first_line(bytes: &[u8]) -> Result<(&[u8], &[u8]), &'static str> {
    let end = bytes.iter().position(|byte| *byte == b'\n').ok_or(MALFORMED)?;
    Ok((&bytes[..end], &bytes[end + 1..]))
}
