//! The latest entries, in memory.

use super::key_map::KeyMap;
use super::run::Entry;

/// Position and end.
type Place = (i64, u32);

#[derive(Debug, Default)]
pub(super) struct Table {
    latest: KeyMap<Place>,
    /// The earlier ones of a key, which few have. Only the records tell which one counts: the later may be the broker's own copy, and
    /// the earlier may be of a deleted topic.
    earlier: KeyMap<Vec<Place>>,
    len: usize,
}

impl Table {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Drops the entries of that key which have ended at `now`.
    pub(super) fn insert(&mut self, Entry { key, position, until }: Entry, now: u32) {
        match self.latest.insert(key, (position, until)) {
            None => self.len += 1,
            Some((_, end)) if end <= now => {}
            Some(displaced) => {
                let earlier = self.earlier.entry(key).or_default();
                self.len -= earlier.len();
                earlier.retain(|(_, end)| *end > now);
                earlier.push(displaced);
                self.len += earlier.len();
            }
        }
    }

    pub(super) fn find(&self, key: u64, positions: &mut Vec<i64>) {
        if let Some(latest) = self.latest.get(&key) {
            let earlier = self.earlier.get(&key).into_iter().flatten();
            positions.extend(earlier.chain([latest]).map(|(position, _)| position));
        }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        let earlier = self.earlier.iter().flat_map(|(key, places)| places.iter().map(move |place| (key, place)));
        self.latest.iter().chain(earlier).map(|(key, &(position, until))| Entry { key: *key, position, until })
    }
}
