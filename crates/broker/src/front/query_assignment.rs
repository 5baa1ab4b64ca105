//! Broker-side queue assignment for consumers (`clientRebalance=false`): 400
//! (`broker/processor/QueryAssignmentProcessor.java`).

use std::sync::Arc;

use rocketmq_broker_core::ops::clients::assignment::AssignmentQuery;
use rocketmq_codec::body::QueryAssignmentResponseBody;
use rocketmq_codec::{FrameWriter, Head, json, response_code};
use rocketmq_remoting::reply::{Handled, json_body};
use rocketmq_remoting::task::spawn;

use super::context::Call;
use crate::cluster::topic_routes::first_route;

/// Assigns the topic's queues across all brokers, so it fetches the route from the name servers before responding.
pub(super) fn query_assignment(Call { front, core, connection, request, .. }: Call<'_>) -> Handled {
    let query = AssignmentQuery::new(core, json_body(request)?)?;
    let (client, config, connection) =
        (front.name_server_client.upgrade(), Arc::clone(&core.config()), Arc::clone(connection));
    let (serialize_type, opaque, is_oneway) = (request.serialize_type, request.opaque, request.is_oneway());
    // Requests are served on an event loop, so a runtime is available.
    spawn(async move {
        let route = match client {
            Some(client) => first_route(&client, &config.namesrv_addrs, query.topic()).await,
            None => None,
        };
        let body =
            QueryAssignmentResponseBody { message_queue_assignments: route.and_then(|route| query.assign(&route)) };
        let mut out = Vec::new();
        let head = Head::response(response_code::SUCCESS, opaque);
        let mut frame = FrameWriter::begin(&mut out, serialize_type, head);
        frame.begin_body().extend_from_slice(&json::to_vec(&body));
        // The queues usually fit in a frame, but long names can exceed it.
        if frame.finish().is_ok() && !is_oneway {
            connection.send(&out);
        }
    });
    Ok(())
}
