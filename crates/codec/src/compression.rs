//! Compression of message bodies with zlib, LZ4 frames or ZSTD (`common/compression/*.java`), and of the [`wire`].

mod lz4;
pub mod wire;
mod zlib;
mod zstd;

use std::cell::Cell;

use crate::message::sys_flag;

/// A thread keeps an output buffer up to this size.
const MAX_SCRATCH_BYTES: usize = 256 * 1024;

thread_local! {
    /// The compressors need initialized memory of the worst case's size, which is zeroed only once this way.
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// A way to compress a body (`CompressionType.java`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompressionType {
    /// LZ4 frame format.
    Lz4,
    /// Zstandard.
    Zstd,
    /// Deflate with zlib header and checksum; what the compressed flag means without type bits.
    Zlib,
}

/// A body that cannot be inflated, or a failing compressor.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum CompressionError {
    /// The inflated body would be larger than allowed.
    #[error("inflated body is above the limit of {max} bytes")]
    TooLarge {
        /// The limit.
        max: usize,
    },
    /// The data does not match the flag's compression type.
    #[error("malformed {kind:?} data: {what}")]
    Malformed {
        /// What they should be.
        kind: CompressionType,
        /// The decoder's error message.
        what: String,
    },
    /// Undefined type bits in the sysFlag.
    #[error("unknown compression type {0} in the sysFlag")]
    UnknownType(i32),
    /// The compressor failed, which for in-memory data means it ran out of memory or was given a bad level.
    #[error("cannot compress with {kind:?}: {what}")]
    Compress {
        /// The compressor.
        kind: CompressionType,
        /// The compressor's error message.
        what: String,
    },
}

impl CompressionType {
    /// The type bits for a sysFlag, to be set together with [`sys_flag::COMPRESSED`].
    pub fn sys_flag(self) -> i32 {
        match self {
            CompressionType::Lz4 => sys_flag::COMPRESSION_LZ4,
            CompressionType::Zstd => sys_flag::COMPRESSION_ZSTD,
            CompressionType::Zlib => sys_flag::COMPRESSION_ZLIB,
        }
    }
}

/// How a body with this sysFlag is compressed; `None` when it is not. Type bits of zero mean zlib, as before types were known.
///
/// # Errors
/// [`CompressionError::UnknownType`] for undefined type bits.
pub fn from_sys_flag(flag: i32) -> Result<Option<CompressionType>, CompressionError> {
    if flag & sys_flag::COMPRESSED == 0 {
        return Ok(None);
    }
    match flag & sys_flag::COMPRESSION_TYPE_MASK {
        sys_flag::COMPRESSION_LZ4 => Ok(Some(CompressionType::Lz4)),
        sys_flag::COMPRESSION_ZSTD => Ok(Some(CompressionType::Zstd)),
        0 | sys_flag::COMPRESSION_ZLIB => Ok(Some(CompressionType::Zlib)),
        other => Err(CompressionError::UnknownType(other >> 8)),
    }
}

/// Compresses. `level` is that of zlib (0 to 9) and zstd (1 to 22), values beyond are clamped; LZ4 has none, as in Java.
///
/// # Errors
/// [`CompressionError::Compress`].
pub fn compress(kind: CompressionType, level: i32, data: &[u8]) -> Result<Vec<u8>, CompressionError> {
    with_compressed(kind, level, data, <[u8]>::to_vec)
}

/// [`compress`] without an allocation: `read` borrows the result.
pub(crate) fn with_compressed<T>(
    kind: CompressionType,
    level: i32,
    data: &[u8],
    read: impl FnOnce(&[u8]) -> T,
) -> Result<T, CompressionError> {
    let mut scratch = SCRATCH.take();
    let bytes = match kind {
        CompressionType::Lz4 => lz4::compress(data, &mut scratch).map_err(|error| error.to_string()),
        CompressionType::Zstd => zstd::compress(data, level, &mut scratch),
        CompressionType::Zlib => zlib::compress(data, level, &mut scratch),
    };
    let bytes = bytes.map_err(|what| CompressionError::Compress { kind, what })?;
    let result = read(scratch.split_at(bytes).0);
    if scratch.len() <= MAX_SCRATCH_BYTES {
        SCRATCH.set(scratch);
    }
    Ok(result)
}

/// At least `bytes` of `scratch`, with any content.
fn at_least(scratch: &mut Vec<u8>, bytes: usize) -> &mut [u8] {
    if scratch.len() < bytes {
        *scratch = vec![0; bytes];
    }
    scratch
}

/// Inflates. Memory grows with what is really inflated, never with what the data claims.
///
/// # Errors
/// [`CompressionError::TooLarge`] as soon as more than `max_bytes` come out, [`CompressionError::Malformed`] for
/// corrupt or truncated data.
pub fn decompress(kind: CompressionType, data: &[u8], max_bytes: usize) -> Result<Vec<u8>, CompressionError> {
    let mut out = Vec::new();
    decompress_into(kind, data, max_bytes, &mut out)?;
    Ok(out)
}

/// [`decompress`] appending to `out`; on an error `out` is as before.
pub(crate) fn decompress_into(
    kind: CompressionType,
    data: &[u8],
    max_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    let start = out.len();
    let outcome = match kind {
        CompressionType::Lz4 => lz4::decompress(data, max_bytes, out),
        CompressionType::Zstd => zstd::decompress(data, max_bytes, out),
        CompressionType::Zlib => zlib::decompress(data, max_bytes, out),
    };
    if outcome.is_err() {
        out.truncate(start);
    }
    outcome
}

/// How much more output to allocate: doubles the size, by at least a few kilobytes, up to one byte past the limit so
/// that an overflow is detected.
fn next_room(done: usize, data_len: usize, max_bytes: usize) -> usize {
    let wanted = done.max(data_len.saturating_mul(4)).max(4096);
    wanted.min(max_bytes.saturating_sub(done).saturating_add(1))
}
