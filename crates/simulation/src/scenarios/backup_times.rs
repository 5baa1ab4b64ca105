//! The time of a backup that a master has accepted survives a planned stop.

use rocketmq_codec::request_code::PREPARE_HAND_OVER;

use super::steps::{client_at, on_master, start_with};
use crate::backup::{complete, last_backup, read_state};
use crate::layout::Layout;
use crate::plan::Plan;
use crate::planned::await_well;

/// The master dies once it has passed on its progress, as if the hand-over had gone on.
pub(super) fn run() {
    let mut cluster = start_with(Plan::fixed(Layout::PLAIN), "");
    for is_reported_in_time in [true, false, false] {
        let master = await_well(&mut cluster);
        let mut client = client_at(&cluster, master);
        let (_, summary) = read_state(client.connection().unwrap()).unwrap();
        if is_reported_in_time {
            complete(client.connection().unwrap(), &summary).unwrap();
        }
        client.call(PREPARE_HAND_OVER, &[], &[]).unwrap();
        let is_accepted = is_reported_in_time || complete(client.connection().unwrap(), &summary).is_ok();
        trace!("FAULT a kill: node {master}");
        cluster.node(master).kill();
        await_well(&mut cluster);
        if !is_accepted {
            on_master(&cluster, |client| complete(client.connection()?, &summary));
        }
        let shown = on_master(&cluster, |client| last_backup(client.connection()?));
        assert_eq!(shown, summary["timeMs"].to_string(), "the time of the last backup");
    }
}
