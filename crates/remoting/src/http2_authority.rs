//! Overwrites the `:authority` of HTTP/2 requests, which nothing here uses.
//!
//! A client on gRPC's C core (Python, C++) that has several addresses sends all of them there, as `10.0.0.1:8081,10.0.0.2:8081`. The
//! h2 crate resets such a request and has no option to accept it. That core writes name and value as plain HPACK literals, so the
//! value can be replaced in place. Its length stays, and with it the state of HPACK's table.

const PREFACE_BYTES: usize = 24;
const FRAME_HEAD_BYTES: usize = 9;
const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;
/// The header name with its length prefix.
const NAME: &[u8] = b"\x0a:authority";

/// Follows the bytes that a client sends, however they are split into reads.
pub(crate) struct AuthorityMask {
    head: [u8; FRAME_HEAD_BYTES],
    head_bytes: usize,
    /// What is left of the current frame's payload.
    payload_bytes: usize,
    is_header_block: bool,
    field: Field,
}

#[derive(Clone, Copy)]
enum Field {
    /// This many bytes of [`NAME`] have matched.
    Name(usize),
    /// The value is too long for a length of one byte.
    LongLength { length: usize, shift: u32 },
    /// This many bytes are left to overwrite.
    Value(usize),
}

impl AuthorityMask {
    pub(crate) fn new() -> Self {
        let head = [0; FRAME_HEAD_BYTES];
        Self { head, head_bytes: 0, payload_bytes: PREFACE_BYTES, is_header_block: false, field: Field::Name(0) }
    }

    pub(crate) fn apply(&mut self, mut bytes: &mut [u8]) {
        while !bytes.is_empty() {
            let is_payload = self.payload_bytes > 0;
            let count =
                if is_payload { self.payload_bytes } else { FRAME_HEAD_BYTES - self.head_bytes }.min(bytes.len());
            let (part, rest) = bytes.split_at_mut(count);
            bytes = rest;
            if !is_payload {
                self.read_head(part);
                continue;
            }
            self.payload_bytes -= count;
            if self.is_header_block {
                part.iter_mut().for_each(|byte| self.field = self.field.next(byte));
            }
        }
    }

    fn read_head(&mut self, part: &[u8]) {
        self.head[self.head_bytes..][..part.len()].copy_from_slice(part);
        self.head_bytes = (self.head_bytes + part.len()) % FRAME_HEAD_BYTES;
        if self.head_bytes == 0 {
            let [high, middle, low, kind, ..] = self.head;
            self.payload_bytes = u32::from_be_bytes([0, high, middle, low]) as usize;
            self.is_header_block = matches!(kind, HEADERS | CONTINUATION);
            if kind == HEADERS {
                self.field = Field::Name(0);
            }
        }
    }
}

impl Field {
    fn next(self, byte: &mut u8) -> Self {
        let (bits, has_top_bit) = (usize::from(*byte & 0x7f), *byte & 0x80 != 0);
        match self {
            Self::Name(matched) if matched < NAME.len() && *byte == NAME[matched] => Self::Name(matched + 1),
            // With the top bit, the value is Huffman coded.
            Self::Name(matched) if matched == NAME.len() && !has_top_bit => {
                if bits == 0x7f {
                    Self::LongLength { length: bits, shift: 0 }
                } else {
                    Self::Value(bits)
                }
            }
            Self::LongLength { length, shift } if shift <= 14 => {
                let length = length + (bits << shift);
                if has_top_bit { Self::LongLength { length, shift: shift + 7 } } else { Self::Value(length) }
            }
            Self::Value(left @ 1..) => {
                *byte = b'x';
                Self::Value(left - 1)
            }
            _ => Self::Name(usize::from(*byte == NAME[0])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection(authority: &str) -> Vec<u8> {
        let frame = |kind, payload: &[u8]| {
            [&(payload.len() as u32).to_be_bytes()[1..], &[kind, 0, 0, 0, 0, 1], payload].concat()
        };
        let length = authority.len() as u8;
        let length = if length < 127 { vec![length] } else { vec![127, length - 127] };
        let block = [b"\x40", NAME, &length, authority.as_bytes(), b"\x40\x02te\x08trailers"].concat();
        let data = frame(0, b"\x40\x0a:authority\x03a,b");
        [
            vec![b'P'; PREFACE_BYTES],
            frame(4, b""),
            frame(HEADERS, &block[..20]),
            frame(CONTINUATION, &block[20..]),
            data,
        ]
        .concat()
    }

    #[test]
    fn only_the_authority_is_overwritten_however_the_bytes_are_split() {
        for authority in ["10.0.0.1:8081,10.0.0.2:8081".to_owned(), "10.0.0.1:8081,".repeat(12)] {
            for read_bytes in 1..300 {
                let (mut bytes, mut mask) = (connection(&authority), AuthorityMask::new());
                bytes.chunks_mut(read_bytes).for_each(|read| mask.apply(read));
                assert_eq!(bytes, connection(&"x".repeat(authority.len())), "{read_bytes}");
            }
        }
    }
}
