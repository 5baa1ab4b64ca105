//! SEND_MESSAGES: the sends that share a frame. Each is authorized, counted and stored as if it had come alone.
//! What follows from the topic is decided once for each run of entries that have the same.

use std::borrow::Cow;

use rocketmq_auth::Actions;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::names;
use rocketmq_broker_core::ops::access::authorize;
use rocketmq_broker_core::ops::backlog::would_block;
use rocketmq_broker_core::ops::quotas::sends::SendQuotas;
use rocketmq_broker_core::ops::traffic::ResponseMode;
use rocketmq_codec::header::{SendMessageRequestHeaderV2, SendMessagesRequestHeader};
use rocketmq_codec::message::sends::{Entries, Entry};
use rocketmq_codec::{Command, Refusal, response_code};
use rocketmq_remoting::reply::{Handled, header};

use super::addressee;
use super::context::{Call, ReplyTo};
use super::denial::refusal;
use super::permission::visit_destination;
use super::send::Source;
use super::send_reply::{refuse_send, write_send_refusal};

/// Consecutive entries with one topic and one request code, which the frame's user may send.
struct Run<'e> {
    topic: Cow<'e, str>,
    code: i32,
    quotas: Option<SendQuotas>,
}

pub(super) fn send_messages(mut call: Call<'_>) -> Handled {
    let request = call.request;
    if request.is_oneway() {
        return Err(Refusal::new(response_code::INVALID_PARAMETER, "sends that share a frame cannot be one-way"));
    }
    let common: SendMessagesRequestHeader<'_> = header(request)?;
    addressee::check(&call, common.broker_name.as_deref(), common.store_id.as_deref())?;
    let mut entries =
        Entries::new(request.body).map_err(|error| Refusal::new(response_code::MESSAGE_ILLEGAL, error.to_string()))?;
    let first = call.session.blocked_entry.take().unwrap_or(0);
    entries.by_ref().take(first.into()).for_each(drop);
    let is_measured = call.session.is_measured;
    let source = Source::of(&call, &common.producer_group, common.producer_id.as_deref());
    let (mut permitted, mut run) = (Vec::new(), None);
    for index in first..u16::MAX {
        let Some(entry) = &entries.next() else { break };
        let (code, to) = (entry.request_code(), ReplyTo { entry: Some(index), ..ReplyTo::of(request) });
        let added = match Run::join(&mut run, &call, &source, (entry, &common), &mut permitted) {
            Ok(run) => source.add_send(&mut call, run.quotas.as_ref(), (code, &entry.header(&common), entry.body), to),
            Err(refusal) => Err(refusal),
        };
        if would_block(&added) {
            call.session.blocked_entry = Some(index);
            return Ok(());
        }
        if let Err(refusal) = &added {
            refuse_send(call.core, call.connection, call.session, refusal, to, call.out);
        }
        if is_measured {
            let response = added.map_or_else(|refusal| refusal.code, |()| response_code::SUCCESS);
            call.session.served.push((code, response, ResponseMode::AtOnce));
        }
    }
    Ok(())
}

impl<'e> Run<'e> {
    /// The run of an entry: the `last` one, or a new one that has passed its checks.
    #[inline]
    fn join<'r>(
        last: &'r mut Option<Self>,
        call: &Call<'_>,
        source: &Source<'_>,
        (entry, common): (&Entry<'e>, &SendMessagesRequestHeader<'_>),
        permitted: &mut Vec<Cow<'e, str>>,
    ) -> Result<&'r Self, Refusal> {
        let (topic, code) = (&entry.topic, entry.request_code());
        // The permission for a failed message depends on its properties too.
        last.take_if(|run| run.topic != *topic || run.code != code || names::holds_failed_messages(topic));
        match last {
            Some(run) => Ok(run),
            None => {
                check_permission(call, entry, &entry.header(common), permitted)?;
                Ok(last.insert(Self { topic: topic.clone(), code, quotas: source.quotas(call, topic) }))
            }
        }
    }
}

/// `permitted` has the sorted topics that this frame may send anything to.
fn check_permission<'e>(
    call: &Call<'_>,
    entry: &Entry<'e>,
    header: &SendMessageRequestHeaderV2<'_>,
    permitted: &mut Vec<Cow<'e, str>>,
) -> Handled {
    let Call { front, core, connection, request, user, .. } = call;
    let config = front.access.config();
    if !config.authentication_enabled || !config.authorizes(entry.request_code()) {
        return Ok(());
    }
    let Some(user) = user else {
        return Err(Refusal::new(response_code::NO_PERMISSION, "sends that share a frame must be signed"));
    };
    if user.is_super() {
        return Ok(());
    }
    let Err(place) = permitted.binary_search(&entry.topic) else { return Ok(()) };
    visit_destination(
        core,
        &entry.topic,
        || Ok(header.clone()),
        entry.body,
        Actions::PUB,
        |resource, actions| {
            authorize(user, resource, actions, connection.peer().ip())
                .map_err(|denied| refusal(front, connection, request, denied))
        },
    )?;
    // A failed message also needs the permission for the topic that it names as its origin.
    if !names::holds_failed_messages(&entry.topic) {
        permitted.insert(place, entry.topic.clone());
    }
    Ok(())
}

/// Refuses the entries from `first` on. A refusal of the whole request would also cover those that are stored.
pub(super) fn refuse_rest(core: &Core, request: &Command<'_>, first: u16, refusal: &Refusal, out: &mut Vec<u8>) {
    let count = Entries::new(request.body).map_or(0, |entries| entries.len());
    for index in (0..).take(count).skip(first.into()) {
        write_send_refusal(&core.config(), refusal, ReplyTo { entry: Some(index), ..ReplyTo::of(request) }, out);
    }
}
