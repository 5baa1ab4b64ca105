//! A map whose keys are hashes already.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};

pub(crate) type KeyMap<V> = HashMap<u64, V, Seeds>;

/// Senders choose what is hashed, so they must not know which keys share a bucket.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Seeds([u64; 2]);

impl Default for Seeds {
    fn default() -> Self {
        let random = RandomState::new();
        Self([random.hash_one(0), random.hash_one(1) | 1])
    }
}

impl BuildHasher for Seeds {
    type Hasher = Mixer;

    fn build_hasher(&self) -> Mixer {
        let Self([state, factor]) = *self;
        Mixer { state, factor }
    }
}

pub(crate) struct Mixer {
    state: u64,
    factor: u64,
}

impl Hasher for Mixer {
    fn finish(&self) -> u64 {
        self.state
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64((*byte).into()));
    }

    fn write_u64(&mut self, key: u64) {
        let product = u128::from(self.state ^ key) * u128::from(self.factor);
        self.state = (product >> 64) as u64 ^ product as u64;
    }
}
