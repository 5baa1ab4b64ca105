//! When a broker may say that there is nothing: no offset, no message, or no such place in a queue. Clients act on that, by moving
//! back or by taking their work for done, so a broker that cannot know refuses, and they try again.

use std::sync::Arc;

use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;

fn unknown(core: &Core, topic: &str, cause: &str) -> Refusal {
    let remark = format!("broker {} cannot tell what topic {topic} has: {cause}", core.meta.config().broker_name);
    Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark)
}

/// Refuses a read until the controller has assigned a role. Until then the log and the tables may be of any age.
pub fn check_role(core: &Core) -> Result<(), Refusal> {
    if core.meta.broker_id().is_some() {
        return Ok(());
    }
    let remark = format!(
        "this replica of broker {} has no role yet; retry, and start a majority of the nodes if it lasts",
        core.meta.config().broker_name
    );
    Err(Refusal::not_master(remark))
}

/// Whether this broker is a master whose consumers may not see all that was acknowledged: it may have been replaced, or its slaves have
/// not confirmed the log that it began with.
pub(super) fn is_in_doubt(core: &Core) -> bool {
    doubt(core).is_some()
}

fn doubt(core: &Core) -> Option<String> {
    if !core.writer.has_controller() || !core.meta.is_master() {
        return None;
    }
    if let Err(refusal) = core.writer.check_confirmable() {
        return Some(refusal.remark);
    }
    let inherited = core.epochs.as_ref()?.up_to(core.store.max_physical_offset()).last()?.start;
    (core.waiters.confirmed() < inherited).then(|| "its slaves have not confirmed its log yet; retry".to_owned())
}

/// Refuses to report that a topic has no more messages while this master may not see all that was acknowledged.
pub fn check_empty(core: &Core, topic: &str) -> Result<(), Refusal> {
    doubt(core).map_or(Ok(()), |cause| Err(unknown(core, topic, &cause)))
}

/// The refusal of a read that needs a message which consumers cannot see yet.
pub(super) fn unconfirmed(core: &Core, topic: &str) -> Refusal {
    unknown(core, topic, "its slaves have not confirmed the message; retry, and check its slaves if it lasts")
}

/// Calls `then` once the replicas have confirmed a new record, which shows that this broker was still the master after the call.
pub(super) fn when_still_master(
    core: &Arc<Core>,
    topic: &str,
    then: impl FnOnce(Result<(), Refusal>) + Send + 'static,
) {
    let refusal = unknown(core, topic, "its slaves do not confirm that it is still the master; fetch the route again");
    let written = Box::new(move |outcome: Result<(), Refusal>| then(outcome.map_err(|_cause| refusal)));
    core.writer.when_confirmed(core.writer.confirmation(), written);
}
