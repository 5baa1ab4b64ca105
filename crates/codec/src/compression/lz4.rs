//! LZ4 frames (`Lz4Compressor.java`).
//!
//! Frames are taken apart here and only their blocks left to the library: its own frame reader allocates two buffers of the block size
//! that the frame declares, 4 MiB each for everything Java writes, however short the message. Its frame writer
//! allocates about 150 KiB for each body, and copies it, so frames are also put together here.

use std::cell::RefCell;
use std::io::{self, Write};

use lz4_flex::block::{
    CompressError, CompressTable, DecompressError, compress_into_with_table, decompress_into_with_dict,
    get_maximum_output_size,
};
use twox_hash::XxHash32;

use super::{CompressionError, CompressionType, at_least, next_room};
use crate::bytes::Reader;

const MAGIC: u32 = 0x184D_2204;
const SKIPPABLE_MAGIC: u32 = 0x184D_2A50;
/// How far back a block may refer into the ones before.
const WINDOW_BYTES: usize = 65_536;
/// Version 1 with independent blocks, the only kind that Java reads. Only the header has a checksum.
const WRITTEN_FLAGS: u8 = 0x60;
/// The header and the end mark.
const FRAME_BYTES: usize = 11;
/// The length before a block.
const MARK_BYTES: usize = 4;
/// In that length: the block is not compressed.
const RAW_BLOCK: u32 = 1 << 31;

thread_local! {
    static TABLE: RefCell<CompressTable> = RefCell::new(CompressTable::large());
}

fn malformed(what: impl ToString) -> CompressionError {
    CompressionError::Malformed { kind: CompressionType::Lz4, what: what.to_string() }
}

fn cut() -> CompressionError {
    malformed("it ends early")
}

fn block_bytes(size_code: u8) -> usize {
    1 << (2 * size_code + 8)
}

fn header_checksum(descriptor: &[u8]) -> u8 {
    let [_, checksum, ..] = XxHash32::oneshot(0, descriptor).to_le_bytes();
    checksum
}

pub(super) fn compress(data: &[u8], scratch: &mut Vec<u8>) -> io::Result<usize> {
    // 64 KiB, 256 KiB or 4 MiB. Java's reader allocates what the frame declares.
    let size_code = [4, 5].into_iter().find(|code| data.len() <= block_bytes(*code)).unwrap_or(7);
    let blocks = data.chunks(block_bytes(size_code));
    let bound: usize = blocks.clone().map(|block| MARK_BYTES + get_maximum_output_size(block.len())).sum();
    let mut out = at_least(scratch, FRAME_BYTES + bound);
    let capacity = out.len();
    let descriptor = [WRITTEN_FLAGS, size_code << 4];
    out.write_all(&MAGIC.to_le_bytes())?;
    out.write_all(&descriptor)?;
    out.write_all(&[header_checksum(&descriptor)])?;
    for block in blocks {
        out = write_block(block, out)?;
    }
    out.write_all(&[0; MARK_BYTES])?;
    Ok(capacity - out.len())
}

/// Returns how many bytes it has written.
pub(super) fn compress_block(block: &[u8], out: &mut [u8]) -> Result<usize, CompressError> {
    TABLE.with_borrow_mut(|table| compress_into_with_table(block, out, table))
}

/// Returns the rest of `out`.
fn write_block<'o>(block: &[u8], out: &'o mut [u8]) -> io::Result<&'o mut [u8]> {
    let (mark, mut rest) = out.split_at_mut(MARK_BYTES);
    let bytes = compress_block(block, rest).map_err(io::Error::other)?;
    if bytes < block.len() {
        mark.copy_from_slice(&(bytes as u32).to_le_bytes());
        return Ok(rest.split_at_mut(bytes).1);
    }
    mark.copy_from_slice(&(block.len() as u32 | RAW_BLOCK).to_le_bytes());
    rest.write_all(block)?;
    Ok(rest)
}

/// Inflates one frame or several concatenated ones; skippable frames are skipped.
pub(super) fn decompress(data: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Result<(), CompressionError> {
    let mut reader = Reader::new(data);
    let limit = out.len().saturating_add(max_bytes);
    loop {
        match read_u32(&mut reader)? {
            MAGIC => decode_frame(&mut reader, max_bytes, limit, out)?,
            magic if magic & !0xF == SKIPPABLE_MAGIC => {
                let length = read_u32(&mut reader)? as usize;
                reader.bytes(length).ok_or_else(cut)?;
            }
            magic => return Err(malformed(format_args!("bad magic {magic:#010x}"))),
        }
        if reader.remaining() == 0 {
            return Ok(());
        }
    }
}

fn read_u32(reader: &mut Reader<'_>) -> Result<u32, CompressionError> {
    reader.array().map(u32::from_le_bytes).ok_or_else(cut)
}

/// A frame's descriptor.
struct Descriptor {
    linked_blocks: bool,
    block_checksums: bool,
    content_checksum: bool,
    content_bytes: Option<u64>,
    max_block_bytes: usize,
}

fn read_descriptor(reader: &mut Reader<'_>) -> Result<Descriptor, CompressionError> {
    let mut ahead = reader.clone();
    let [flags, block] = ahead.array().ok_or_else(cut)?;
    if flags & 0xC2 != 0x40 || block & 0x8F != 0 {
        return Err(malformed("unknown version or reserved bits"));
    }
    if flags & 0x01 != 0 {
        return Err(malformed("it needs a dictionary"));
    }
    let max_block_bytes = match block >> 4 {
        size @ 4..=7 => block_bytes(size),
        _ => return Err(malformed("unknown block size")),
    };
    let has_content_bytes = flags & 0x08 != 0;
    let described = reader.bytes(if has_content_bytes { 10 } else { 2 }).ok_or_else(cut)?;
    if reader.u8().ok_or_else(cut)? != header_checksum(described) {
        return Err(malformed("bad header checksum"));
    }
    let content_bytes = described.get(2..).and_then(|bytes| bytes.first_chunk()).copied().map(u64::from_le_bytes);
    Ok(Descriptor {
        linked_blocks: flags & 0x20 == 0,
        block_checksums: flags & 0x10 != 0,
        content_checksum: flags & 0x04 != 0,
        content_bytes,
        max_block_bytes,
    })
}

fn decode_frame(
    reader: &mut Reader<'_>,
    max_bytes: usize,
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    let frame = read_descriptor(reader)?;
    let frame_start = out.len();
    loop {
        let mark = read_u32(reader)?;
        if mark == 0 {
            break;
        }
        let block = reader.bytes((mark & !RAW_BLOCK) as usize).ok_or_else(cut)?;
        if block.len() > frame.max_block_bytes {
            return Err(malformed("block is too large"));
        }
        if frame.block_checksums && read_u32(reader)? != XxHash32::oneshot(0, block) {
            return Err(malformed("bad block checksum"));
        }
        if mark & RAW_BLOCK != 0 {
            out.extend_from_slice(block);
        } else {
            let history =
                if frame.linked_blocks { frame_start.max(out.len().saturating_sub(WINDOW_BYTES)) } else { out.len() };
            let room_limit = frame.max_block_bytes.min(limit.saturating_sub(out.len()).saturating_add(1));
            let whole = inflate_block(block, history, room_limit, out)?;
            if !whole && out.len() <= limit {
                return Err(malformed("block inflates to more than the frame declares"));
            }
        }
        if out.len() > limit {
            return Err(CompressionError::TooLarge { max: max_bytes });
        }
    }
    let content = out.get(frame_start..).unwrap_or_default();
    if frame.content_bytes.is_some_and(|bytes| bytes != content.len() as u64) {
        return Err(malformed("content is not as long as declared"));
    }
    if frame.content_checksum && read_u32(reader)? != XxHash32::oneshot(0, content) {
        return Err(malformed("bad content checksum"));
    }
    Ok(())
}

/// Appends an inflated block, at most `room_limit` bytes; whether that was enough.
fn inflate_block(block: &[u8], history: usize, room_limit: usize, out: &mut Vec<u8>) -> Result<bool, CompressionError> {
    let start = out.len();
    let mut room = next_room(0, block.len(), room_limit).min(room_limit);
    loop {
        out.resize(start + room, 0);
        let (before, target) = out.split_at_mut(start);
        let dictionary = before.get(history..).unwrap_or_default();
        match decompress_into_with_dict(block, target, dictionary) {
            Ok(length) => {
                out.truncate(start + length);
                return Ok(true);
            }
            Err(DecompressError::OutputTooSmall { .. }) if room < room_limit => room = (room * 2).min(room_limit),
            Err(DecompressError::OutputTooSmall { .. }) => return Ok(false),
            Err(error) => return Err(malformed(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use lz4_flex::frame::FrameDecoder;

    use super::*;
    use crate::compression::{compress, decompress};

    fn text(bytes: usize) -> Vec<u8> {
        (0..).flat_map(|id| format!(r#"{{"id":{id},"state":"paid"}}"#).into_bytes()).take(bytes).collect()
    }

    fn noise(bytes: usize) -> Vec<u8> {
        (0..).flat_map(|seed| XxHash32::oneshot(seed, &[]).to_le_bytes()).take(bytes).collect()
    }

    #[test]
    fn the_library_reads_a_frame_of_each_block_size() {
        for data in
            [8_192, 0, 1, 65_536, 65_537, 262_145, 100].into_iter().flat_map(|bytes| [text(bytes), noise(bytes)])
        {
            let frame = compress(CompressionType::Lz4, 0, &data).unwrap();
            let size_code = match data.len() {
                ..=65_536 => 0x40,
                65_537..=262_144 => 0x50,
                _ => 0x70,
            };
            assert_eq!(frame.get(4..6), Some([0x60, size_code].as_slice()), "{}", data.len());
            let mut read = Vec::new();
            FrameDecoder::new(frame.as_slice()).read_to_end(&mut read).unwrap();
            assert!(read == data, "{}", data.len());
        }
    }

    #[test]
    fn a_body_of_several_blocks_is_read_back() {
        let data = [noise(block_bytes(7)), text(1_000)].concat();
        let frame = compress(CompressionType::Lz4, 0, &data).unwrap();
        assert!(decompress(CompressionType::Lz4, &frame, data.len()).unwrap() == data);
    }
}
