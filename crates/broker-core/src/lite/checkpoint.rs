//! The state of the lite topics as lines of JSON: in `config/liteTopics.jsonl`, and on its way to a slave.
//!
//! It is written in steps while the state changes. So it has everything before the position in its first line, and some of what precedes
//! the one in its last. The records in between make it exact.

use std::io::{self, BufRead, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use rocketmq_store::MessageStore;
use rocketmq_store::config_file::damaged;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use twox_hash::XxHash32;

use super::entry::Entry;
use super::state::{Parent, State, offset_entries};
use super::topic::Span;
use crate::error::BrokerError;
use crate::persist::checkpoint::{CheckpointFile, Reach};

/// Lite topics that are read under the lock at a time.
const STEP: usize = 1_024;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Line {
    Start {
        position: i64,
        #[serde(rename = "isForeign")]
        needs_snapshot: bool,
    },
    Topics {
        parent: SmolStr,
        spans: Vec<(SmolStr, Span)>,
    },
    Entry(Entry),
    /// The checksum covers the other lines. Format version 4 has none.
    End {
        position: i64,
        confirmed: i64,
        checksum: Option<u32>,
    },
}

/// Also returns the state, if the file or its copy fits the log.
pub(super) fn open(fs: &Arc<dyn Fs>, store: &MessageStore) -> Result<(CheckpointFile, Option<State>), BrokerError> {
    CheckpointFile::open(fs, store, super::FILE, |text, is_copy| {
        let (mut state, reach) = read(text)?;
        if reach.to > store.max_physical_offset() {
            return Err(damaged("the commit log has lost its end"));
        }
        // A release that keeps no copy may have used the directory since.
        if is_copy && reach.from < store.min_physical_offset() {
            return Err(damaged("the .bak is older than the commit log"));
        }
        state.apply_log(store, reach.to).map_err(io::Error::other)?;
        Ok((state, reach))
    })
}

pub(super) fn write(
    state: &Mutex<State>,
    store: &MessageStore,
    confirmed: i64,
    out: &mut dyn Write,
) -> io::Result<Reach> {
    let mut checksum = 0;
    let mut put = |line: Line| put_line(out, &line).map(|bytes| checksum = XxHash32::oneshot(checksum, &bytes));
    let position = |state: &State| state.applied.unwrap_or_else(|| store.max_physical_offset());
    let (from, needs_snapshot, parents) = {
        let state = state.lock();
        (position(&state), state.needs_snapshot, state.parents.keys().cloned().collect::<Vec<_>>())
    };
    put(Line::Start { position: from, needs_snapshot })?;
    for name in &parents {
        let lines = subscriptions(name, state.lock().parent(name).0);
        lines.into_iter().try_for_each(&mut put)?;
        let mut end = usize::MAX;
        while end > 0 {
            let lines = topics(name, state.lock().parent(name).0, &mut end);
            lines.into_iter().try_for_each(&mut put)?;
        }
    }
    let to = position(&state.lock());
    put_line(out, &Line::End { position: to, confirmed, checksum: Some(checksum) })?;
    Ok(Reach { from, to, confirmed })
}

fn put_line(out: &mut dyn Write, line: &Line) -> io::Result<Vec<u8>> {
    let bytes = serde_json::to_vec(line)?;
    out.write_all(&bytes)?;
    out.write_all(b"\n").map(|()| bytes)
}

fn subscriptions(name: &SmolStr, parent: &Parent) -> Vec<Line> {
    let members = parent.groups.iter().flat_map(|(group, of)| of.members.iter().map(move |member| (group, member)));
    let entries = members.filter(|(_, (_, member))| !member.names.is_empty()).map(|(group, (client, member))| {
        let (parent, names) = (name.clone(), member.names.iter().cloned().collect());
        Entry::Subscribed { parent, group: group.clone(), client: client.clone(), names }
    });
    entries.map(Line::Entry).collect()
}

/// The last lite topics before the index `end`, which it moves, with their offsets and batches.
fn topics(name: &SmolStr, parent: &Parent, end: &mut usize) -> Vec<Line> {
    let before = parent.topics.len().min(*end);
    *end = before.saturating_sub(STEP);
    let topics = || parent.topics[*end..before].iter();
    let spans = topics().map(|(name, topic)| (name.as_ref().into(), topic.span)).collect();
    let offsets = parent.groups.iter().flat_map(|(group, of)| {
        let followed = topics().filter(|(_, topic)| topic.offset(of.number).is_some());
        offset_entries((name, group), &parent.topics, of, followed.map(|(name, _)| name.as_ref().into()), i64::MAX)
    });
    [Line::Topics { parent: name.clone(), spans }].into_iter().chain(offsets.map(Line::Entry)).collect()
}

pub(super) fn read(text: impl BufRead) -> io::Result<(State, Reach)> {
    let (mut state, mut actual) = (State::default(), 0);
    for line in text.split(b'\n') {
        let line = line?;
        match (serde_json::from_slice(&line)?, state.applied) {
            (Line::Start { position, needs_snapshot }, _) => {
                (state.applied, state.needs_snapshot) = (Some(position), needs_snapshot)
            }
            (_, None) => break,
            (Line::Topics { parent, spans }, _) => {
                let (parent, _) = state.parent(&parent);
                spans.into_iter().for_each(|(name, span)| parent.insert(&name, span));
            }
            (Line::Entry(entry), _) => state.apply(&entry),
            (Line::End { checksum: Some(checksum), .. }, _) if checksum != actual => {
                return Err(damaged("it fails its checksum"));
            }
            (Line::End { position: to, confirmed, .. }, Some(from)) => {
                return Ok((state, Reach { from, to, confirmed }));
            }
        }
        actual = XxHash32::oneshot(actual, &line);
    }
    Err(damaged("it is incomplete"))
}
