//! The receipt handle of a popped message (`ExtraInfoUtil.java`, `common/consumer/ReceiptHandle.java`).
//!
//! Its fields are separated by spaces: start offset, pop time, invisible time, revive queue, retry kind, broker, queue,
//! queue offset, and optionally the commit log offset.

use std::fmt;
use std::str::FromStr;

/// The revive queue in the handle of an orderly pop, which has no checkpoint.
pub const ORDERLY_REVIVE_QUEUE: i32 = 999;

/// Whether a message was popped from a retry topic, and how that topic is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryKind {
    /// From the topic itself.
    None = 0,
    /// From `%RETRY%group_topic`.
    V1 = 1,
    /// From `%RETRY%group+topic`.
    V2 = 2,
}

impl FromStr for RetryKind {
    type Err = InvalidHandle;

    fn from_str(text: &str) -> Result<Self, InvalidHandle> {
        match text {
            "0" => Ok(Self::None),
            "1" => Ok(Self::V1),
            "2" => Ok(Self::V2),
            _ => Err(InvalidHandle("retry kind")),
        }
    }
}

/// What a consumer presents to acknowledge a popped message or to change its invisible time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceiptHandle<'a> {
    /// First queue offset of the checkpoint.
    pub start_offset: i64,
    /// When it was popped, in milliseconds since the epoch.
    pub pop_time: i64,
    /// Milliseconds from then until it is redelivered.
    pub invisible_time: i64,
    /// The queue of the revive topic that has the checkpoint.
    pub revive_queue_id: i32,
    /// Which topic it was popped from.
    pub retry: RetryKind,
    /// The broker.
    pub broker_name: &'a str,
    /// The message's queue.
    pub queue_id: i32,
    /// The message's offset in that queue.
    pub queue_offset: i64,
    /// The message's offset in the commit log; only gRPC handles have it.
    pub physical_offset: Option<i64>,
}

/// A text that is not a receipt handle, with the first field that is wrong.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("invalid receipt handle: bad {0}; pass the handle as it was received")]
pub struct InvalidHandle(&'static str);

impl<'a> ReceiptHandle<'a> {
    /// Reads a handle of 8 or 9 fields.
    ///
    /// # Errors
    /// [`InvalidHandle`] if a field is missing, negative or not a number.
    pub fn parse(text: &'a str) -> Result<Self, InvalidHandle> {
        let mut fields = text.split(' ');
        let checkpoint = Self::read_checkpoint(&mut fields)?;
        let handle = Self {
            queue_id: number(fields.next(), "queue id")?,
            queue_offset: number(fields.next(), "queue offset")?,
            physical_offset: fields.next().map(|field| number(Some(field), "commit log offset")).transpose()?,
            ..checkpoint
        };
        if fields.next().is_some() { Err(InvalidHandle("number of fields")) } else { Ok(handle) }
    }

    /// Reads the `extraInfo` of a remoting request, whose header names the message. Old clients leave the last field out.
    ///
    /// # Errors
    /// [`InvalidHandle`] if one of the first six fields is wrong.
    pub fn from_extra_info(text: &'a str, queue_id: i32, queue_offset: i64) -> Result<Self, InvalidHandle> {
        Ok(Self { queue_id, queue_offset, ..Self::read_checkpoint(&mut text.split(' '))? })
    }

    fn read_checkpoint(fields: &mut impl Iterator<Item = &'a str>) -> Result<Self, InvalidHandle> {
        Ok(Self {
            start_offset: number(fields.next(), "start offset")?,
            pop_time: number(fields.next(), "pop time")?,
            invisible_time: number(fields.next(), "invisible time")?,
            revive_queue_id: number(fields.next(), "revive queue")?,
            retry: fields.next().unwrap_or_default().parse()?,
            broker_name: fields.next().ok_or(InvalidHandle("broker name"))?,
            queue_id: 0,
            queue_offset: 0,
            physical_offset: None,
        })
    }

    /// When the message is redelivered, in milliseconds since the epoch.
    pub fn visible_at(&self) -> i64 {
        self.pop_time.saturating_add(self.invisible_time)
    }

    /// Whether it comes from an orderly pop.
    pub fn is_orderly(&self) -> bool {
        self.revive_queue_id == ORDERLY_REVIVE_QUEUE
    }
}

impl fmt::Display for ReceiptHandle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { start_offset, pop_time, invisible_time, revive_queue_id, queue_id, queue_offset, .. } = self;
        write!(f, "{start_offset} {pop_time} {invisible_time} {revive_queue_id} {}", self.retry as u8)?;
        // A space in the broker's name would shift the following fields.
        for (index, word) in self.broker_name.split(' ').enumerate() {
            write!(f, "{}{word}", if index == 0 { ' ' } else { '_' })?;
        }
        write!(f, " {queue_id} {queue_offset}")?;
        self.physical_offset.map_or(Ok(()), |offset| write!(f, " {offset}"))
    }
}

fn number<T: FromStr + Default + PartialOrd>(field: Option<&str>, name: &'static str) -> Result<T, InvalidHandle> {
    field.and_then(|text| text.parse().ok()).filter(|number| *number >= T::default()).ok_or(InvalidHandle(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handles_of_eight_and_nine_fields_are_written_as_they_were_read() {
        for text in ["4 1700000000000 30000 3 0 broker-a 2 6", "0 1 0 999 2 b 0 0 8192"] {
            assert_eq!(ReceiptHandle::parse(text).unwrap().to_string(), text);
        }
        let handle = ReceiptHandle::parse("4 1000 500 3 1 b 2 6 77").unwrap();
        assert_eq!((handle.visible_at(), handle.retry, handle.physical_offset), (1500, RetryKind::V1, Some(77)));
        assert_eq!(ReceiptHandle { broker_name: "room 2", ..handle }.to_string(), "4 1000 500 3 1 room_2 2 6 77");
    }

    #[test]
    fn the_error_names_the_field() {
        for (text, field) in [
            ("", "start offset"),
            ("4 1 1 3 7 b 2 6", "retry kind"),
            ("4 1 1 3 0 b 2", "queue offset"),
            ("4 1 -1 3 0 b 2 6", "invisible time"),
            ("4 1 1 3 0 b 2 6 7 8", "number of fields"),
        ] {
            assert_eq!(ReceiptHandle::parse(text), Err(InvalidHandle(field)));
        }
    }
}
