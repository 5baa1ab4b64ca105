//! The parts of access control that need the broker's data, for every front end.

use std::net::IpAddr;

use rocketmq_auth::{Actions, Denied, Resource, User};
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{batch, lite};
use rocketmq_codec::{Cause, Refusal};

use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::store_error;
use crate::group::retries;
pub use crate::group::retries::Visit;
use crate::lanes::blocking::check_may_read_queue;
use crate::message::destination::destination;
use crate::message::sender_properties::claimed_origins;
use crate::names;
use crate::pipeline::delivery::read_record;

/// The messages of all topics wait in these, or are ended there.
const INTERNAL_TOPICS: [&str; 6] = [
    names::LITE_TOPIC_LOG,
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

/// Visits the resources whose permissions cover a topic. POP retries have those of their group and of the topic that it popped,
/// and a lite topic those of its parent.
pub fn visit_topic(core: &Core, topic: &str, visit: Visit<'_>) -> Result<(), Refusal> {
    retries::visit_topic(&core.meta, lite::split_queue_name(topic).map_or(topic, |(parent, _)| parent), visit)
}

/// Visits the topics that the messages of a send to a retry or dead letter topic name as their origin.
pub fn visit_origins(
    core: &Core,
    topic: &str,
    properties: &str,
    batch_body: Option<&[u8]>,
    visit: Visit<'_>,
) -> Result<(), Refusal> {
    let mut visit_all = |text: &str| {
        claimed_origins(text).try_for_each(|(property, origin)| {
            let meant =
                retries::origin_in_namespace(&core.meta, topic, origin).filter(|_| property == name::RETRY_TOPIC);
            visit(Resource::topic(meant.as_deref().unwrap_or(origin)))
        })
    };
    visit_all(properties)?;
    // A malformed batch is refused as a whole later.
    batch::iter(batch_body.unwrap_or_default()).flatten().try_for_each(|each| visit_all(&each.properties))
}

/// Refuses records of a retry topic unless the client has the permissions of the group and the original topic of each.
pub(super) fn authorize_retries(
    core: &Core,
    channel: &dyn ClientChannel,
    topic: &str,
    records: &[u8],
    actions: Actions,
) -> Result<(), Refusal> {
    retries::visit_records(&core.meta, topic, records, &mut |resource| channel.authorize(resource, actions))
}

/// Visits the resources whose permissions cover the record at a commit log offset. A waiting message belongs to its destination, but not
/// for Sub, which must not reach it before it is due or committed.
pub fn visit_record(core: &Core, offset: i64, actions: Actions, visit: Visit<'_>) -> Result<(), Refusal> {
    let not_found = || {
        Refusal::system_error(format_args!("can not find message by the offset, {offset}")).because(Cause::NoMessage)
    };
    let mut buffer = Vec::new();
    let record = read_record(&core.store, offset, &mut buffer)?.ok_or_else(not_found)?;
    check_may_read_queue(&core.store, &record.topic, record.queue_id, record.queue_offset)?;
    // Message bodies can imitate a record, even one that spans other users' messages. Only a real one is in its queue.
    let entries = core.store.entries(&record.topic, record.queue_id, record.queue_offset, 1).map_err(store_error)?;
    if entries.first().is_none_or(|entry| entry.physical_offset != offset) {
        return Err(not_found());
    }
    let is_waiting = INTERNAL_TOPICS.contains(&&*record.topic) && actions != Actions::SUB;
    let topic = destination(&record.properties).filter(|_| is_waiting).map_or(&*record.topic, |(topic, _)| topic);
    retries::visit_message(&core.meta, topic, record.properties.as_bytes(), visit)
}

/// After users or policies changed: refuses the held pulls that lost their right, and removes such members from their groups,
/// so that the others take over their queues.
pub fn enforce_revocations(core: &Core) {
    enforce_on(core);
    // The replica groups of a node share its users.
    core.neighbors().iter().for_each(|neighbor| enforce_on(neighbor));
}

fn enforce_on(core: &Core) {
    core.waiters.wake_if(|interest| interest.authorize().is_err());
    for (group, view) in core.clients.consumers.views() {
        for member in view.channels.iter().filter(|member| !member.connection.may_stay_in(&group)) {
            core.groups.leave(&group, &*member.connection);
        }
    }
}
