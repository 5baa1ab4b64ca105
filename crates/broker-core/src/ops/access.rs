//! The parts of access control that need the broker's data, for every front end.

use std::net::IpAddr;

use rocketmq_auth::{Actions, Denied, Resource, User};
use rocketmq_codec::Refusal;
use rocketmq_codec::header::UnregisterClientRequestHeader;

use super::heartbeat::unregister;
use crate::context::Core;
use crate::names;
use crate::pipeline::delivery::{read_record, store_error};
use crate::pipeline::routing::destination;

/// The messages of all topics wait in these, or are ended there.
const INTERNAL_TOPICS: [&str; 5] = [
    names::RMQ_SYS_SCHEDULE_TOPIC,
    names::TIMER_TOPIC,
    names::TRANS_HALF_TOPIC,
    names::TRANS_OP_TOPIC,
    names::TRANS_CHECK_MAX_TIME_TOPIC,
];

/// Whether reading or writing a resource would bypass the permissions of other topics.
pub fn is_internal(resource: Resource<'_>) -> bool {
    resource.name() == names::TRANS_CHECK_GROUP
        || INTERNAL_TOPICS.contains(&resource.name())
        || [names::REVIVE_GROUP, names::POP_OFFSETS_GROUP].contains(&resource.name())
        || names::is_revive_topic(resource.name())
}

/// As [`User::authorize`], but no policy grants more than Get on an internal resource.
pub fn authorize(user: &User, resource: Resource<'_>, actions: Actions, address: IpAddr) -> Result<(), Denied> {
    if !user.is_super() && is_internal(resource) && !actions.intersects(Actions::GET) {
        return Err(Denied::NeedsSuperUser { user: user.name().to_owned(), resource: resource.to_string(), actions });
    }
    user.authorize(resource, actions, address)
}

/// The topic whose permissions cover the record at a commit log offset. A waiting message belongs to its destination, but not
/// for Sub, which must not reach it before it is due or committed.
pub fn topic_of_record(core: &Core, offset: i64, actions: Actions) -> Result<String, Refusal> {
    let not_found = || Refusal::system_error(format_args!("can not find message by the offset, {offset}"));
    let mut buffer = Vec::new();
    let record = read_record(&core.store, offset, &mut buffer)?.ok_or_else(not_found)?;
    // Message bodies can imitate a record, even one that spans other users' messages. Only a real one is in its queue.
    let entries = core.store.entries(&record.topic, record.queue_id, record.queue_offset, 1).map_err(store_error)?;
    if entries.first().is_none_or(|entry| entry.physical_offset != offset) {
        return Err(not_found());
    }
    let is_waiting = INTERNAL_TOPICS.contains(&&*record.topic) && actions != Actions::SUB;
    Ok(destination(&record.properties).filter(|_| is_waiting).map_or(&*record.topic, |(topic, _)| topic).to_owned())
}

/// After users or policies changed: refuses the held pulls that lost their right, and removes such members from their groups,
/// so that the others take over their queues.
pub fn enforce_revocations(core: &Core) {
    core.waiters.wake_if(|interest| interest.authorize().is_err());
    for (group, view) in core.clients.consumers.views() {
        for member in view.channels.iter().filter(|member| !member.connection.may_stay_in(&group)) {
            let leaving = UnregisterClientRequestHeader {
                client_id: member.client_id.as_str().into(),
                producer_group: None,
                consumer_group: Some(group.as_str().into()),
            };
            unregister(core, &*member.connection, &leaving);
        }
    }
}
