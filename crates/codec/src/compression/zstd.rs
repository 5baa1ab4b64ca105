//! Zstandard (`ZstdCompressor.java`).

use std::cell::{Cell, RefCell};

use zstd::zstd_safe::{self, CCtx, DCtx};

use super::{CompressionError, CompressionType, at_least, next_room};

/// `ZSTD_error_dstSize_tooSmall`: error codes are small negative numbers in a `size_t`.
const DESTINATION_TOO_SMALL: usize = 0_usize.wrapping_sub(70);
/// High levels take tens of megabytes for a large body, which a thread should not keep.
const MAX_KEPT_ENCODER_BYTES: usize = 4 * 1024 * 1024;

thread_local! {
    /// A new one has to allocate and clear its tables.
    static ENCODER: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
    /// Decoding state is over a hundred kilobytes; one per thread serves all bodies.
    static CONTEXT: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

pub(super) fn compress(data: &[u8], level: i32, scratch: &mut Vec<u8>) -> Result<usize, String> {
    let mut encoder = ENCODER.take().or_else(CCtx::try_create).ok_or("out of memory")?;
    let out = at_least(scratch, zstd_safe::compress_bound(data.len()));
    let bytes = encoder.compress(out, data, level.clamp(1, 22)).map_err(zstd_safe::get_error_name)?;
    if encoder.sizeof() <= MAX_KEPT_ENCODER_BYTES {
        ENCODER.set(Some(encoder));
    }
    Ok(bytes)
}

/// Decodes in one call into an estimated size, and retries with more if that was too small. Unlike the streaming
/// decoder this needs no window buffer, whose size the data would dictate.
pub(super) fn decompress(data: &[u8], max_bytes: usize, out: &mut Vec<u8>) -> Result<(), CompressionError> {
    let declared = match zstd_safe::get_frame_content_size(data) {
        Ok(Some(declared)) if declared > max_bytes as u64 => return Err(CompressionError::TooLarge { max: max_bytes }),
        Ok(declared) => declared.and_then(|declared| usize::try_from(declared).ok()),
        Err(_) => None,
    };
    if data.is_empty() {
        // The library accepts empty input as zero frames.
        let what = "it is empty".to_owned();
        return Err(CompressionError::Malformed { kind: CompressionType::Zstd, what });
    }
    let start = out.len();
    let mut room = next_room(0, data.len(), max_bytes);
    if let Some(declared) = declared {
        room = room.min(declared);
    }
    loop {
        out.resize(start + room, 0);
        let target = out.get_mut(start..).unwrap_or_default();
        match CONTEXT.with_borrow_mut(|context| context.decompress(target, data)) {
            Ok(length) if length <= max_bytes => {
                out.truncate(start + length);
                return Ok(());
            }
            Ok(_) => return Err(CompressionError::TooLarge { max: max_bytes }),
            Err(DESTINATION_TOO_SMALL) if room > max_bytes => {
                return Err(CompressionError::TooLarge { max: max_bytes });
            }
            Err(DESTINATION_TOO_SMALL) => room += next_room(room, data.len(), max_bytes),
            Err(code) => {
                let what = zstd_safe::get_error_name(code).to_owned();
                return Err(CompressionError::Malformed { kind: CompressionType::Zstd, what });
            }
        }
    }
}
