//! What JavaScript submits: records written one after the other into a buffer that it keeps, so that one call carries
//! everything of one tick. Little endian; written by `ts/remoting/submission-writer.ts`.
//!
//! ```text
//! every record   u32 kind | u32 record bytes | u32 token | u32 timeout ms | ...
//! 2 INVOKE       u32 subqueue: a send template, another number for a subqueue of its own, or NONE to overtake those
//!                u32 mode: 0 with a deadline, 1 patient, 2 one-way
//!                i32 code | u32 remark len | u32 ext count | u32 body len | remark | ext* | body
//!                token NONE: nobody waits until it is written
//! 3 RESPOND      i32 code | u32 remark len | u32 ext count | u32 body len | remark | ext* | body     token: opaque
//! 4 PULL         u32 room bytes | u32 ext count | u32 tag count | ext* | tag*
//! ext            u32 key len | u32 value len | key | value
//! tag            u32 len | tag
//! ```

use std::time::Duration;

use napi::{Error, Result, Status};
use rocketmq_codec::request_code::{
    GET_BROKER_CLUSTER_INFO, GET_ROUTEINFO_BY_TOPIC, NOTIFICATION, POP_LITE_MESSAGE, POP_MESSAGE, READ_MESSAGES,
};
use rocketmq_remoting::{Subqueue, Terms};

use crate::reader::{RecordReader, cut_short};

/// A token that stands for nobody.
pub const NONE: u32 = u32::MAX;

const INVOKE: u32 = 2;
const RESPOND: u32 = 3;
const PULL: u32 = 4;
const MODE_PATIENT: u32 = 1;
const MODE_ONEWAY: u32 = 2;

/// What is needed of a record before its turn.
pub struct Envelope<'a> {
    pub token: u32,
    pub terms: Terms,
    pub is_for_name_server: bool,
    /// The whole record.
    pub bytes: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub fn first_of(records: &'a [u8]) -> Result<Self> {
        let mut reader = RecordReader::new(records);
        let (kind, length, token, timeout_ms) = (reader.u32()?, reader.u32()?, reader.u32()?, reader.u32()?);
        let bytes = records.get(..length as usize).filter(|bytes| !bytes.is_empty()).ok_or_else(cut_short)?;
        let timeout = Some(Duration::from_millis(timeout_ms.into()));
        if kind == RESPOND {
            return Ok(Self { token: NONE, terms: Terms::default(), is_for_name_server: false, bytes });
        }
        if kind == PULL {
            let terms = Terms { timeout, is_patient: true, is_long_poll: true, ..Terms::default() };
            return Ok(Self { token, terms, is_for_name_server: false, bytes });
        }
        let (subqueue, mode, code) = (reader.u32()?, reader.u32()?, reader.i32()?);
        let terms = Terms {
            subqueue: if subqueue == NONE { Subqueue::Control } else { Subqueue::Bulk(subqueue) },
            timeout: if mode == MODE_ONEWAY { None } else { timeout },
            is_patient: mode == MODE_PATIENT,
            is_long_poll: matches!(code, POP_MESSAGE | POP_LITE_MESSAGE | NOTIFICATION | READ_MESSAGES),
            is_probe: false,
            key: (token != NONE).then_some(token),
        };
        Ok(Self {
            token,
            terms,
            is_for_name_server: matches!(code, GET_ROUTEINFO_BY_TOPIC | GET_BROKER_CLUSTER_INFO),
            bytes,
        })
    }
}

/// One record.
#[derive(Debug)]
pub enum Record<'a> {
    /// Any request but a pull.
    Invoke {
        token: u32,
        is_oneway: bool,
        code: i32,
        remark: Option<&'a str>,
        ext: Vec<(&'a str, &'a str)>,
        body: &'a [u8],
    },
    /// An answer to a request of the broker's.
    Respond { opaque: i32, code: i32, remark: Option<&'a str>, ext: Vec<(&'a str, &'a str)>, body: &'a [u8] },
    /// A pull, whose answer is decoded here.
    Pull { token: u32, room_bytes: u32, ext: Vec<(&'a str, &'a str)>, tags: Vec<&'a str> },
}

impl<'a> Record<'a> {
    pub fn read(bytes: &'a [u8]) -> Result<Self> {
        let mut reader = RecordReader::new(bytes);
        let (kind, _length, token, _timeout_ms) = (reader.u32()?, reader.u32()?, reader.u32()?, reader.u32()?);
        let record = match kind {
            INVOKE => {
                let (_subqueue, is_oneway) = (reader.u32()?, reader.u32()? == MODE_ONEWAY);
                let (code, remark, ext, body) = (reader.i32()?, reader.u32()?, reader.u32()?, reader.u32()?);
                let remark = Some(reader.text(remark)?).filter(|remark| !remark.is_empty());
                let (ext, body) = (reader.ext(ext)?, reader.bytes(body)?);
                Record::Invoke { token, is_oneway, code, remark, ext, body }
            }
            RESPOND => {
                let (code, remark, ext, body) = (reader.i32()?, reader.u32()?, reader.u32()?, reader.u32()?);
                let remark = Some(reader.text(remark)?).filter(|remark| !remark.is_empty());
                let (ext, body) = (reader.ext(ext)?, reader.bytes(body)?);
                Record::Respond { opaque: token.cast_signed(), code, remark, ext, body }
            }
            PULL => {
                let (room_bytes, ext, tags) = (reader.u32()?, reader.u32()?, reader.u32()?);
                let ext = reader.ext(ext)?;
                let tags = (0..tags).map(|_| reader.counted_text()).collect::<Result<_>>()?;
                Record::Pull { token, room_bytes, ext, tags }
            }
            _ => return Err(Error::new(Status::InvalidArg, format!("unknown submission record {kind}"))),
        };
        Ok(record)
    }
}

impl<'a> RecordReader<'a> {
    fn counted_text(&mut self) -> Result<&'a str> {
        let count = self.u32()?;
        self.text(count)
    }

    fn ext(&mut self, count: u32) -> Result<Vec<(&'a str, &'a str)>> {
        (0..count)
            .map(|_| {
                let (key, value) = (self.u32()?, self.u32()?);
                Ok((self.text(key)?, self.text(value)?))
            })
            .collect()
    }
}
