//! Takes a backup over the network and restores it, as the commands `backup` and `restore` do.

use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;

use rocketmq_codec::i64_at;
use rocketmq_codec::request_code::{GET_BROKER_RUNTIME_INFO, READ_BACKUP};
use rocketmq_env::{Clocks, SystemClock};
use serde_json::{Value, json};

use crate::client::{Attempt, BROKER_PORT, Connection, Fields};
use crate::disk::{Disk, STORE};
use crate::kernel::network::address;
use crate::kernel::{self, Host};

/// Returns a new disk whose store is made from a backup of this master.
pub(crate) fn restored_copy(master: Host) -> Attempt<Disk> {
    let (disk, mut connection) = (Disk::new(), Connection::open(address(master, BROKER_PORT)));
    let fs = disk.files.process();
    let (state, summary) = read_state(&mut connection)?;
    let mut read = |part: &str, body: Value| read_part(&mut connection, part, &body);
    let [start, end] = ["logStart", "logEnd"].map(|name| summary[name].as_i64().unwrap());
    assert!(summary["store"].as_str().is_some_and(|id| !id.is_empty()), "a backup knows its store");
    let mut messages = Vec::new();
    let mut at = start;
    while at < end {
        let page = read("log", json!({ "term": summary["term"], "from": at, "to": end }))?;
        let next = i64_at(&page, 8).filter(|next| *next > at).ok_or("the log waits for a repair")?;
        messages.extend_from_slice(&page[32..]);
        // A page has only the head of a blank.
        messages.resize((next - start) as usize, 0);
        at = next;
    }
    rocketmq_broker::check_state(&state).unwrap();
    assert_eq!(rocketmq_store::check_copy(start, &messages).unwrap().bytes, messages.len(), "the verified log");
    let listed: Value = serde_json::from_slice(&read("archive", json!({ "list": [0, start] }))?).unwrap();
    let objects = listed["objects"].as_array().unwrap();
    for name in objects {
        let description = read("archive", json!({ "describe": name }))?;
        let content = read("archive", json!({ "read": [name, 0] }))?;
        if content.is_empty() {
            return Err("an object is gone".into());
        }
        messages.extend([description, content].join(&b'\n'));
    }
    complete(&mut connection, &summary)?;
    assert_eq!(last_backup(&mut connection)?, summary["timeMs"].to_string(), "the time of the last backup");
    trace!("restores the log from {start} to {end}, and {} objects", objects.len());
    kernel::run(master, "restore", move || {
        let clocks = Clocks::same(Arc::new(SystemClock::new()));
        // An odd size makes reads end within records, blanks and descriptions, as a download does.
        let mut messages = BufReader::with_capacity(4_099, &*messages);
        rocketmq_broker::restore(Path::new(STORE), &state, &mut messages, &fs, &clocks).unwrap();
    });
    Ok(disk)
}

/// The state of a master, and its first line.
pub(crate) fn read_state(master: &mut Connection) -> Attempt<(Vec<u8>, Value)> {
    let state = read_part(master, "state", &Value::Null)?;
    let summary = serde_json::from_slice(state.split(|byte| *byte == b'\n').next().unwrap()).unwrap();
    Ok((state, summary))
}

fn read_part(master: &mut Connection, part: &str, body: &Value) -> Attempt<Vec<u8>> {
    let fields: &Fields<'_> = &[("part", &part), ("snapshot", &1), ("from", &0)];
    Ok(master.call(READ_BACKUP, fields, body.to_string().as_bytes(), &[])?.0.body.to_vec())
}

/// Reports that the backup of the state with this summary is complete.
pub(crate) fn complete(master: &mut Connection, summary: &Value) -> Attempt {
    let fields: &Fields<'_> = &[("part", &"complete"), ("store", &summary["store"].as_str().unwrap())];
    master.call(READ_BACKUP, fields, summary["timeMs"].to_string().as_bytes(), &[]).map(drop)
}

/// The time of the last backup, as the broker shows it.
pub(crate) fn last_backup(broker: &mut Connection) -> Attempt<String> {
    let facts = broker.call(GET_BROKER_RUNTIME_INFO, &[], &[], &[])?;
    let facts: Value = serde_json::from_slice(&facts.0.body).unwrap();
    Ok(facts["table"]["lastBackupTimestamp"].as_str().unwrap().to_owned())
}
