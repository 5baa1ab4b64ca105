//! Rejected oneway requests. No response can report them, so they become events: the first of each kind immediately,
//! then periodic counts. This package's client also gets notices of its sends among them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::event::{BrokerEvent, EventSink};
use rocketmq_codec::request_code::*;
use rocketmq_codec::{Command, Refusal, language_code};
use rocketmq_remoting::Connection;
use smol_str::SmolStr;

use super::oneway_notices::OnewayNotices;

/// How often [`RefusedOneways::report_counts`] is to be called.
pub(crate) const COUNTING: Duration = Duration::from_secs(10);
/// Topics are untrusted input, so kinds beyond this many are counted together.
const MAX_KINDS: usize = 64;
const FURTHER_TOPICS: &str = "(further ones)";
/// Text from a request is truncated to this length.
const MAX_CHARS: usize = 300;

/// Topic and response code.
type Kind = (String, i32);

/// Who has made a one-way send, and to which topic. The store may still refuse it after its frame is gone.
#[derive(Debug)]
pub(super) struct OnewaySend {
    group: SmolStr,
    topic: SmolStr,
    /// Apache's clients do not know the notices.
    takes_notices: bool,
}

impl OnewaySend {
    /// It is the `last` one again if it has the same sender and topic.
    pub(super) fn of(request: &Command<'_>, group: &str, topic: &str, last: Option<&Arc<Self>>) -> Arc<Self> {
        let takes_notices = request.language == language_code::NODE_JS;
        last.filter(|last| last.group == group && last.topic == topic && last.takes_notices == takes_notices)
            .map_or_else(|| Arc::new(Self { group: group.into(), topic: topic.into(), takes_notices }), Arc::clone)
    }
}

/// Recent rejections that are not reported yet, by kind.
#[derive(Debug)]
pub(crate) struct RefusedOneways {
    events: EventSink,
    kinds: Mutex<HashMap<Kind, Unreported>>,
    pub(super) notices: Arc<OnewayNotices>,
}

#[derive(Debug)]
struct Unreported {
    cause: String,
    count: u64,
}

impl RefusedOneways {
    pub(crate) fn new(core: &Core) -> Self {
        let config = core.config();
        let notices = OnewayNotices::new(config.broker_name.clone(), core.connection_clock());
        Self { events: config.events.clone(), kinds: Mutex::default(), notices }
    }

    /// Records a refused request.
    pub(super) fn note_request(&self, client: &Arc<Connection>, request: &Command<'_>, refusal: &Refusal) {
        // The first field is the topic of a send (`SendMessageRequestHeaderV2.java`), the last that of a send-back.
        let topic = ["b", "topic", "originTopic"].iter().find_map(|name| request.ext.get(name)).unwrap_or_default();
        // These are the sends that this package's client can make one-way.
        if !matches!(request.code, SEND_MESSAGE_V2 | SEND_BATCH_MESSAGE | SEND_REPLY_MESSAGE_V2) {
            return self.log(topic, refusal);
        }
        let group = request.ext.get("a").unwrap_or_default();
        self.note_send(client, &OnewaySend::of(request, group, topic, None), refusal);
    }

    /// Records a refused send.
    pub(super) fn note_send(&self, client: &Arc<Connection>, send: &OnewaySend, refusal: &Refusal) {
        self.log(&send.topic, refusal);
        if send.takes_notices {
            self.notices.note(client, one_line(&send.group), one_line(&send.topic), refusal);
        }
    }

    fn log(&self, topic: &str, refusal: &Refusal) {
        let mut kinds = self.kinds.lock();
        let mut kind = (one_line(topic), refusal.code);
        if kinds.len() >= MAX_KINDS && !kinds.contains_key(&kind) {
            FURTHER_TOPICS.clone_into(&mut kind.0);
        }
        if let Some(known) = kinds.get_mut(&kind) {
            known.count += 1;
            return;
        }
        let cause = one_line(&refusal.remark);
        kinds.insert(kind.clone(), Unreported { cause: cause.clone(), count: 0 });
        drop(kinds);
        self.events.emit(BrokerEvent::OnewaysRefused { topic: kind.0, cause, count: 1 });
    }

    /// Reports the counts since the last call. A kind with none is dropped, so that its next rejection is reported
    /// immediately.
    pub(crate) fn report_counts(&self) {
        let mut due = Vec::new();
        self.kinds.lock().retain(|(topic, _), unreported| {
            let count = std::mem::take(&mut unreported.count);
            if count > 0 {
                due.push(BrokerEvent::OnewaysRefused { topic: topic.clone(), cause: unreported.cause.clone(), count });
            }
            count > 0
        });
        due.into_iter().for_each(|event| self.events.emit(event));
    }
}

/// Truncates text from a request to fit one log line.
fn one_line(text: &str) -> String {
    text.chars()
        .take_while(|character| *character != '\n')
        .filter(|character| !character.is_control())
        .take(MAX_CHARS)
        .collect()
}
