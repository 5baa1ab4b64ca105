//! All offsets as of one moment, in buckets. Two such moments share the buckets that have not changed in between, so
//! that copying, hashing and comparing them costs only as much as the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use twox_hash::XxHash32;

use super::finished::Finished;
use super::generation::Generation;

/// Values by `topic@group` and queue id.
pub(super) type ByKey<V = i64> = BTreeMap<String, BTreeMap<i32, V>>;

/// A hash of the offsets in each bucket. Builds that compute them differently only send more.
pub type Digests = BTreeMap<u32, u64>;

/// A part of the protocol.
fn bucket_of(key: &str) -> u32 {
    XxHash32::oneshot(0, key.as_bytes()) % 256
}

/// The offsets, generations and finished messages of the keys that hash to one number.
#[derive(Debug, Default, Clone)]
pub(super) struct Bucket {
    pub(super) committed: ByKey,
    pub(super) generations: ByKey<Generation>,
    pub(super) finished: ByKey<Finished>,
    digest: OnceLock<u64>,
}

impl Bucket {
    fn digest(&self) -> u64 {
        *self.digest.get_or_init(|| {
            let mut hasher = DefaultHasher::new();
            self.committed.iter().for_each(|entry| entry.hash(&mut hasher));
            self.generations.iter().for_each(|entry| entry.hash(&mut hasher));
            self.finished.iter().for_each(|entry| entry.hash(&mut hasher));
            hasher.finish()
        })
    }
}

/// The buckets that are not empty, by their numbers. A clone shares them.
#[derive(Debug, Default, Clone)]
pub(super) struct Buckets(BTreeMap<u32, Arc<Bucket>>);

impl Buckets {
    pub(super) fn new(committed: ByKey, generations: ByKey<Generation>, finished: ByKey<Finished>) -> Self {
        let mut buckets = BTreeMap::<_, Bucket>::new();
        // Neither name can contain the separator, so a key without it is invalid.
        for (key, offsets) in committed.into_iter().filter(|(key, _)| key.contains('@')) {
            buckets.entry(bucket_of(&key)).or_default().committed.insert(key, offsets);
        }
        for (key, generations) in generations.into_iter().filter(|(key, _)| key.contains('@')) {
            buckets.entry(bucket_of(&key)).or_default().generations.insert(key, generations);
        }
        for (key, finished) in finished.into_iter().filter(|(key, _)| key.contains('@')) {
            buckets.entry(bucket_of(&key)).or_default().finished.insert(key, finished);
        }
        Self(buckets.into_iter().map(|(number, bucket)| (number, Arc::new(bucket))).collect())
    }

    /// Sets or removes the values of a key. Clones that share its bucket keep the former ones.
    pub(super) fn put(
        &mut self,
        key: &str,
        committed: Option<&BTreeMap<i32, i64>>,
        generations: Option<&BTreeMap<i32, Generation>>,
        finished: Option<&BTreeMap<i32, Finished>>,
    ) {
        let number = bucket_of(key);
        let bucket = Arc::make_mut(self.0.entry(number).or_default());
        bucket.digest.take();
        put_queues(&mut bucket.committed, key, committed);
        put_queues(&mut bucket.generations, key, generations);
        put_queues(&mut bucket.finished, key, finished);
        if bucket.committed.is_empty() && bucket.generations.is_empty() && bucket.finished.is_empty() {
            self.0.remove(&number);
        }
    }

    /// The buckets that `other` lacks, or has with other values. It compares the values and not the digests, so that a
    /// collision cannot keep a wrong offset.
    pub(super) fn differing_from<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Bucket> {
        let is_same = |own: &Arc<Bucket>, other: &Arc<Bucket>| {
            Arc::ptr_eq(own, other)
                || (own.committed == other.committed
                    && own.generations == other.generations
                    && own.finished == other.finished)
        };
        let differing =
            self.0.iter().filter(move |(number, own)| !other.0.get(number).is_some_and(|other| is_same(own, other)));
        differing.map(|(_, bucket)| &**bucket)
    }

    #[cfg(test)]
    pub(super) fn count_not_shared_with(&self, other: &Self) -> usize {
        self.0.iter().filter(|(number, own)| !other.0.get(number).is_some_and(|other| Arc::ptr_eq(own, other))).count()
    }

    fn flatten<V: Clone>(&self, part: fn(&Bucket) -> &ByKey<V>) -> ByKey<V> {
        self.0.values().flat_map(|bucket| part(bucket).clone()).collect()
    }
}

fn put_queues<V: Clone>(table: &mut ByKey<V>, key: &str, queues: Option<&BTreeMap<i32, V>>) {
    match queues {
        Some(queues) => table.insert(key.to_owned(), queues.clone()),
        None => table.remove(key),
    };
}

/// All offsets as of one moment, by `topic@group`.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
#[serde(from = "Flat", into = "Flat")]
pub struct OffsetTables {
    /// They have every record of the change log before this position of the commit log; `None` without a change log.
    pub(super) position: Option<i64>,
    /// Resets that no pull has received yet. They are few, and always sent.
    pub(super) resets: ByKey,
    pub(super) buckets: Buckets,
}

/// [`OffsetTables`] without buckets, as on the wire and in a backup.
#[derive(Serialize, Deserialize)]
pub(super) struct Flat {
    pub(super) position: Option<i64>,
    pub(super) committed: ByKey,
    pub(super) resets: ByKey,
    /// Of the queues that a member has taken.
    #[serde(default)]
    pub(super) generations: ByKey<Generation>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) finished: ByKey<Finished>,
}

impl From<Flat> for OffsetTables {
    fn from(Flat { position, committed, resets, generations, finished }: Flat) -> Self {
        Self { position, resets, buckets: Buckets::new(committed, generations, finished) }
    }
}

impl From<OffsetTables> for Flat {
    fn from(OffsetTables { position, resets, buckets }: OffsetTables) -> Self {
        let generations = buckets.flatten(|bucket| &bucket.generations);
        let finished = buckets.flatten(|bucket| &bucket.finished);
        Self { position, committed: buckets.flatten(|bucket| &bucket.committed), resets, generations, finished }
    }
}

impl OffsetTables {
    /// The offsets of Apache's master, which has nothing else.
    pub fn of_commits(committed: BTreeMap<String, BTreeMap<i32, i64>>) -> Self {
        Self { buckets: Buckets::new(committed, ByKey::new(), ByKey::new()), ..Self::default() }
    }

    /// A copy of the committed offsets.
    pub fn committed(&self) -> BTreeMap<String, BTreeMap<i32, i64>> {
        self.buckets.flatten(|bucket| &bucket.committed)
    }

    /// What a slave sends to say that it has these offsets.
    pub(super) fn digests(&self) -> Digests {
        self.buckets.0.iter().map(|(number, bucket)| (*number, bucket.digest())).collect()
    }

    /// Removes the buckets that have these digests, and returns their numbers.
    pub(super) fn leave_out(&mut self, known: &Digests) -> BTreeSet<u32> {
        let is_known = |(number, bucket): &(u32, Arc<Bucket>)| known.get(number) == Some(&bucket.digest());
        let (unchanged, changed): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.buckets.0).into_iter().partition(is_known);
        self.buckets.0 = changed.into_iter().collect();
        unchanged.into_iter().map(|(number, _)| number).collect()
    }

    /// Adds the buckets with these numbers from `known`.
    pub(super) fn complete(&mut self, unchanged: &BTreeSet<u32>, known: &Self) {
        let left_out = known.buckets.0.iter().filter(|(number, _)| unchanged.contains(number));
        self.buckets.0.extend(left_out.map(|(number, bucket)| (*number, Arc::clone(bucket))));
    }
}
