//! The frames of a replication link: classic ones (`DefaultHAConnection`), and those of controller mode (`AutoSwitchHAConnection`).

use rocketmq_codec::{i32_at, i64_at};
use rocketmq_remoting::ByteStream;
use rocketmq_store::Epoch;

use super::calls::Attempt;

/// Not Apache's: before its first frame a slave may send this and one remoting request, with its id and signature.
pub(super) const GREETING: &[u8] = b"RMQN";
/// With `true` in that request, the slave asks the master to compress all that it sends.
pub(super) const COMPRESSION_FIELD: &str = "wireCompression";
/// The buffer of Apache's slave.
pub(super) const MAX_BODY_BYTES: usize = 4 * 1024 * 1024;
const HANDSHAKE: i32 = 1;
const TRANSFER: i32 = 2;
const EPOCH_BYTES: usize = 12;
const MALFORMED: &str =
    "it sent a malformed frame; check the port, and that all replicas agree on enableControllerMode";

/// A slave's first frame in controller mode.
#[derive(Debug, Clone, Copy)]
pub(super) struct SlaveHandshake {
    pub(super) broker_id: i64,
    pub(super) from_last_file: bool,
    pub(super) is_learner: bool,
}

impl SlaveHandshake {
    pub(super) fn write(self, out: &mut Vec<u8>) {
        out.extend(HANDSHAKE.to_be_bytes());
        out.extend([0, self.from_last_file.into(), 0, self.is_learner.into()]);
        out.extend(self.broker_id.to_be_bytes());
    }

    pub(super) async fn read(stream: &mut ByteStream) -> Attempt<Self> {
        let bytes = take_handshake(stream, 16).await?;
        Ok(Self {
            broker_id: i64_at(&bytes, 8).ok_or(MALFORMED)?,
            from_last_file: bytes[5] == 1,
            is_learner: bytes[7] == 1,
        })
    }
}

/// The master's response to it.
pub(super) struct MasterHandshake {
    pub(super) epochs: Vec<Epoch>,
    pub(super) log_end: i64,
}

impl MasterHandshake {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.extend(HANDSHAKE.to_be_bytes());
        out.extend(((self.epochs.len() * EPOCH_BYTES) as i32).to_be_bytes());
        out.extend(self.log_end.to_be_bytes());
        out.extend(self.epochs.last().map_or(-1, |last| last.number).to_be_bytes());
        self.epochs.iter().for_each(|epoch| write_epoch(*epoch, out));
    }

    pub(super) async fn read(stream: &mut ByteStream) -> Attempt<Self> {
        let head = take_handshake(stream, 20).await?;
        let body = take(stream, length_at(&head, 4).ok_or(MALFORMED)?).await?;
        let epochs = body.chunks(EPOCH_BYTES).map(|entry| epoch_at(entry, 0)).collect::<Option<_>>();
        Ok(Self { epochs: epochs.ok_or(MALFORMED)?, log_end: i64_at(&head, 8).ok_or(MALFORMED)? })
    }
}

/// The header before a chunk of the log. A frame with no data is a heartbeat.
#[derive(Debug, Clone, Copy)]
pub(super) struct Header {
    pub(super) position: i64,
    pub(super) len: usize,
    /// In controller mode: the epoch and the confirm offset.
    pub(super) control: Option<(Epoch, i64)>,
}

impl Header {
    pub(super) fn write(self, out: &mut Vec<u8>) {
        let (position, len) = (self.position.to_be_bytes(), (self.len as i32).to_be_bytes());
        let Some((epoch, confirm_offset)) = self.control else { return out.extend(position.iter().chain(&len)) };
        out.extend(TRANSFER.to_be_bytes().iter().chain(&len).chain(&position));
        write_epoch(epoch, out);
        out.extend(confirm_offset.to_be_bytes());
    }

    /// Splits a complete frame off the start of `input`, if there is one.
    pub(super) fn split<'i>(input: &mut &'i [u8], has_epochs: bool) -> Attempt<Option<(Self, &'i [u8])>> {
        let Some((head, rest)) = input.split_at_checked(if has_epochs { 36 } else { 12 }) else { return Ok(None) };
        let decode = || {
            if !has_epochs {
                return Some(Self { position: i64_at(head, 0)?, len: length_at(head, 8)?, control: None });
            }
            let control = Some((epoch_at(head, 16)?, i64_at(head, 28)?));
            (i32_at(head, 0)? == TRANSFER).then_some(Self {
                position: i64_at(head, 8)?,
                len: length_at(head, 4)?,
                control,
            })
        };
        let header = decode().filter(|header| (-1..i64::MAX / 2).contains(&header.position)).ok_or(MALFORMED)?;
        let Some((body, rest)) = rest.split_at_checked(header.len) else { return Ok(None) };
        *input = rest;
        Ok(Some((header, body)))
    }
}

/// Writes a slave's report of its log position.
pub(super) fn write_report(position: i64, has_epochs: bool, out: &mut Vec<u8>) {
    if has_epochs {
        out.extend(TRANSFER.to_be_bytes());
    }
    out.extend(position.to_be_bytes());
}

/// Removes the next report from `input`, if it is complete.
pub(super) fn take_report(input: &mut Vec<u8>, has_epochs: bool) -> Attempt<Option<i64>> {
    let at = if has_epochs { 4 } else { 0 };
    let Some(position) = i64_at(input, at) else { return Ok(None) };
    if position < 0 || has_epochs && i32_at(input, 0) != Some(TRANSFER) {
        return Err(MALFORMED.into());
    }
    input.drain(..at + 8);
    Ok(Some(position))
}

pub(super) async fn take(stream: &mut ByteStream, count: usize) -> Attempt<Vec<u8>> {
    stream.fill(count).await?;
    Ok(stream.input.drain(..count).collect())
}

async fn take_handshake(stream: &mut ByteStream, count: usize) -> Attempt<Vec<u8>> {
    stream.fill(4).await?;
    if i32_at(&stream.input, 0) == Some(HANDSHAKE) { take(stream, count).await } else { Err(MALFORMED.into()) }
}

fn length_at(bytes: &[u8], at: usize) -> Option<usize> {
    usize::try_from(i32_at(bytes, at)?).ok().filter(|len| *len <= MAX_BODY_BYTES)
}

fn epoch_at(bytes: &[u8], at: usize) -> Option<Epoch> {
    Some(Epoch { number: i32_at(bytes, at)?, start: i64_at(bytes, at + 4)? })
}

fn write_epoch(epoch: Epoch, out: &mut Vec<u8>) {
    out.extend(epoch.number.to_be_bytes());
    out.extend(epoch.start.to_be_bytes());
}
