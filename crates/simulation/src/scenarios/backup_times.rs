//! Once a master has confirmed the time of a backup, the next master has it.

use rocketmq_codec::request_code::PREPARE_HAND_OVER;

use super::steps::{client_at, on_master, start_with};
use crate::backup::{complete, last_backup, read_state};
use crate::layout::Layout;
use crate::plan::Plan;
use crate::planned::await_well;

/// The master dies right after each confirmation. In every second round it has passed on its progress before.
pub(super) fn run() {
    let mut cluster = start_with(Plan::fixed(Layout::PLAIN), "");
    for is_handing_over in [false, true, false, true] {
        let master = await_well(&mut cluster);
        let mut client = client_at(&cluster, master);
        let (_, summary) = read_state(client.connection().unwrap()).unwrap();
        if is_handing_over {
            client.call(PREPARE_HAND_OVER, &[], &[]).unwrap();
        }
        complete(client.connection().unwrap(), &summary).unwrap();
        trace!("FAULT a kill: node {master}");
        cluster.node(master).kill();
        await_well(&mut cluster);
        let shown = on_master(&cluster, |client| last_backup(client.connection()?));
        assert_eq!(shown, summary["timeMs"].to_string(), "the time of the last backup");
    }
}
