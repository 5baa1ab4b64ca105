//! Queue locks of orderly consumers (`AdminBrokerProcessor#lockBatchMQ`, `#unlockBatchMQ`), and claims of unordered
//! ones.

use std::sync::Arc;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::{LockBatchRequestBody, MessageQueue};

use crate::clients::channel::ClientChannel;
use crate::clients::renewer::Renewer;
use crate::context::Core;
use crate::limits;
use crate::meta::locks::Holder;

/// Gets the queues that a client holds, or why it got none.
pub type OnLocked = Box<dyn FnOnce(Result<Vec<MessageQueue>, Refusal>) + Send>;

/// Takes or renews locks. A new holder is confirmed like any change. A renewal is not, so that members keep their queues while
/// replicas are missing. With `ends_on_close` the locks are freed a few seconds after the connection has closed.
pub fn lock(
    core: &Core,
    channel: &dyn ClientChannel,
    request: LockBatchRequestBody,
    ends_on_close: bool,
    then: OnLocked,
) -> Result<(), Refusal> {
    refuse_on_former_master(core)?;
    check_id(core, channel, &request)?;
    let LockBatchRequestBody { consumer_group: group, client_id, mut mq_set, .. } = request;
    core.clients.consumers.note_orderly(&group, channel);
    if let Some(Err(refusal)) = core.meta.is_master().then(|| core.writer.check_confirmable()) {
        mq_set.retain(|queue| core.meta.locks.holder(&group, queue).as_ref() == Some(&client_id));
        if mq_set.is_empty() {
            return Err(refusal);
        }
    }
    // In a deployment that makes a group orderly. Apache's clients ask too seldom to outwait a frozen holder.
    if ends_on_close {
        let now = core.connection_clock().running_time();
        mq_set.retain(|queue| core.groups.claims.yields_to(&group, queue, &client_id, now));
    }
    let renewer = Renewer::new(channel, &**core.connection_clock());
    let holder = Holder { client_id: client_id.clone(), renewer: Some(renewer), ends_on_close };
    let (held, has_new) = core.meta.locks.try_lock_batch(&group, mq_set, &holder);
    let meta = Arc::clone(&core.meta);
    let settle = Box::new(move |outcome: Result<(), Refusal>| {
        let held = meta.locks.settle(&group, held, &client_id, outcome.is_ok());
        then(if held.is_empty() { outcome.map(|()| held) } else { Ok(held) });
    });
    let settle = if has_new { core.writer.confirming(settle) } else { settle };
    // Granted even if the file cannot be written, which is an event: consumers must keep going on a full disk.
    core.meta.locks.when_written(Box::new(|_| settle(Ok(()))));
    Ok(())
}

/// Takes or renews the claims of an unordered member, and returns the queues that no other member is busy with.
/// A replica that may become the master keeps them as copies and grants none, because it cannot tell who has a queue.
pub fn claim(
    core: &Core,
    channel: &dyn ClientChannel,
    request: LockBatchRequestBody,
) -> Result<Vec<MessageQueue>, Refusal> {
    check_id(core, channel, &request)?;
    let LockBatchRequestBody { consumer_group: group, client_id, mut mq_set, .. } = request;
    let renewer = Renewer::new(channel, &**core.connection_clock());
    if is_standing_by(core) {
        for queue in mq_set.iter().filter(|queue| core.groups.can_read(&group, &queue.topic, queue.queue_id)) {
            core.groups.claims.keep_copy(&group, queue, (&client_id, &renewer));
        }
        return Ok(Vec::new());
    }
    let now = core.connection_clock().running_time();
    mq_set.retain(|queue| {
        if !core.groups.can_have_owner(&group, &queue.topic, queue.queue_id) {
            return true;
        }
        !core.meta.locks.is_held_by_another(&group, queue, &client_id)
            && core.groups.claims.claim(&group, queue, (&client_id, &renewer), now)
    });
    Ok(mq_set)
}

/// Releases the locks and claims that the client holds; those of others stay.
pub fn unlock(core: &Core, channel: &dyn ClientChannel, request: &LockBatchRequestBody) -> Result<(), Refusal> {
    check_id(core, channel, request)?;
    core.groups.claims.release(&request.consumer_group, &request.mq_set, &request.client_id);
    refuse_on_former_master(core)?;
    core.meta.locks.unlock_batch(&request.consumer_group, &request.mq_set, &request.client_id);
    Ok(())
}

fn check_id(core: &Core, channel: &dyn ClientChannel, request: &LockBatchRequestBody) -> Result<(), Refusal> {
    limits::check(request.client_id.len(), limits::MAX_CLIENT_ID_BYTES, "bytes of a client id")?;
    core.clients.consumers.check_id(&request.consumer_group, &request.client_id, channel)
}

/// A client with an old route must not get a queue that the new master gives to another.
fn refuse_on_former_master(core: &Core) -> Result<(), Refusal> {
    if is_standing_by(core) { Err(core.writer.replicas.not_master()) } else { Ok(()) }
}

fn is_standing_by(core: &Core) -> bool {
    core.writer.has_controller() && !core.meta.is_master()
}
