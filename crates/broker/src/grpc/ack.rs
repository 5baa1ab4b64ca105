//! What a consumer does with a message that it has received: AckMessage, ChangeInvisibleDuration, ForwardMessageToDeadLetterQueue.

use std::collections::BTreeMap;

use rocketmq_auth::Actions;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::ack;
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_codec::message::ReceiptHandle;
use rocketmq_codec::{Refusal, response_code};
use smol_str::SmolStr;

use super::blocking::{self, would_block};
use super::context::Call;
use super::forward;
use super::leases::Leases;
use super::proto::{
    AckMessageEntry, AckMessageRequest, AckMessageResponse, AckMessageResultEntry, ChangeInvisibleDurationRequest,
    ChangeInvisibleDurationResponse, Code, ForwardMessageToDeadLetterQueueRequest, Status, StatusResponse, name_of,
};
use super::receive::MAX_INVISIBLE_MS;
use super::status::{Outcome, ensure};

const MAX_ENTRIES: usize = 4_096;
const MAX_BROKERS: usize = 64;

/// The caller's messages in flight.
struct InFlight<'a> {
    core: &'a Core,
    group: SmolStr,
    leases: &'a mut Leases,
}

/// Runs `settle` with the caller's leases locked, so that no renewal changes a handle meanwhile.
fn with_in_flight<T>(call: &Call, group: &str, settle: impl FnOnce(InFlight<'_>) -> T) -> T {
    let (core, group) = (&*call.grpc.core, group.into());
    match call.grpc.clients.get(&call.client) {
        Some(client) => settle(InFlight { core, group, leases: &mut client.leases.lock() }),
        None => settle(InFlight { core, group, leases: &mut Leases::default() }),
    }
}

impl InFlight<'_> {
    /// The handle that the client has, and the current one, which differs after a renewal.
    fn resolve<'h>(&self, text: &'h str) -> Outcome<(ReceiptHandle<'h>, ReceiptHandle<'h>)> {
        let first =
            ReceiptHandle::parse(text).map_err(|error| Status::new(Code::InvalidReceiptHandle, error.to_string()))?;
        let own_name = &self.core.config().broker_name;
        ensure!(
            first.broker_name == own_name,
            InvalidReceiptHandle,
            "the receipt handle is not from broker {own_name}"
        );
        let current = self.leases.current(&self.group, &first).unwrap_or(first);
        ensure!(
            current.visible_at() > self.core.clock().now_ms(),
            InvalidReceiptHandle,
            "the receipt handle has expired, so the message is redelivered: use a longer invisible duration"
        );
        Ok((first, current))
    }

    fn is_leased(&self, text: &str) -> bool {
        ReceiptHandle::parse(text).is_ok_and(|first| self.leases.current(&self.group, &first).is_some())
    }

    /// Runs an operation on one message, and stops renewing it if that succeeds.
    fn settle<'h, T>(
        &mut self,
        text: &'h str,
        operation: impl FnOnce(&ReceiptHandle<'h>) -> Result<T, Refusal>,
    ) -> Outcome<T> {
        let (first, current) = self.resolve(text)?;
        let result = operation(&current).map_err(status_of)?;
        self.leases.remove(&self.group, &first);
        Ok(result)
    }

    /// Acknowledges with one write. If that fails, it acknowledges one by one, so that each handle gets its own result.
    fn ack_all(&mut self, topic: &str, handles: &[&str]) -> Outcome<Vec<Outcome<Ticket>>> {
        let (core, group) = (self.core, self.group.clone());
        if let [_, _, ..] = handles
            && let Ok((first, current)) =
                handles.iter().map(|text| self.resolve(text)).collect::<Outcome<(Vec<_>, Vec<_>)>>()
            && let Ok(ticket) = ack::ack(core, &group, topic, &current)
        {
            first.iter().for_each(|handle| self.leases.remove(&group, handle));
            return Ok(vec![Ok(ticket); handles.len()]);
        }
        let ack_one = |text: &&str| match self.settle(text, |handle| ack::ack(core, &group, topic, &[*handle])) {
            blocked if would_block(&blocked) => blocked.map(Ok),
            result => Ok(result),
        };
        handles.iter().map(ack_one).collect()
    }
}

/// Push consumers repeat an ack until it succeeds or its handle is reported as invalid.
fn status_of(refusal: Refusal) -> Status {
    match refusal.code {
        response_code::MESSAGE_ILLEGAL | response_code::NO_MESSAGE | response_code::INVALID_PARAMETER => {
            Status::new(Code::InvalidReceiptHandle, refusal.remark)
        }
        _ => refusal.into(),
    }
}

async fn broker_of<'a>(call: &'a Call, handle: &'a str) -> &'a str {
    forward::issuer(call, ReceiptHandle::parse(handle).ok().map(|handle| handle.broker_name)).await
}

pub(super) async fn ack(call: &Call, request: AckMessageRequest) -> Outcome<AckMessageResponse> {
    call.topic(&request.topic, Actions::SUB).and_then(|_| call.group(&request.group))?;
    ensure!((1..=MAX_ENTRIES).contains(&request.entries.len()), BadRequest, "an ack has 1 to {MAX_ENTRIES} entries");
    let named = |entry: &'_ AckMessageEntry| {
        ReceiptHandle::parse(&entry.receipt_handle).ok().map(|h| SmolStr::from(h.broker_name))
    };
    let mut parts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, entry) in request.entries.into_iter().enumerate() {
        parts.entry(named(&entry)).or_default().push((index, entry));
    }
    ensure!(parts.len() <= MAX_BROKERS, BadRequest, "an ack has handles of at most {MAX_BROKERS} brokers");
    let (is_whole, mut results) = (parts.len() == 1, Vec::new());
    for part in parts.into_values() {
        let (indexes, entries): (Vec<_>, _) = part.into_iter().unzip();
        let part = AckMessageRequest { group: request.group.clone(), topic: request.topic.clone(), entries };
        let statuses = match ack_at_broker(call, &part).await {
            Err(status) if !is_whole => vec![status; indexes.len()],
            statuses => statuses?,
        };
        results.extend(indexes.into_iter().zip(part.entries.into_iter().zip(statuses)));
    }
    results.sort_by_key(|(index, _)| *index);
    let entries = results.into_iter().map(|(_, (entry, status))| AckMessageResultEntry {
        message_id: entry.message_id,
        receipt_handle: entry.receipt_handle,
        status: Some(status),
    });
    let entries: Vec<_> = entries.collect();
    Ok(AckMessageResponse { status: Some(Status::of_entries(entries.iter().map(|entry| &entry.status))), entries })
}

/// The status of each entry of a request whose handles name one broker.
async fn ack_at_broker(call: &Call, request: &AckMessageRequest) -> Outcome<Vec<Status>> {
    let broker = broker_of(call, request.entries.first().map_or("", |entry| &entry.receipt_handle)).await;
    if let Some(AckMessageResponse { status, entries }) = forward::to_broker(call, broker, request).await? {
        if entries.len() != request.entries.len() {
            return Err(status.unwrap_or_default());
        }
        return Ok(entries.into_iter().map(|entry| entry.status.unwrap_or_default()).collect());
    }
    let results = blocking::run(call, request, |call, AckMessageRequest { group, topic, entries }| {
        let handles: Vec<_> = entries.iter().map(|entry| &*entry.receipt_handle).collect();
        with_in_flight(call, name_of(group), |mut in_flight| in_flight.ack_all(name_of(topic), &handles))
    })
    .await?;
    call.grpc.acknowledged(results.iter().flatten().copied().max().unwrap_or_default()).await?;
    Ok(results.into_iter().map(|result| result.err().unwrap_or_else(Status::ok)).collect())
}

pub(super) async fn change_invisible_duration(
    call: &Call,
    request: ChangeInvisibleDurationRequest,
) -> Outcome<ChangeInvisibleDurationResponse> {
    let changed = async {
        call.topic(&request.topic, Actions::SUB).and_then(|_| call.group(&request.group))?;
        let ms = request.invisible_duration.unwrap_or_default().ms();
        ensure!((0..=MAX_INVISIBLE_MS).contains(&ms), IllegalInvisibleTime, "an invisible duration is at most 12 h");
        let broker = broker_of(call, &request.receipt_handle).await;
        if let Some(ChangeInvisibleDurationResponse { status, receipt_handle }) =
            forward::to_broker(call, broker, &request).await?
        {
            let status = status.unwrap_or_default();
            return if status.code() == Code::Ok { Ok(receipt_handle) } else { Err(status) };
        }
        let (handle, ticket) = blocking::run(call, &request, change_here).await?;
        call.grpc.acknowledged(ticket).await?;
        Ok(handle)
    };
    // Java adopts the response's handle before it checks the status.
    let (status, receipt_handle) = match changed.await {
        Ok(handle) => (Status::ok(), handle),
        Err(status) => (status, request.receipt_handle),
    };
    Ok(ChangeInvisibleDurationResponse { status: Some(status), receipt_handle })
}

fn change_here(call: &Call, request: &ChangeInvisibleDurationRequest) -> Outcome<(String, Ticket)> {
    let (topic, group) = (name_of(&request.topic), name_of(&request.group));
    let (core, ms) = (&call.grpc.core, request.invisible_duration.unwrap_or_default().ms());
    let (handle, ticket) = with_in_flight(call, group, |mut in_flight| {
        // A push consumer leaves renewals to the broker, so it changes the time only to delay a retry.
        let has_failed = in_flight.is_leased(&request.receipt_handle) && !request.suspend();
        in_flight.settle(&request.receipt_handle, |handle| match has_failed {
            true => ack::change_for(core, group, topic, handle, ms, ack::Purpose::Failure(None), false),
            false => ack::change_invisible_time(core, group, topic, handle, ms, request.suspend()),
        })
    })?;
    Ok((handle.to_string(), ticket))
}

pub(super) async fn forward_to_dead_letter_queue(
    call: &Call,
    request: ForwardMessageToDeadLetterQueueRequest,
) -> Outcome<StatusResponse> {
    call.topic(&request.topic, Actions::SUB).and_then(|_| call.group(&request.group))?;
    if let Some(response) = forward::to_broker(call, broker_of(call, &request.receipt_handle).await, &request).await? {
        return Ok(response);
    }
    let ticket = blocking::run(call, &request, |call, request| {
        let (topic, group) = (name_of(&request.topic), name_of(&request.group));
        let forward = |handle: &_| ack::dead_letter(&call.grpc.core, group, topic, handle, None);
        with_in_flight(call, group, |mut in_flight| in_flight.settle(&request.receipt_handle, forward))
    })
    .await?;
    call.grpc.acknowledged(ticket).await?;
    Ok(StatusResponse::ok())
}
