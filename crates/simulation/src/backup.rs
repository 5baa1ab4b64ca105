//! Takes a backup over the network and restores it, as the commands `backup` and `restore` do.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_broker::BackupFiles;
use rocketmq_codec::i64_at;
use rocketmq_codec::request_code::{GET_BROKER_RUNTIME_INFO, READ_BACKUP};
use rocketmq_env::{Clocks, OpenMode, SystemClock};
use serde_json::{Value, json};

use crate::client::{Attempt, BROKER_PORT, Connection, Fields};
use crate::disk::{Disk, STORE};
use crate::kernel::network::address;
use crate::kernel::{self, Host};

/// Returns a new disk whose store is made from a backup of this master.
pub(crate) fn restored_copy(master: Host) -> Attempt<Disk> {
    let (disk, mut connection) = (Disk::new(), Connection::open(address(master, BROKER_PORT)));
    let fs = disk.files.process();
    let mut read = |part: &str, body: Value| {
        let fields: &Fields<'_> = &[("part", &part), ("snapshot", &1), ("from", &0)];
        connection.call(READ_BACKUP, fields, body.to_string().as_bytes(), &[]).map(|response| response.0.body.to_vec())
    };
    let mut count = 0;
    let mut write = |bytes: &[u8]| {
        count += 1;
        let path = PathBuf::from(format!("/backup/{count}"));
        fs.create_dir_all(Path::new("/backup")).unwrap();
        fs.open(&path, OpenMode::CreateTruncate).unwrap().write_all_at(bytes, 0).unwrap();
        path
    };
    let state = read("state", Value::Null)?;
    let summary: Value = serde_json::from_slice(state.split(|byte| *byte == b'\n').next().unwrap()).unwrap();
    let [start, end] = ["logStart", "logEnd"].map(|name| summary[name].as_i64().unwrap());
    let (mut files, mut at) = (BackupFiles { state: write(&state), log: Vec::new(), archive: Vec::new() }, start);
    while at < end {
        let page = read("log", json!({ "term": summary["term"], "from": at, "to": end }))?;
        let next = i64_at(&page, 8).filter(|next| *next > at).ok_or("the log waits for a repair")?;
        files.log.push((write(&page[32..]), std::mem::replace(&mut at, next), next));
    }
    let listed: Value = serde_json::from_slice(&read("archive", json!({ "list": [0, start] }))?).unwrap();
    for name in listed["objects"].as_array().unwrap() {
        let description = read("archive", json!({ "describe": name }))?;
        let content = read("archive", json!({ "read": [name, 0] }))?;
        if content.is_empty() {
            return Err("an object is gone".into());
        }
        files.archive.push(write(&[description, content].join(&b'\n')));
    }
    read("complete", summary["timeMs"].clone())?;
    let facts = connection.call(GET_BROKER_RUNTIME_INFO, &[], &[], &[])?;
    let facts: Value = serde_json::from_slice(&facts.0.body).unwrap();
    assert_eq!(facts["table"]["lastBackupTimestamp"], summary["timeMs"].to_string(), "the time of the last backup");
    trace!("restores the log from {start} to {end}, and {} objects", files.archive.len());
    kernel::run(master, "restore", move || {
        let clocks = Clocks::same(Arc::new(SystemClock::new()));
        rocketmq_broker::restore(Path::new(STORE), &files, &fs, &clocks, |_| ()).unwrap();
    });
    Ok(disk)
}
