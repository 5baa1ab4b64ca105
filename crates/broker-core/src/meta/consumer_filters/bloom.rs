//! Which bits a group has in the bit map that Apache's broker can store with each message (`filter/util/BloomFilter.java`).

use serde::{Deserialize, Serialize};

/// Total bits and bits per group, for `maxErrorRateOfBloomFilter` 20 and `expectConsumerNumUseFilter` 32.
const BITS: i32 = 112;
const BITS_OF_GROUP: i32 = 3;

/// `BloomFilterData.java`
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct BloomFilterData {
    bit_num: i32,
    bit_pos: Vec<i32>,
}

impl BloomFilterData {
    /// `BloomFilter#generate`
    pub(super) fn of(text: &str) -> Self {
        let hash = murmur3(text.as_bytes());
        let (low, high) = (hash as i32, (hash >> 32) as i32);
        let position = |i: i32| {
            let combined = low.wrapping_add(i.wrapping_mul(high));
            (if combined < 0 { !combined } else { combined }) % BITS
        };
        Self { bit_num: BITS, bit_pos: (1..=BITS_OF_GROUP).map(position).collect() }
    }
}

/// The first half of MurmurHash3 x64 128 with seed 0 (`Hashing.murmur3_128().hashString(...).asLong()` of Guava).
fn murmur3(bytes: &[u8]) -> u64 {
    const C1: u64 = 0x87c3_7b91_1142_53d5;
    const C2: u64 = 0x4cf5_ad43_2745_937f;
    let first = |half: u64| half.wrapping_mul(C1).rotate_left(31).wrapping_mul(C2);
    let second = |half: u64| half.wrapping_mul(C2).rotate_left(33).wrapping_mul(C1);
    let halves = |block: &[u8]| {
        let mut padded = [0; 16];
        padded[..block.len()].copy_from_slice(block);
        let both = u128::from_le_bytes(padded);
        (both as u64, (both >> 64) as u64)
    };
    let (mut h1, mut h2) = (0_u64, 0_u64);
    let (blocks, rest) = bytes.as_chunks::<16>();
    for block in blocks {
        let (k1, k2) = halves(block);
        h1 = (h1 ^ first(k1)).rotate_left(27).wrapping_add(h2).wrapping_mul(5).wrapping_add(0x52dc_e729);
        h2 = (h2 ^ second(k2)).rotate_left(31).wrapping_add(h1).wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }
    let (k1, k2) = halves(rest);
    let length = bytes.len() as u64;
    h1 ^= first(k1) ^ length;
    h2 ^= second(k2) ^ length;
    h1 = h1.wrapping_add(h2);
    h2 = h2.wrapping_add(h1);
    mixed(h1).wrapping_add(mixed(h2))
}

fn mixed(mut hash: u64) -> u64 {
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_the_bits_that_apaches_broker_gives_it() {
        let data = BloomFilterData::of("SQLConsumerGroupName#vjr-points-mall-topic");
        assert_eq!((data.bit_num, data.bit_pos), (112, vec![14, 59, 39]));
        assert_eq!(murmur3(b"hello"), 0xcbd8_a7b3_41bd_9b02);
    }
}
