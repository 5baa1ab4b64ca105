//! Retention deletes log files while a replica is away. That replica must neither lose what has to stay, nor lead
//! without it.

use std::time::Duration;

use rocketmq_codec::message::properties::name;
use rocketmq_codec::request_code::QUERY_MESSAGE;
use serde_json::json;

use super::steps::{
    DAY_MS, assert_stored, await_that, client_at, isolate, make_master, min_offset, on_master, others, reconnect_all,
    retention, send, send_message, set_topic, start_with,
};
use crate::client::{Fields, until};
use crate::cluster::Cluster;
use crate::disk::Disk;
use crate::kernel::{self, Host};
use crate::layout::Layout;
use crate::node::Node;
use crate::plan::Plan;
use crate::workloads::ledger::pull;
use crate::workloads::message::{Message, name_of};

const AUDIT: &str = "Audit";
const FILLER: &str = "Filler";
const PARENT: &str = "Parent";
/// The service of a replica that copies the archive.
const ARCHIVE_COPY: &str = "archive replication";

/// A replica whose log ends before the master's begins, and an empty one, both get the archive.
pub(super) fn archive_for_newcomers() {
    let mut cluster = start_with_short_log("");
    set_topic(&cluster, AUDIT, &retention(90 * DAY_MS));
    let first = until(|| cluster.master());
    let [passed, emptied] = others(&cluster, first);
    send(&cluster, AUDIT, "a");
    cluster.node(passed).shut_down();
    cluster.await_members(&[first, emptied]);
    for name in ["b", "c"] {
        fill_log_file(&cluster);
        send(&cluster, AUDIT, name);
    }
    fill_log_file(&cluster);
    pass_first_minute();
    let archive = cluster.node(first).disk.clone();
    await_that("each message is in an object of the archive", || {
        Ok(archive.list("archive").iter().filter(|path| path.extension() == Some("manifest".as_ref())).count() == 3)
    });

    cluster.node(passed).start();
    make_master(&mut cluster, passed);
    assert_stored(&cluster, AUDIT, &["a", "b", "c"]);
    cluster.node(emptied).shut_down();
    cluster.node(emptied).disk = Disk::new();
    cluster.node(emptied).start();
    make_master(&mut cluster, emptied);
    assert_stored(&cluster, AUDIT, &["a", "b", "c"]);
    let query: &Fields<'_> =
        &[("topic", &AUDIT), ("key", &"b"), ("maxNum", &32), ("beginTimestamp", &0), ("endTimestamp", &i64::MAX)];
    assert_eq!(on_master(&cluster, |client| client.call(QUERY_MESSAGE, query, &[])).records().len(), 1);

    trace!("FAULT a flipped bit in the archive: node {emptied}");
    let disk = cluster.node(emptied).disk.clone();
    let flip = disk.flip_text("archive", "KEYS\u{1}b");
    assert_stored(&cluster, AUDIT, &["a", "b", "c"]);
    await_that("the damaged file is repaired", || Ok(!disk.has(&flip)));
    assert_eq!(send(&cluster, AUDIT, "d").number("queueOffset"), 3);
}

pub(super) fn raised_without_slave() {
    raise_retention_without(|cluster, master| others(cluster, master)[0]);
}

pub(super) fn raised_without_master() {
    raise_retention_without(|_, master| master);
}

/// The node that is cut off does not know that a topic has got a retention, so it may delete no log file.
fn raise_retention_without(choose: fn(&Cluster, Host) -> Host) {
    // The silent link is still open when the first file is due.
    let mut cluster = start_with_short_log("haHousekeepingInterval=90000");
    set_topic(&cluster, AUDIT, "");
    send(&cluster, AUDIT, "a");
    fill_log_file(&cluster);
    let away = choose(&cluster, until(|| cluster.master()));
    let majority = others(&cluster, away);
    isolate(&cluster, away);
    // A master drops a silent slave only once that one lacks a message.
    send(&cluster, FILLER, "missed");
    cluster.await_members(&majority);
    set_topic(&cluster, AUDIT, &retention(DAY_MS));

    pass_first_minute();
    await_that("retention has run", || Ok(majority.iter().all(|host| has_deleted_log(cluster.node(*host)))));
    // Several runs of its own retention.
    kernel::sleep(Duration::from_secs(2));
    assert!(!has_deleted_log(cluster.node(away)), "node {away} has deleted a log file while it was cut off");
    reconnect_all();
    await_that("the node deletes again", || Ok(has_deleted_log(cluster.node(away))));
    make_master(&mut cluster, away);
    assert_stored(&cluster, AUDIT, &["a"]);
}

/// A replica that lacks the archive joins only if sends need it, and leads only once it has the archive.
pub(super) fn lacking_archive() {
    let mut cluster = start_with_short_log("");
    set_topic(&cluster, AUDIT, &retention(DAY_MS));
    send(&cluster, AUDIT, "a");
    archive_everywhere(&cluster);
    let master = cluster.settle();
    let [lacking, second] = others(&cluster, master);
    cluster.node(lacking).shut_down();
    cluster.await_members(&[master, second]);
    set_topic(&cluster, AUDIT, &retention(90 * DAY_MS));

    // As if it had applied the shorter retention. The fault holds the copy up, as a large archive would.
    trace!("FAULT an archive that is lost, and cannot be copied: node {lacking}");
    let disk = cluster.node(lacking).disk.clone();
    disk.remove_all("archive");
    disk.refuse_to_open(".manifest.tmp");
    cluster.node(lacking).start();
    cluster.node(lacking).log.await_line(&[ARCHIVE_COPY]);
    assert_eq!(until(|| cluster.members()).len(), 2, "the in-sync set while the archive is being copied");
    send(&cluster, AUDIT, "b");

    cluster.node(master).shut_down();
    assert_eq!(cluster.await_members(&[lacking, second]), second);
    send(&cluster, AUDIT, "c");
    // Now only the replica without an archive has every message.
    cluster.node(second).shut_down();
    cluster.node(lacking).log.clear();
    cluster.node(master).start();
    await_that("it is elected", || Ok(cluster.master()? == lacking));
    cluster.node(lacking).log.await_line(&[ARCHIVE_COPY]);
    assert!(!cluster.node(lacking).log.has(&["is the master in epoch"]), "it leads without the archive");
    disk.heal();
    assert_eq!(cluster.await_members(&[lacking, master]), lacking);
    assert_stored(&cluster, AUDIT, &["a", "b", "c"]);
}

pub(super) fn lite_object_copied_again() {
    return_with_expired_lite_messages(3, |_| ());
}

pub(super) fn lite_object_copied_before_restart() {
    return_with_expired_lite_messages(3, |node| {
        node.shut_down();
        node.start();
    });
}

pub(super) fn lite_object_hidden_in_part() {
    return_with_expired_lite_messages(2, |_| ());
}

/// A replica has let `expired` of three archived messages of a lite topic expire, under an outdated retention. It has
/// to serve all of them again.
fn return_with_expired_lite_messages(expired: usize, after_copy: fn(&mut Node)) {
    let mut cluster = start_with_short_log("");
    set_topic(&cluster, PARENT, &format!("{},+message.type=LITE", retention(DAY_MS)));
    let send_lite =
        |cluster: &Cluster, name| send_message(cluster, Message::new(PARENT, name, 0).with(name::LITE_TOPIC, 0));
    let read_lite = |cluster: &Cluster| on_master(cluster, |client| pull(client, PARENT, (0, true), 0, 0));
    for name in ["a", "b", "c"] {
        send_lite(&cluster, name);
    }
    let cutoff = read_lite(&cluster).records()[expired - 1].physical_offset + 1;
    archive_everywhere(&cluster);

    let [replica, _] = others(&cluster, until(|| cluster.master()));
    let node = cluster.node(replica);
    node.shut_down();
    node.disk.write("config/topicCutoffs.json", &json!({ "topicTable": { PARENT: cutoff } }).to_string());
    // Where no message is left, the replica has also saved its index without them.
    if expired == 3 {
        node.disk
            .write("lite/manifest.json", &json!({ "position": log_start(node), "note": 0, "runs": [] }).to_string());
    }
    node.start();
    await_that(
        "the replica has the messages again",
        || Ok(min_offset(&mut client_at(&cluster, replica), PARENT)? == 0),
    );
    after_copy(cluster.node(replica));
    cluster.await_members(&cluster.hosts());
    send_lite(&cluster, "d");
    make_master(&mut cluster, replica);
    assert_eq!(read_lite(&cluster).records().iter().map(name_of).collect::<Vec<_>>(), ["a", "b", "c", "d"]);
}

/// All but the last log file are deleted, from a minute after a node's start on.
fn start_with_short_log(settings: &str) -> Cluster {
    let plan = Plan { log_file_bytes: 8 << 10, ..Plan::fixed(Layout::PLAIN) };
    start_with(plan, &format!("commitLogMaxBytes=1\n{settings}"))
}

/// Sends until the master's log has moved on to another file.
pub(super) fn fill_log_file(cluster: &Cluster) {
    set_topic(cluster, FILLER, "");
    let file_bytes = cluster.plan.log_file_bytes;
    let next_file = || {
        // The id ends with the position of the record.
        let id = send(cluster, FILLER, &"x".repeat(2_000)).text("msgId").to_owned();
        u64::from_str_radix(&id[id.len() - 16..], 16).unwrap() / file_bytes
    };
    let first = next_file();
    while next_file() == first {}
}

/// A broker deletes nothing by itself in its first minute.
fn pass_first_minute() {
    trace!("FAULT a minute passes: all nodes");
    kernel::leap(Duration::from_secs(61));
}

fn archive_everywhere(cluster: &Cluster) {
    fill_log_file(cluster);
    pass_first_minute();
    await_that("retention has run", || Ok(cluster.nodes.iter().all(has_deleted_log)));
}

fn log_start(node: &Node) -> u64 {
    node.disk.list("commitlog").iter().filter_map(|path| path.file_name()?.to_str()?.parse().ok()).min().unwrap_or(0)
}

fn has_deleted_log(node: &Node) -> bool {
    log_start(node) > 0
}
