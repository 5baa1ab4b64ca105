//! Deflate with the zlib wrapper (`ZlibCompressor.java`).

use std::cell::RefCell;
use std::io::Read;

use flate2::bufread::MultiGzDecoder;
use flate2::{Decompress, FlushDecompress, Status};
use libdeflater::{CompressionLvl, Compressor};

use super::{CompressionError, CompressionType, at_least, next_room};

/// No zlib stream begins with these bytes.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

thread_local! {
    /// Inflating state is tens of kilobytes; one per thread serves all bodies.
    static INFLATE: RefCell<Decompress> = RefCell::new(Decompress::new(true));
    /// Deflating state is hundreds of kilobytes, and costs more to map and clear than compressing a small body; cached
    /// with its level.
    static DEFLATE: RefCell<Option<(CompressionLvl, Compressor)>> = const { RefCell::new(None) };
}

fn malformed(what: impl ToString) -> CompressionError {
    CompressionError::Malformed { kind: CompressionType::Zlib, what: what.to_string() }
}

pub(super) fn compress(data: &[u8], level: i32, scratch: &mut Vec<u8>) -> Result<usize, String> {
    let level = CompressionLvl::new(level.clamp(0, 9)).map_err(|error| format!("{error:?}"))?;
    DEFLATE.with_borrow_mut(|kept| {
        kept.take_if(|(kept_level, _)| *kept_level != level);
        let (_, compressor) = kept.get_or_insert_with(|| (level, Compressor::new(level)));
        let out = at_least(scratch, compressor.zlib_compress_bound(data.len()));
        compressor.zlib_compress(data, out).map_err(|error| error.to_string())
    })
}

pub(super) fn decompress(data: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Result<(), CompressionError> {
    // Apache's proxy stores the gzip of gRPC clients under the flag of zlib.
    if data.starts_with(&GZIP_MAGIC) {
        return gunzip(data, max_bytes, out);
    }
    let start = out.len();
    INFLATE.with_borrow_mut(|state| {
        state.reset(true);
        loop {
            let done = out.len() - start;
            if done > max_bytes {
                return Err(CompressionError::TooLarge { max: max_bytes });
            }
            if out.capacity() == out.len() {
                out.reserve(next_room(done, data.len(), max_bytes));
            }
            let consumed = usize::try_from(state.total_in()).unwrap_or(usize::MAX);
            let rest = data.get(consumed..).unwrap_or_default();
            let status = state.decompress_vec(rest, out, FlushDecompress::Finish).map_err(malformed)?;
            let produced = out.len() - start > done;
            match status {
                Status::StreamEnd if out.len() - start > max_bytes => {
                    return Err(CompressionError::TooLarge { max: max_bytes });
                }
                Status::StreamEnd => return Ok(()),
                _ if !produced && out.capacity() > out.len() => return Err(malformed("it ends early")),
                _ => {}
            }
        }
    })
}

fn gunzip(data: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Result<(), CompressionError> {
    let mut decoder = MultiGzDecoder::new(data).take((max_bytes as u64).saturating_add(1));
    let length = decoder.read_to_end(out).map_err(malformed)?;
    if length > max_bytes { Err(CompressionError::TooLarge { max: max_bytes }) } else { Ok(()) }
}
