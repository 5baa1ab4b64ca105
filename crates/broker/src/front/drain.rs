//! DRAIN_NODE, which Apache's broker does not have, and the clients that a drain waits for.

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::admin::drain;
use rocketmq_codec::{Command, language_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, succeed_with_json};

use super::context::{Call, Session};

pub(super) fn drain_node(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &drain::set(core, request.ext.get("cancel") != Some("true")))
}

/// Call it for the requests that clients send by their routes. Our client follows an election at once, and a client behind another node
/// is that node's to wait for.
#[inline]
pub(super) fn note_client(
    core: &Core,
    connection: &Connection,
    session: &mut Session,
    request: &Command<'_>,
    is_local: bool,
) {
    if request.language == language_code::NODE_JS {
        if !connection.is_forwarded() {
            connection.note_leaves_on_request();
        }
        return;
    }
    if session.poller.is_none() && !connection.is_forwarded() {
        session.poller = Some(drain::count_poller(core));
    }
    if !is_local {
        drain::note_forwarded(core);
    }
}
