//! The blocks of a compressed connection.

use rocketmq_codec::compression::wire::{Inflater, MAX_BLOCK_BYTES, compress};

/// Any bytes are refused or inflate within the limit, wherever the reads end. Compressed, they come back the same.
pub fn wire(bytes: &[u8]) {
    let read_bytes = bytes.last().map_or(1, |last| usize::from(*last) + 1);
    assert_eq!(inflate(bytes, read_bytes), inflate(bytes, bytes.len().max(1)));
    let mut blocks = Vec::new();
    compress(bytes, &mut blocks);
    assert_eq!(inflate(&blocks, read_bytes), (bytes.to_vec(), true));
}

/// The plain bytes, and whether no block was refused.
fn inflate(blocks: &[u8], read_bytes: usize) -> (Vec<u8>, bool) {
    let (mut inflater, mut plain) = (Inflater::default(), Vec::new());
    for read in blocks.chunks(read_bytes) {
        inflater.received().extend_from_slice(read);
        while inflater.has_block() {
            let before = plain.len();
            if inflater.inflate(1, &mut plain).is_err() {
                assert_eq!(plain.len(), before);
                return (plain, false);
            }
            assert!((1..=MAX_BLOCK_BYTES).contains(&(plain.len() - before)));
        }
    }
    (plain, true)
}
