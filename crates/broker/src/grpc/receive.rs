//! ReceiveMessage: a pop from all queues of the broker that the request names, whichever queue it names.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_auth::Actions;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::meta::lite::LiteGroup;
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops::lite;
use rocketmq_broker_core::ops::pop::hold::{OnPopped, pop_or_hold};
use rocketmq_broker_core::ops::pop::{self, MAX_MESSAGES, PopRequest, PopStart};
use rocketmq_broker_core::ops::verdict::check_empty;
use rocketmq_broker_core::subscription::Subscription;
use rocketmq_codec::Refusal;
use rocketmq_codec::body::SubscriptionData;
use rocketmq_env::sleep;
use tokio::sync::oneshot;

use super::batch::{Batch, Receiver};
use super::channel::GrpcChannel;
use super::client::Client;
use super::context::Call;
use super::forward;
use super::framing::{Response, listing};
use super::leases::{LEASE_MS, MAX_LEASES};
use super::lite_groups::group_of_receive;
use super::membership::{MAX_TOPICS, register_client, touch};
use super::proto::{
    self, Code, Content, FilterExpression, FilterType, ReceiveMessageRequest, ReceiveMessageResponse, Status, Timestamp,
};
use super::route::{may_create, own_topic};
use super::status::{Outcome, ensure};
use crate::cluster::master_location::Place;

pub(super) const MAX_WAIT: Duration = Duration::from_secs(20);
/// The time that a response gets to reach the client before its deadline.
const DEADLINE_MARGIN: Duration = Duration::from_secs(1);
/// How much later than the core's timer the one on the connection clock fires, which ends a wait while the message clock stands still.
const TIMER_SLACK: Duration = Duration::from_millis(100);
/// How long a receive that does not wait for messages waits for earlier responses to be read.
const MIN_WAIT_FOR_ROOM: Duration = Duration::from_secs(1);
const MIN_INVISIBLE_MS: i64 = 10_000;
pub(super) const MAX_INVISIBLE_MS: i64 = 12 * 3_600_000;
const MAX_ATTEMPT_ID_BYTES: usize = 255;

pub(super) fn subscription_of(
    core: &Core,
    topic: &str,
    filter: Option<&FilterExpression>,
) -> Outcome<Arc<Subscription>> {
    let is_sql = filter.is_some_and(|filter| filter.r#type() == FilterType::Sql);
    let kind = if is_sql { SubscriptionData::SQL92 } else { SubscriptionData::TAG };
    let subscription = pop::subscription(core, topic, filter.map_or("", |filter| &filter.expression), Some(kind));
    subscription.map_err(|refusal| Status::new(Code::IllegalFilterExpression, refusal.remark))
}

/// It needs no earlier settings: Python's simple consumer receives before it has sent them.
pub(super) async fn receive(call: &Call, request: ReceiveMessageRequest) -> Outcome<Response> {
    let core = &call.grpc.core;
    let queue = request.message_queue.as_ref();
    let topic = call.topic(queue.map_or(&None, |queue| &queue.topic), Actions::SUB)?;
    let group = call.group(&request.group)?;
    ensure!(request.batch_size > 0, BadRequest, "batch_size must be at least 1");
    ensure!(request.attempt_id().len() <= MAX_ATTEMPT_ID_BYTES, BadRequest, "attempt_id is too long");
    let invisible_time =
        if request.auto_renew { LEASE_MS } else { request.invisible_duration.unwrap_or_default().ms() };
    let is_valid = (MIN_INVISIBLE_MS..=MAX_INVISIBLE_MS).contains(&invisible_time);
    ensure!(is_valid, IllegalInvisibleTime, "the invisible duration of a receive must be between 10 s and 12 h");
    // Earlier releases appended an address to the name.
    let broker = queue.and_then(|queue| queue.broker.as_ref()?.name.split('@').next()).filter(|name| !name.is_empty());
    if let Some(response) = from_master(call, broker.unwrap_or(&call.grpc.broker_name), &request).await? {
        return Ok(response);
    }
    let wait = wait_of(call, &request)?;
    let subscription = subscription_of(core, topic, request.filter_expression.as_ref())?;
    if tables::topic(core, topic).is_none() {
        own_topic(call, topic, may_create(call, topic))?;
    }
    let Some(config) = group_of_receive(call, group, topic)? else { return Ok(respond(call, not_found(), None)) };
    let is_lite = LiteGroup::of(&config).is_some();
    let is_unfiltered = subscription.data.sub_string.trim() == "*";
    ensure!(
        !is_lite || is_unfiltered,
        IllegalFilterExpression,
        "a lite consumer selects by lite topics, and has no filter"
    );
    let client = join(call, group, &subscription)?;
    let has_room = !request.auto_renew || client.leases.lock().len() < MAX_LEASES;
    ensure!(has_room, TooManyRequests, "the client has {MAX_LEASES} unacknowledged messages, which is the limit");
    let channel = CancelOnDrop(GrpcChannel::new(call, &client));
    let receiver = Arc::new(Receiver {
        core: Arc::clone(core),
        group: group.into(),
        topic: topic.into(),
        subscription,
        popped: Arc::clone(&call.connection.popped),
        renewed_for: request.auto_renew.then(|| Arc::clone(&channel.0)),
    });
    let ends_at = call.grpc.connection_clock.uptime() + wait;
    loop {
        if call.connection.is_congested() && !wait_for_room(call, ends_at).await? {
            return Ok(respond(call, not_found(), None));
        }
        let wait = ends_at.saturating_sub(call.grpc.connection_clock.uptime());
        let pop = PopRequest {
            channel: channel.0.clone(),
            group: receiver.group.clone(),
            subscription: Arc::clone(&receiver.subscription),
            queue_id: None,
            max_messages: (request.batch_size as usize).min(MAX_MESSAGES),
            min_priority: 0,
            invisible_time,
            wait,
            start: PopStart::Last,
            orderly: config.consume_message_orderly,
            attempt_id: request.attempt_id.as_deref().filter(|id| !id.is_empty()).map(Into::into),
            is_renewed: false,
            gives_up_at: None,
            reports_gaps: false,
            handled: None,
        };
        let popped = pop_batch(call, &receiver, &channel.0, pop, is_lite).await;
        if popped.as_ref().is_err_and(|status| status_is_of_role(call, status)) {
            match from_successor(call, &request, ends_at).await? {
                Some(response) => return Ok(response),
                None => continue,
            }
        }
        let popped = popped.map_err(|status| {
            // A permission that was revoked during the wait has a status of its own.
            let allowed = call.topic(queue.map_or(&None, |queue| &queue.topic), Actions::SUB);
            allowed.and_then(|_| call.group(&request.group)).err().unwrap_or(status)
        })?;
        let Some(mut batch) = popped else { return Ok(respond(call, not_found(), None)) };
        if batch.discard_undeliverable() {
            return Ok(respond(call, Status::ok(), Some(batch)));
        }
        if wait.is_zero() {
            return Ok(respond(call, not_found(), None));
        }
        tokio::task::yield_now().await;
    }
}

/// `None` if this broker is that master.
async fn from_master(call: &Call, broker: &str, request: &ReceiveMessageRequest) -> Outcome<Option<Response>> {
    let (client, grpc) = (touch(call)?, &call.grpc);
    // Before the response, so that heartbeats reach the master while the receive waits.
    if (broker == grpc.broker_name || grpc.directory.has(broker).await) && !call.is_forwarded {
        client.state.lock().received_from.insert(broker.into());
    }
    forward::streaming(call, broker, request).await
}

/// Continues a receive whose broker has lost its role, because SDKs pause after an error. `None` if it is the master again.
async fn from_successor(call: &Call, request: &ReceiveMessageRequest, ends_at: Duration) -> Outcome<Option<Response>> {
    if call.is_forwarded {
        // The node that has forwarded the call looks for the next master.
        return Ok(Some(tonic::Status::unavailable(call.grpc.core.not_master().remark).into_http()));
    }
    let left_ms = ends_at.saturating_sub(call.grpc.connection_clock.uptime()).as_millis() as i64;
    let rest =
        ReceiveMessageRequest { long_polling_timeout: Some(proto::Duration::from_ms(left_ms)), ..request.clone() };
    from_master(call, &call.grpc.broker_name, &rest).await
}

fn status_is_of_role(call: &Call, status: &Status) -> bool {
    let is_elsewhere = !call.grpc.core.is_master() || call.grpc.master.place() == Place::Changing;
    is_elsewhere && status.code() == Code::InternalServerError
}

/// Waits until earlier responses have been read. Returns false if the receive ends first.
///
/// # Errors
/// If the client has read nothing meanwhile.
async fn wait_for_room(call: &Call, ends_at: Duration) -> Outcome<bool> {
    let (connection, clock) = (&call.connection, &call.grpc.connection_clock);
    let (read_before, patience) = (connection.responses.frames(), ends_at.saturating_sub(clock.uptime()));
    let room = async {
        while connection.is_congested() {
            connection.popped.room().await;
            connection.responses.room().await;
        }
    };
    tokio::select! {
        () = room => Ok(true),
        () = sleep(clock, patience.max(MIN_WAIT_FOR_ROOM)) => {
            if connection.responses.frames() == read_before { Err(call.unread_responses()) } else { Ok(false) }
        }
    }
}

fn not_found() -> Status {
    Status::new(Code::MessageNotFound, "no new message")
}

/// How long to wait for messages. Go's simple consumer conveys it only through its deadline.
fn wait_of(call: &Call, request: &ReceiveMessageRequest) -> Outcome<Duration> {
    let requested = request.long_polling_timeout.map_or(Ok(MAX_WAIT), |requested| {
        let negative = |_| Status::new(Code::IllegalPollingTime, "long_polling_timeout cannot be negative");
        u64::try_from(requested.ms()).map(Duration::from_millis).map_err(negative)
    })?;
    let before_deadline = call.time_left().map_or(MAX_WAIT, |timeout| timeout - DEADLINE_MARGIN.min(timeout / 2));
    Ok(requested.min(before_deadline).min(MAX_WAIT))
}

/// Lists the caller as a member of the group, unless its settings have done that.
fn join(call: &Call, group: &str, subscription: &Subscription) -> Outcome<Arc<Client>> {
    let (client, data) = (touch(call)?, &subscription.data);
    let is_news = {
        let mut state = client.state.lock();
        let is_known = state.subscriptions.get(&data.topic).is_some_and(|known| known.sub_string == data.sub_string);
        let is_news = state.group.as_deref() != Some(group) || !is_known && state.subscriptions.len() < MAX_TOPICS;
        if is_news {
            if state.group.replace(group.to_owned()).as_deref() != Some(group) {
                state.subscriptions.clear();
            }
            state.subscriptions.insert(data.topic.clone(), data.clone());
        }
        is_news
    };
    if is_news {
        register_client(call, &client)?;
    }
    Ok(client)
}

struct CancelOnDrop(Arc<GrpcChannel>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Release);
    }
}

/// `None` if nothing arrived in time.
async fn pop_batch(
    call: &Call,
    receiver: &Arc<Receiver>,
    channel: &GrpcChannel,
    request: PopRequest,
    is_lite: bool,
) -> Outcome<Option<Batch>> {
    let (wait, mut records, mut held) = (request.wait, Vec::new(), None);
    let later = || -> OnPopped {
        let ((sender, result), receiver) = (oneshot::channel(), Arc::clone(receiver));
        held = Some(result);
        // If the call has ended, the batch is dropped, which releases its messages.
        Box::new(move |popped, records| {
            drop(sender.send(popped.map(|popped| Batch::new(receiver, popped, records.to_vec()))));
        })
    };
    channel.expects_messages.store(false, Ordering::Release);
    let popped = match is_lite {
        true => {
            let (client, pace) = ((&*call.client.id).into(), lite::pop::Pace::AtOnce);
            let popper = lite::pop::Popper { client, has_names: false, max_names: None, max_per_name: None, pace };
            lite::pop::pop_or_hold(&call.grpc.core, request, popper, &mut records, later)
        }
        false => pop_or_hold(&call.grpc.core, request, &mut records, later),
    };
    if let Some(popped) = popped? {
        return Ok(Batch::new(Arc::clone(receiver), popped, records));
    }
    let Some(mut held) = held else { return Ok(None) };
    // A pop that does not wait for messages is held only for the disk or for slaves.
    if !wait.is_zero() {
        if let Some(popped) = within(call, wait + TIMER_SLACK, &mut held).await {
            return popped;
        }
        if !channel.expects_messages.load(Ordering::Acquire) {
            check_empty(&call.grpc.core, &receiver.topic)?;
            return Ok(None);
        }
    }
    let limit = call.time_left().map_or(MAX_WAIT, |left| MAX_WAIT.min(left - TIMER_SLACK.min(left / 2)));
    if let Some(popped) = within(call, limit, &mut held).await {
        return popped;
    }
    let (broker, topic) = (&call.grpc.broker_name, &receiver.topic);
    let message = format!(
        "broker {broker} could not finish the receive from topic {topic} before its deadline, because it waits for its slaves or its \
         disk; retry, and check those if it lasts"
    );
    Err(Status::new(Code::HaNotAvailable, message))
}

/// The result of a held pop; `None` if it has none within `limit`.
async fn within(
    call: &Call,
    limit: Duration,
    held: &mut oneshot::Receiver<Result<Option<Batch>, Refusal>>,
) -> Option<Outcome<Option<Batch>>> {
    tokio::select! {
        biased;
        // The core drops the callback of a client that has left.
        result = held => Some(result.unwrap_or(Ok(None)).map_err(Status::from)),
        () = sleep(&call.grpc.connection_clock, limit) => None,
    }
}

fn respond(call: &Call, status: Status, batch: Option<Batch>) -> Response {
    let may_inflate = batch.as_ref().is_some_and(Batch::is_compressed);
    let messages = batch.into_iter().flatten().map(|message| Content::Message(Box::new(message)));
    let end = Content::DeliveryTimestamp(Timestamp::from_ms(call.grpc.core.clock().now_ms()));
    let contents = [Content::Status(status)].into_iter().chain(messages).chain([end]);
    listing(&call.connection, may_inflate, contents.map(|content| ReceiveMessageResponse { content: Some(content) }))
}
