//! The compression of one direction of a connection, which Apache's programs do not have. Big endian.
//!
//! ```text
//! stream   what was sent before | MARK | block...
//! block    u32 stored bytes | u32 plain bytes | an LZ4 block, or the plain bytes if both lengths are the same
//! ```
//!
//! Blocks know nothing of frames, and none refers to another.

use lz4_flex::block::{decompress_into, get_maximum_output_size};

use super::lz4::compress_block;
use super::{SCRATCH, at_least};
use crate::bytes::Reader;

/// Stands where a frame would begin, and says that blocks follow. As the length of a frame it would be negative.
pub const MARK: [u8; 4] = *b"\x80LZ4";
/// The most plain bytes of a block. LZ4 looks no further back.
pub const MAX_BLOCK_BYTES: usize = 64 * 1024;
const HEAD_BYTES: usize = 8;

/// Bytes that are no block. The stream cannot be followed any further.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BlockError {
    /// Nothing was allocated for them.
    #[error("a compressed block of {stored} bytes announces {plain} plain bytes; the limit is {MAX_BLOCK_BYTES}")]
    Lengths {
        /// What it takes on the wire.
        stored: u32,
        /// What it would inflate to.
        plain: u32,
    },
    /// It is no LZ4, or has another length than it announces.
    #[error("a compressed block does not inflate to its {0} bytes")]
    Content(usize),
}

/// Appends `plain` to `out` as blocks. Returns by how many bytes those that have shrunk are shorter.
pub fn compress(plain: &[u8], out: &mut Vec<u8>) -> usize {
    let mut scratch = SCRATCH.take();
    let room = at_least(&mut scratch, get_maximum_output_size(MAX_BLOCK_BYTES));
    let mut saved_bytes = 0;
    for block in plain.chunks(MAX_BLOCK_BYTES) {
        let stored = match compress_block(block, room) {
            Ok(bytes) if bytes < block.len() => room.split_at(bytes).0,
            // It can only fail for lack of room, and then the block has not shrunk.
            Ok(_) | Err(_) => block,
        };
        out.extend_from_slice(&(stored.len() as u32).to_be_bytes());
        out.extend_from_slice(&(block.len() as u32).to_be_bytes());
        out.extend_from_slice(stored);
        saved_bytes += block.len() - stored.len();
    }
    SCRATCH.set(scratch);
    saved_bytes
}

/// Turns the blocks that arrive back into plain bytes.
#[derive(Debug, Default)]
pub struct Inflater {
    received: Vec<u8>,
    inflated_to: usize,
}

impl Inflater {
    /// The buffer to which arriving bytes are appended.
    pub fn received(&mut self) -> &mut Vec<u8> {
        self.received.drain(..self.inflated_to);
        self.inflated_to = 0;
        &mut self.received
    }

    /// The bytes that have arrived and are not inflated yet.
    pub fn waiting_bytes(&self) -> usize {
        self.received.len() - self.inflated_to
    }

    /// Whether [`inflate`](Self::inflate) has a result without further bytes.
    pub fn has_block(&self) -> bool {
        !matches!(self.next_block(), Ok(None))
    }

    /// Appends complete blocks to `out` until it has grown by `enough_bytes`. It takes less than
    /// [`MAX_BLOCK_BYTES`] beyond that, however well the blocks are compressed.
    ///
    /// # Errors
    /// [`BlockError`] if the first block is malformed. A later one ends this call, and fails the next.
    pub fn inflate(&mut self, enough_bytes: usize, out: &mut Vec<u8>) -> Result<(), BlockError> {
        let start = out.len();
        while out.len() - start < enough_bytes {
            match self.inflate_block(out) {
                Ok(true) => {}
                Err(error) if out.len() == start => return Err(error),
                Ok(false) | Err(_) => break,
            }
        }
        Ok(())
    }

    /// False if the next block is not complete.
    fn inflate_block(&mut self, out: &mut Vec<u8>) -> Result<bool, BlockError> {
        let Some((stored, plain_bytes)) = self.next_block()? else { return Ok(false) };
        if stored.len() == plain_bytes {
            out.extend_from_slice(stored);
        } else {
            let start = out.len();
            out.resize(start + plain_bytes, 0);
            if decompress_into(stored, out.split_at_mut(start).1).ok() != Some(plain_bytes) {
                out.truncate(start);
                return Err(BlockError::Content(plain_bytes));
            }
        }
        self.inflated_to += HEAD_BYTES + stored.len();
        Ok(true)
    }

    /// The stored bytes of the next block and its plain length, if it is complete.
    fn next_block(&self) -> Result<Option<(&[u8], usize)>, BlockError> {
        let mut reader = Reader::new(self.received.split_at(self.inflated_to).1);
        let mut length = || reader.array().map(u32::from_be_bytes);
        let (Some(stored), Some(plain)) = (length(), length()) else { return Ok(None) };
        if stored == 0 || stored > plain || plain as usize > MAX_BLOCK_BYTES {
            return Err(BlockError::Lengths { stored, plain });
        }
        Ok(reader.bytes(stored as usize).map(|stored| (stored, plain as usize)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inflater_of(bytes: &[u8]) -> Inflater {
        Inflater { received: bytes.to_vec(), inflated_to: 0 }
    }

    #[test]
    fn bytes_that_do_not_shrink_are_sent_as_they_are() {
        let mut blocks = Vec::new();
        assert_eq!(compress(b"abc", &mut blocks), 0);
        assert_eq!(blocks, b"\0\0\0\x03\0\0\0\x03abc");
    }

    #[test]
    fn a_call_inflates_no_more_than_it_is_asked_for_and_one_block() {
        let (plain, mut blocks, mut out) = (vec![7; 100 * MAX_BLOCK_BYTES], Vec::new(), Vec::new());
        compress(&plain, &mut blocks);
        let mut inflater = inflater_of(&blocks);
        assert_eq!(inflater.inflate(MAX_BLOCK_BYTES + 1, &mut out), Ok(()));
        assert_eq!(out.len(), 2 * MAX_BLOCK_BYTES);
        assert!(inflater.has_block());
    }

    #[test]
    fn a_length_above_the_limit_is_refused_before_its_bytes_arrive() {
        let mut out = Vec::new();
        let refused = inflater_of(b"\0\0\0\x10\0\x01\0\x01").inflate(1, &mut out);
        assert_eq!(refused, Err(BlockError::Lengths { stored: 16, plain: 65_537 }));
        assert_eq!(out.capacity(), 0);
    }

    #[test]
    fn the_blocks_before_a_malformed_one_are_delivered() {
        let mut out = Vec::new();
        let mut inflater = inflater_of(b"\0\0\0\x01\0\0\0\x01a\0\0\0\x01\0\0\0\x09\xff");
        assert_eq!((inflater.inflate(100, &mut out), &*out), (Ok(()), &b"a"[..]));
        assert_eq!(inflater.inflate(100, &mut out), Err(BlockError::Content(9)));
    }
}
