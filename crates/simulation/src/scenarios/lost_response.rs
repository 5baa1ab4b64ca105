//! After a take-over, the controllers of the first site stop without a response, and cannot be asked for their brokers
//! again. The master of an additional node set needs no controller to acknowledge, so the second site has to know it by
//! then.

use super::start_first_set;
use crate::layout::Layout;
use crate::operations::access::Access;
use crate::operations::administrator::Administrator;
use crate::operations::{grow, sites};

/// A controller writes it between the request that stops it and the response.
const STOP_MARKER: &str = "controller/superseded";

pub(super) fn run() {
    let mut first = start_first_set(Layout { has_users: true, groups: 1, sets: 2, has_second_site: true });
    let access = Access::set_up(&first);
    let administrator = Administrator::new(&access);
    administrator.set_up(&first, first.first_set);
    grow(&mut first, &access, &administrator);

    sites::await_standbys(&first);
    sites::cut_off(&first);
    let standbys = sites::stop_standbys(&mut first);
    let second = sites::take_over(first.plan, standbys, &access);

    trace!("FAULT the controllers of the first site die before they respond");
    for node in &first.nodes {
        node.disk.behavior.lock().crash = Some((STOP_MARKER, 1));
    }
    sites::watch_return(&mut first, &second, true);
    let has_struck = first.nodes.iter().any(|node| node.disk.behavior.lock().crash.is_none());
    assert!(has_struck, "the fault was not staged: no controller has written {STOP_MARKER}");
}
