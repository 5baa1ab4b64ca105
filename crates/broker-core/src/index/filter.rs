//! A Bloom filter in which a key touches one cache line.

const BITS_PER_KEY: u64 = 12;
const BLOCK_BYTES: usize = 64;
const PROBES: u32 = 6;

#[derive(Debug)]
pub(super) struct Filter(pub(super) Vec<u8>);

impl Filter {
    pub(super) fn for_keys(count: u64) -> Self {
        Self(vec![0; (count * BITS_PER_KEY).div_ceil(8 * BLOCK_BYTES as u64).max(1) as usize * BLOCK_BYTES])
    }

    pub(super) fn add(&mut self, key: u64) {
        self.bits(key).for_each(|(byte, mask)| self.0[byte] |= mask);
    }

    pub(super) fn may_have(&self, key: u64) -> bool {
        self.bits(key).all(|(byte, mask)| self.0.get(byte).is_none_or(|bits| bits & mask != 0))
    }

    /// The high bits of the key choose the block, so that sorted keys fill the filter from start to end.
    fn bits(&self, key: u64) -> impl Iterator<Item = (usize, u8)> + use<> {
        let block = scaled(key, (self.0.len() / BLOCK_BYTES) as u64) as usize * BLOCK_BYTES;
        let mixed = key.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        (0..PROBES)
            .map(move |probe| (mixed >> (55 - 9 * probe)) as usize % 512)
            .map(move |bit| (block + bit / 8, 1 << (bit % 8)))
    }
}

/// The place of an evenly distributed key among `count`.
pub(super) fn scaled(key: u64, count: u64) -> u64 {
    ((u128::from(key) * u128::from(count)) >> 64) as u64
}
