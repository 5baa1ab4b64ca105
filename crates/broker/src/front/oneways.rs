//! Rejected oneway requests. No response can report them, so they become events: the first of each kind immediately,
//! then periodic counts.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker_core::event::{BrokerEvent, EventSink};
use rocketmq_codec::{Command, Refusal};

/// How often [`RefusedOneways::report_counts`] is to be called.
pub(crate) const COUNTING: Duration = Duration::from_secs(10);
/// Topics are untrusted input, so kinds beyond this many are counted together.
const MAX_KINDS: usize = 64;
const FURTHER_TOPICS: &str = "(further ones)";
/// Text from a request is truncated to this length.
const MAX_CHARS: usize = 300;

/// Topic and response code.
type Kind = (String, i32);

/// Recent rejections that are not reported yet, by kind.
#[derive(Debug)]
pub(crate) struct RefusedOneways {
    events: EventSink,
    kinds: Mutex<HashMap<Kind, Unreported>>,
}

#[derive(Debug)]
struct Unreported {
    cause: String,
    count: u64,
}

impl RefusedOneways {
    pub(crate) fn new(events: EventSink) -> Self {
        Self { events, kinds: Mutex::default() }
    }

    /// Records a refused request.
    pub(crate) fn note_request(&self, request: &Command<'_>, refusal: &Refusal) {
        // The first field is the topic of a send (`SendMessageRequestHeaderV2.java`), the last that of a send-back.
        let topic = ["b", "topic", "originTopic"].iter().find_map(|name| request.ext.get(name));
        self.note(topic.unwrap_or_default(), refusal);
    }

    /// The same by topic.
    pub(crate) fn note(&self, topic: &str, refusal: &Refusal) {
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
