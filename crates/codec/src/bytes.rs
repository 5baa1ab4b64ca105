//! A cursor over big-endian bytes that returns `None` instead of reading past the end, and UTF-8 decoding.

use std::borrow::Cow;
use std::str;

/// Bytes as text; what is not UTF-8 becomes U+FFFD, as Java's `new String(bytes, UTF_8)` does it.
#[inline]
pub(crate) fn text(bytes: &[u8]) -> Cow<'_, str> {
    // Nearly all text is ASCII, which takes a fraction of the time to check.
    if bytes.is_ascii() {
        // SAFETY: ASCII is UTF-8.
        return Cow::Borrowed(unsafe { str::from_utf8_unchecked(bytes) });
    }
    // It checks whole words, which `String::from_utf8_lossy` does not.
    str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

/// Reads big-endian values from the front of a slice.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    #[inline]
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    #[inline]
    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    pub(crate) fn bytes(&mut self, len: usize) -> Option<&'a [u8]> {
        let (head, tail) = self.rest.split_at_checked(len)?;
        self.rest = tail;
        Some(head)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, tail) = self.rest.split_first_chunk::<N>()?;
        self.rest = tail;
        Some(*head)
    }

    #[inline]
    pub(crate) fn u8(&mut self) -> Option<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    #[inline]
    pub(crate) fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    #[inline]
    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    #[inline]
    pub(crate) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// An `i32` length and that many bytes; a negative or overlong length is `None`.
    pub(crate) fn i32_prefixed(&mut self) -> Option<&'a [u8]> {
        let len = self.i32()?;
        self.bytes(usize::try_from(len).ok()?)
    }

    /// An `i16` length and that many bytes; a negative or overlong length is `None`.
    pub(crate) fn i16_prefixed(&mut self) -> Option<&'a [u8]> {
        let len = self.i16()?;
        self.bytes(usize::try_from(len).ok()?)
    }
}

/// The `i32` at `at`, if it is there.
#[inline]
pub fn i32_at(bytes: &[u8], at: usize) -> Option<i32> {
    bytes.get(at..)?.first_chunk().copied().map(i32::from_be_bytes)
}

/// The `i64` at `at`, if it is there.
#[inline]
pub fn i64_at(bytes: &[u8], at: usize) -> Option<i64> {
    bytes.get(at..)?.first_chunk().copied().map(i64::from_be_bytes)
}

/// Overwrites the bytes from `at`; does nothing when they are not all there.
#[inline]
pub(crate) fn overwrite(bytes: &mut [u8], at: usize, value: &[u8]) {
    if let Some(target) = bytes.get_mut(at..).and_then(|tail| tail.get_mut(..value.len())) {
        target.copy_from_slice(value);
    }
}

/// How many bytes [`low_bytes`] looks at.
pub(crate) const BLOCK_BYTES: usize = 64;

/// A bit for each byte below 4 in the block that begins at `start`. The end of `bytes` counts as such a byte.
#[inline]
pub(crate) fn low_bytes(bytes: &[u8], start: usize) -> u64 {
    let rest = bytes.get(start..).unwrap_or_default();
    if let Some(block) = rest.first_chunk() {
        return low_bytes_of(block);
    }
    let found = match bytes.last_chunk() {
        // In two steps, because nothing may be left of it.
        Some(last) => low_bytes_of(last) >> (BLOCK_BYTES - 1 - rest.len()) >> 1,
        None => {
            let mut padded = [u8::MAX; BLOCK_BYTES];
            overwrite(&mut padded, 0, rest);
            low_bytes_of(&padded)
        }
    };
    found | 1 << rest.len()
}

/// It has no branch, and its comparisons are vectorized.
#[inline]
fn low_bytes_of(block: &[u8; BLOCK_BYTES]) -> u64 {
    /// A multiplication by this gathers the lowest bits of eight bytes in the highest byte.
    const GATHER: u64 = 0x0102_0408_1020_4080;
    let mut flags = *block;
    flags.iter_mut().for_each(|byte| *byte = u8::from(*byte < 4));
    let (words, _) = flags.as_chunks::<8>();
    words.iter().rev().fold(0, |found, word| found << 8 | u64::from_le_bytes(*word).wrapping_mul(GATHER) >> 56)
}

/// The position of the first of two byte values. Scans eight bytes at a time: the strings are too short for a
/// vectorised search to pay off.
#[inline]
pub(crate) fn find_either(bytes: &[u8], first: u8, second: u8) -> Option<usize> {
    const ONES: u64 = 0x0101_0101_0101_0101;
    // Sets the top bit of the lowest zero byte (and maybe of bytes above it, which do not matter here).
    let zeros = |word: u64| word.wrapping_sub(ONES) & !word & (ONES << 7);
    let (words, tail) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = zeros(word ^ (ONES * u64::from(first))) | zeros(word ^ (ONES * u64::from(second)));
        if found != 0 {
            return Some(index * 8 + found.trailing_zeros() as usize / 8);
        }
    }
    let at = tail.iter().position(|byte| *byte == first || *byte == second)?;
    Some(bytes.len() - tail.len() + at)
}
