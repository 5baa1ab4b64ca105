//! What JavaScript submits: records written one after the other into a buffer that it keeps, so that one call carries
//! everything of one tick. Little endian; written by `ts/remoting/submission-writer.ts`.
//!
//! ```text
//! every record   u32 kind | u32 record bytes | u32 token | u32 timeout ms | ...
//! 2 INVOKE       u32 send template or NONE
//!                i32 code | u32 remark len | u32 ext count | u32 body len | remark | ext* | body
//!                token NONE: oneway
//! 3 RESPOND      i32 code | u32 remark len | u32 ext count | u32 body len | remark | ext* | body     token: opaque
//! 4 PULL         u32 room bytes | u32 ext count | u32 tag count | ext* | tag*
//! ext            u32 key len | u32 value len | key | value
//! tag            u32 len | tag
//! ```

use std::time::Duration;

use napi::{Error, Result, Status};

use crate::reader::{RecordReader, cut_short};

/// A token that stands for nobody.
pub const NONE: u32 = u32::MAX;

/// One record.
#[derive(Debug)]
pub enum Record<'a> {
    /// Any request but a pull.
    Invoke {
        token: u32,
        timeout: Duration,
        /// Of a send, which stays in order with that template's batches.
        template: Option<u32>,
        /// The whole record.
        bytes: &'a [u8],
        code: i32,
        remark: Option<&'a str>,
        ext: Vec<(&'a str, &'a str)>,
        body: &'a [u8],
    },
    /// An answer to a request of the broker's.
    Respond { opaque: i32, code: i32, remark: Option<&'a str>, ext: Vec<(&'a str, &'a str)>, body: &'a [u8] },
    /// A pull, whose answer is decoded here.
    Pull { token: u32, timeout: Duration, room_bytes: u32, ext: Vec<(&'a str, &'a str)>, tags: Vec<&'a str> },
}

/// Walks the records of a submission.
pub struct Records<'a> {
    rest: &'a [u8],
}

impl<'a> Records<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// The next record; `None` at the end.
    pub fn next_record(&mut self) -> Result<Option<Record<'a>>> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let mut reader = RecordReader::new(self.rest);
        let (kind, bytes) = (reader.u32()?, reader.u32()? as usize);
        let (record, rest) = self.rest.split_at_checked(bytes).ok_or_else(cut_short)?;
        self.rest = rest;
        let mut reader = RecordReader::new(record.get(8..).ok_or_else(cut_short)?);
        let (token, timeout) = (reader.u32()?, Duration::from_millis(u64::from(reader.u32()?)));
        let record = match kind {
            2 => {
                let template = Some(reader.u32()?).filter(|template| *template != NONE);
                let (code, remark, ext, body) = (reader.i32()?, reader.u32()?, reader.u32()?, reader.u32()?);
                let remark = Some(reader.text(remark)?).filter(|remark| !remark.is_empty());
                let (ext, body) = (reader.ext(ext)?, reader.bytes(body)?);
                Record::Invoke { token, timeout, template, bytes: record, code, remark, ext, body }
            }
            3 => {
                let (code, remark, ext, body) = (reader.i32()?, reader.u32()?, reader.u32()?, reader.u32()?);
                let remark = Some(reader.text(remark)?).filter(|remark| !remark.is_empty());
                let (ext, body) = (reader.ext(ext)?, reader.bytes(body)?);
                Record::Respond { opaque: token.cast_signed(), code, remark, ext, body }
            }
            4 => {
                let (room_bytes, ext, tags) = (reader.u32()?, reader.u32()?, reader.u32()?);
                let ext = reader.ext(ext)?;
                let tags = (0..tags).map(|_| reader.counted_text()).collect::<Result<_>>()?;
                Record::Pull { token, timeout, room_bytes, ext, tags }
            }
            _ => return Err(Error::new(Status::InvalidArg, format!("unknown submission record {kind}"))),
        };
        Ok(Some(record))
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
