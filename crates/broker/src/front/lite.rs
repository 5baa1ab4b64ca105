//! Lite topics: 200070, 200071, 200074 to 200079 (`PopLiteMessageProcessor.java`, `LiteSubscriptionCtlProcessor.java`,
//! `LiteManagerProcessor.java`), and 21041, which Apache's broker does not have.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::meta::lite::MemberId;
use rocketmq_broker_core::metrics::lite::{self, Listing};
use rocketmq_broker_core::ops::backlog::check_may_block;
use rocketmq_broker_core::ops::lite::members::{Action, Start, Subscribing, dispatch_again, subscribe};
use rocketmq_broker_core::ops::lite::pop::{Pace, Popper, pop_or_hold};
use rocketmq_broker_core::ops::pop::hold::{OnPopped, end_held_pops};
use rocketmq_broker_core::ops::pop::{self, PopRequest, PopStart, Popped};
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_codec::header::{PopLiteMessageRequestHeader, PopMessageResponseHeader};
use rocketmq_codec::{Command, FrameWriter, Head, Refusal, SerializeType, excerpt, response_code};
use rocketmq_remoting::reply::{Handled, field, header, json_body, succeed_empty, succeed_with_json};
use serde::Deserialize;

use super::context::Call;
use super::deferred::acknowledge;
use super::pop::write_gaps;

/// `LiteSubscriptionCtlRequestBody.java`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Subscriptions {
    #[serde(default)]
    pub(super) subscription_set: Vec<Subscription>,
}

/// `LiteSubscriptionDTO.java`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Subscription {
    action: Action,
    client_id: String,
    pub(super) group: String,
    pub(super) topic: String,
    lite_topic_set: Option<Vec<String>>,
    offset_option: Option<OffsetOption>,
}

/// `OffsetOption.java`.
#[derive(Deserialize)]
struct OffsetOption {
    r#type: String,
    #[serde(default)]
    value: i64,
}

fn invalid(remark: String) -> Refusal {
    Refusal::new(response_code::INVALID_PARAMETER, remark)
}

impl OffsetOption {
    fn start(&self) -> Result<Start, Refusal> {
        Ok(match (&*self.r#type, self.value) {
            ("POLICY", 0) => Start::Current,
            ("POLICY", 1) => Start::First,
            ("POLICY", 2) => Start::End,
            ("OFFSET", offset) => Start::Offset(offset),
            ("TAIL_N", count) => Start::Back(count),
            ("TIMESTAMP", time_ms) => Start::Time(time_ms),
            (kind, value) => return Err(invalid(format!("there is no offset option {} {value}", excerpt(kind)))),
        })
    }
}

pub(super) fn lite_subscription_ctl(mut call: Call<'_>) -> Handled {
    let (channel, mut ticket) = (call.channel(), Ticket::default());
    let body = (!call.request.body.is_empty()).then(|| json_body::<Subscriptions>(call.request)).transpose()?;
    let subscriptions = body.map(|body| body.subscription_set).filter(|all| !all.is_empty());
    let empty = || Refusal::new(response_code::ILLEGAL_OPERATION, "LiteSubscriptionCtlRequestBody is empty.");
    let (subscriptions, mut changes) = (subscriptions.ok_or_else(empty)?, Vec::new());
    for each in &subscriptions {
        changes.push(Subscribing {
            channel: &channel,
            parent: &each.topic,
            group: &each.group,
            client: &each.client_id,
            action: each.action,
            names: each.lite_topic_set.as_deref().unwrap_or_default(),
            start: each.offset_option.as_ref().map_or(Ok(Start::Current), OffsetOption::start)?,
        });
    }
    // Before the first change, so that none is repeated.
    if changes.iter().any(Subscribing::searches) {
        check_may_block()?;
    }
    for change in &changes {
        ticket = ticket.and(subscribe(call.core, change)?);
    }
    acknowledge(call, ticket, |_| {})
}

pub(super) fn pop_lite_message(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, connection, session, request, out, .. } = call;
    let fields: PopLiteMessageRequestHeader<'_> = header(request)?;
    let Command { serialize_type, opaque, .. } = *request;
    let pop = PopRequest {
        channel,
        group: (&*fields.consumer_group).into(),
        subscription: pop::subscription(core, &fields.topic, "", None)?,
        queue_id: None,
        max_messages: fields.max_msg_num.try_into().unwrap_or_default(),
        min_priority: 0,
        invisible_time: fields.invisible_time,
        wait: Duration::from_millis(fields.poll_time.try_into().unwrap_or_default()),
        start: PopStart::First,
        orderly: true,
        attempt_id: fields.attempt_id.as_deref().filter(|id| !id.is_empty()).map(Into::into),
        is_renewed: fields.renews == Some(true),
        gives_up_at: None,
        reports_gaps: fields.reports_gaps == Some(true),
        handled: None,
    };
    if fields.ends_held == Some(true) {
        end_held_pops(core, &pop);
    }
    let later = || -> OnPopped {
        let connection = Arc::clone(connection);
        Box::new(move |result, records| {
            let mut frame = Vec::with_capacity(records.len() + 512);
            if let Err(refusal) =
                result.and_then(|popped| write(&popped, records, (serialize_type, opaque), &mut frame))
            {
                refusal.write(&mut frame, serialize_type, opaque);
            }
            connection.send_coalesced(&frame);
        })
    };
    let max_names = fields.max_names.map(|count| count.try_into().unwrap_or_default());
    let max_per_name = fields.max_per_name.map(|count| usize::try_from(count).unwrap_or_default());
    if max_per_name == Some(0) {
        return Err(invalid(format!("maxPerName must be at least 1 in a pop of group {}", excerpt(&pop.group))));
    }
    let pace = match (max_names, fields.runs_ahead) {
        (None, _) => Pace::AtOnce,
        (Some(_), Some(true)) => Pace::AheadOfAcks,
        (Some(_), _) => Pace::AfterAck,
    };
    let popper =
        Popper { client: (&*fields.client_id).into(), has_names: fields.has_names, max_names, max_per_name, pace };
    let popped = pop_or_hold(core, pop, popper, &mut session.records, later)?;
    popped.map_or(Ok(()), |popped| write(&popped, &session.records, (serialize_type, opaque), out))
}

/// The client takes the offset of each message from its properties.
fn write(
    popped: &Popped,
    records: &[u8],
    (serialize_type, opaque): (SerializeType, i32),
    out: &mut Vec<u8>,
) -> Handled {
    let (code, remark) = match popped.messages.is_empty() {
        true => (response_code::POLLING_TIMEOUT, "NO_MESSAGE_IN_QUEUE"),
        false => (response_code::SUCCESS, "FOUND"),
    };
    let counts: Vec<_> = popped.messages.iter().map(|message| message.reconsume_times.to_string()).collect();
    let mut frame =
        FrameWriter::begin(out, serialize_type, Head { remark: Some(remark), ..Head::response(code, opaque) });
    frame.header(&PopMessageResponseHeader {
        pop_time: popped.pop_time,
        invisible_time: popped.invisible_time,
        revive_qid: popped.revive_queue_id,
        rest_num: 0,
        start_offset_info: None,
        msg_offset_info: None,
        order_count_info: Some(counts.join(";").into()),
    });
    write_gaps(popped, &mut frame);
    frame.ext_str("takesTurns", "true");
    if popped.is_limited {
        frame.ext_str("isLimited", "true");
    }
    if !popped.messages.is_empty() {
        let marks = popped.messages.iter().map(|message| if message.is_suspect { '1' } else { '0' });
        frame.ext_str("suspects", &marks.collect::<String>());
    }
    let body = frame.begin_body();
    popped.messages.iter().for_each(|message| body.extend_from_slice(&records[message.record.clone()]));
    frame.finish().map_err(Refusal::system_error)
}

fn given<'r>(request: &'r Command<'_>, name: &str) -> Option<&'r str> {
    request.ext.get(name).filter(|value| !value.is_empty())
}

fn parsed<T: FromStr>(request: &Command<'_>, name: &str, default: T) -> Result<T, Refusal> {
    let parse = |text: &str| text.parse().map_err(|_error| invalid(format!("{name} cannot be {}", excerpt(text))));
    given(request, name).map_or(Ok(default), parse)
}

pub(super) fn get_broker_lite_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &lite::of_broker(core))
}

pub(super) fn get_parent_topic_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &lite::of_parent(core, field(request, "topic")?)?)
}

pub(super) fn get_lite_topic_info(mut call: Call<'_>) -> Handled {
    let (channel, Call { core, request, out, .. }) = (call.channel(), call);
    succeed_with_json(
        request,
        out,
        &lite::of_topic(core, &*channel, field(request, "parentTopic")?, field(request, "liteTopic")?)?,
    )
}

pub(super) fn get_lite_client_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (parent, group) = (field(request, "parentTopic")?, field(request, "group")?);
    let member = MemberId { parent, group, client: field(request, "clientId")? };
    succeed_with_json(request, out, &lite::of_member(core, member, parsed(request, "maxCount", 1_000)?)?)
}

pub(super) fn get_lite_group_info(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (group, name) = (field(request, "group")?, given(request, "liteTopic"));
    succeed_with_json(request, out, &lite::of_group(core, group, name, parsed(request, "topK", 0)?)?)
}

pub(super) fn trigger_lite_dispatch(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "group")?;
    dispatch_again(core, group, &lite::parent_of(core, group)?)?;
    succeed_empty(request, out)
}

pub(super) fn list_lite_topics(mut call: Call<'_>) -> Handled {
    let (channel, Call { core, request, out, .. }) = (call.channel(), call);
    let listing = Listing {
        prefix: given(request, "prefix").unwrap_or_default(),
        after: given(request, "after").unwrap_or_default(),
        after_lag: parsed(request, "afterLag", i64::MAX)?,
        group: given(request, "group"),
        by_lag: parsed(request, "byLag", false)?,
        count: parsed(request, "maxCount", 100)?,
    };
    succeed_with_json(request, out, &lite::list(core, &*channel, field(request, "topic")?, &listing)?)
}
