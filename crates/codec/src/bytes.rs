//! A cursor over big-endian bytes that returns `None` instead of reading past the end, and UTF-8 decoding.

use std::borrow::Cow;
use std::str;

/// Bytes as text; what is not UTF-8 becomes U+FFFD, as Java's `new String(bytes, UTF_8)` does it. Checks whole words first,
/// which `String::from_utf8_lossy` does not.
pub(crate) fn text(bytes: &[u8]) -> Cow<'_, str> {
    str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

/// Reads big-endian values from the front of a slice.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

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

    pub(crate) fn u8(&mut self) -> Option<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    pub(crate) fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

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
pub fn i32_at(bytes: &[u8], at: usize) -> Option<i32> {
    bytes.get(at..)?.first_chunk().copied().map(i32::from_be_bytes)
}

/// The `i64` at `at`, if it is there.
pub fn i64_at(bytes: &[u8], at: usize) -> Option<i64> {
    bytes.get(at..)?.first_chunk().copied().map(i64::from_be_bytes)
}

/// Overwrites the bytes from `at`; does nothing when they are not all there.
pub(crate) fn overwrite(bytes: &mut [u8], at: usize, value: &[u8]) {
    if let Some(target) = bytes.get_mut(at..).and_then(|tail| tail.get_mut(..value.len())) {
        target.copy_from_slice(value);
    }
}

/// Calls `at` with the position of each byte below 4, and with the end. Scans eight bytes at a time: the gaps are too
/// short for a vectorised search to pay off.
#[inline]
pub(crate) fn each_low_byte(bytes: &[u8], mut at: impl FnMut(usize)) {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const LOW_BITS: u64 = ONES * 0x7F;
    let (words, tail) = bytes.as_chunks::<8>();
    // The end looks like a zero byte.
    let last_word = tail.iter().rev().fold(u64::MAX << 8, |word, byte| word << 8 | u64::from(*byte));
    for index in 0..=words.len() {
        let word = words.get(index).map_or(last_word, |word| u64::from_le_bytes(*word)) & (ONES * 0xFC);
        // The top bit of each byte that is zero now, and of no other.
        let mut found = !(((word & LOW_BITS) + LOW_BITS) | word | LOW_BITS);
        while found != 0 {
            at(index * 8 + found.trailing_zeros() as usize / 8);
            found &= found - 1;
        }
    }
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
