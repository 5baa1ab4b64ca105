//! The frames of all requests but batches of sends.

use std::sync::Arc;

use rocketmq_codec::message::TagSet;
use rocketmq_codec::{
    FLAG_ONEWAY, FLAG_RESPONSE, FrameError, FrameWriter, Head, SerializeType, Signer, language_code, request_code,
};
use rocketmq_remoting::Frames;

use super::handler::{Handler, Pending};
use crate::pulls::PendingPull;
use crate::submission::{NONE, Record};

/// How requests are written. One that is queued keeps the credentials with which it was submitted.
#[derive(Clone)]
pub struct Encoding {
    pub serialize_type: SerializeType,
    pub signer: Option<Arc<Signer>>,
    pub language: u8,
}

impl Encoding {
    pub fn frame(&self, record: Record<'_>, frames: &mut Frames<'_, Handler>) {
        match record {
            Record::Invoke { token, is_oneway, code, remark, ext, body } => {
                let flag = if is_oneway { FLAG_ONEWAY } else { 0 };
                let write =
                    |out: &mut _, opaque| self.write(out, Head { flag, remark, ..self.head(code, opaque) }, &ext, body);
                if is_oneway {
                    return frames.oneways((token != NONE).then_some(Pending::Invoke(token)), write);
                }
                frames.request(Pending::Invoke(token), write);
            }
            Record::Respond { opaque, code, remark, ext, body } => {
                // Brokers forward some responses to tools, and 4.x cannot encode a language that it does not know.
                let head =
                    Head { flag: FLAG_RESPONSE, remark, language: language_code::JAVA, ..self.head(code, opaque) };
                // Only requests are signed.
                frames.oneways(None, |out, _| Self { signer: None, ..*self }.write(out, head, &ext, body));
            }
            Record::Pull { token, room_bytes, ext, tags } => {
                let tags = (!tags.is_empty()).then(|| tags.iter().copied().collect::<TagSet>());
                let pull = Pending::Pull(PendingPull::new(token, tags, room_bytes as usize));
                frames.request(pull, |out, opaque| {
                    self.write(out, self.head(request_code::PULL_MESSAGE, opaque), &ext, &[])
                });
            }
        }
    }

    /// The protocol has no ping, and Apache's broker logs an unknown code as an error. Leaving no group has no effect,
    /// and needs no permission.
    pub fn broker_probe(&self, out: &mut Vec<u8>, opaque: i32) -> Result<(), FrameError> {
        self.write(out, self.head(request_code::UNREGISTER_CLIENT, opaque), &[("clientID", "probe")], &[])
    }

    /// The route of the default topic, which producers request anyway.
    pub fn name_server_probe(&self, out: &mut Vec<u8>, opaque: i32) -> Result<(), FrameError> {
        self.write(out, self.head(request_code::GET_ROUTEINFO_BY_TOPIC, opaque), &[("topic", "TBW102")], &[])
    }

    fn write(&self, out: &mut Vec<u8>, head: Head<'_>, ext: &[(&str, &str)], body: &[u8]) -> Result<(), FrameError> {
        let mut frame = FrameWriter::begin(out, self.serialize_type, head);
        if let Some(signer) = &self.signer {
            frame.sign_with(signer);
        }
        for (key, value) in ext {
            frame.ext_str(key, value);
        }
        frame.begin_body().extend_from_slice(body);
        frame.finish()
    }

    fn head(&self, code: i32, opaque: i32) -> Head<'static> {
        // Brokers choose the body format of a reset by the language, and those that do not know ours yet throw
        // (`AdminBrokerProcessor.java#resetOffset`).
        let language = match code {
            request_code::INVOKE_BROKER_TO_RESET_OFFSET => language_code::JAVA,
            _ => self.language,
        };
        Head { language, ..Head::request(code, opaque) }
    }
}
