//! `timerwheel`: for each time slot, the log positions of the messages due in it (`store/timer/TimerWheel.java`).
//!
//! ```text
//! 0                  8       16     24      28
//! | time / precision | first | last | count | magic |     big endian; a slot has its place by its time, modulo their number
//! | i64              | i64   | i64  | i32   | i32   |
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{File, Fs, OpenMode};

const SLOT_BYTES: usize = 32;
/// Two weeks of one-second slots.
const SLOTS: i64 = 2 * 7 * 24 * 3_600;
const WHEEL_BYTES: u64 = SLOTS as u64 * SLOT_BYTES as u64;

/// What is due at a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slot {
    /// Place of the first unit in the log.
    pub(super) first: i64,
    /// Place of the last.
    pub(super) last: i64,
    /// How many messages, without those recalled.
    pub(super) count: i32,
    magic: i32,
}

/// The slots with messages, by time / precision. The file has them as of the last [`flush`](Wheel::flush).
#[derive(Debug)]
pub(super) struct Wheel {
    fs: Arc<dyn Fs>,
    path: PathBuf,
    file: Option<Arc<dyn File>>,
    pub(super) is_in_memory: bool,
    /// Whether Apache's broker had left snapshots at the start, so that the file was not read.
    pub(super) had_snapshots: bool,
    slots: BTreeMap<i64, Slot>,
    changed: BTreeSet<i64>,
    /// The slot that was written last before the start, delivered or not. It shows which precision the file has.
    pub(super) newest: Option<(i64, Slot)>,
}

/// The files `timerwheel.<position>`. With `timerWheelSnapshotFlush`, Apache's 5.5.1 writes the wheel to those, and
/// leaves `timerwheel` outdated (`TimerWheel.java#backup`).
fn snapshots_of(fs: &dyn Fs, wheel: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = wheel.parent().map(|directory| fs.read_dir(directory)).transpose()?.unwrap_or_default();
    let is_snapshot = |path: &PathBuf| {
        let position = path.extension().and_then(|extension| extension.to_str()?.parse::<u64>().ok());
        position.is_some() && path.file_stem() == wheel.file_name()
    };
    Ok(entries.into_iter().map(|entry| wheel.with_file_name(entry.name)).filter(is_snapshot).collect())
}

impl Wheel {
    /// Reads the slots from `first` on. A file that is missing, truncated or outdated is an empty wheel, and is created
    /// by the first flush.
    pub(super) fn load(fs: Arc<dyn Fs>, path: PathBuf, first: i64) -> io::Result<Self> {
        let (mut slots, mut newest) = (BTreeMap::new(), None::<(i64, Slot)>);
        let had_snapshots = !snapshots_of(&*fs, &path)?.is_empty();
        let file = match fs.open(&path, OpenMode::ReadWrite) {
            Ok(file) if !had_snapshots && file.len()? == WHEEL_BYTES => Some(file),
            Ok(_) => None,
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        if let Some(file) = &file {
            let mut part = vec![0; 8_192 * SLOT_BYTES];
            for start in (0..WHEEL_BYTES).step_by(part.len()) {
                let len = part.len().min((WHEEL_BYTES - start) as usize);
                let part = part.get_mut(..len).unwrap_or_default();
                file.read_exact_at(part, start)?;
                for (time, slot) in part.as_chunks().0.iter().filter_map(decode) {
                    if newest.is_none_or(|(_, newest)| newest.last < slot.last) {
                        newest = Some((time, slot));
                    }
                    if time >= first {
                        slots.insert(time, slot);
                    }
                }
            }
        }
        Ok(Self { fs, path, file, is_in_memory: false, had_snapshots, slots, newest, changed: BTreeSet::new() })
    }

    /// A wheel that is never written. Removes the file of an earlier run, which would be out of date in a later one.
    pub(super) fn in_memory(fs: Arc<dyn Fs>, path: PathBuf) -> io::Result<Self> {
        let (slots, changed) = (BTreeMap::new(), BTreeSet::new());
        let mut wheel =
            Self { fs, path, file: None, is_in_memory: true, had_snapshots: false, slots, changed, newest: None };
        if wheel.fs.exists(&wheel.path)? {
            wheel.clear()?;
        }
        Ok(wheel)
    }

    /// Whether there was a file.
    pub(super) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// The earliest slot with its time.
    pub(super) fn first(&self) -> Option<(i64, Slot)> {
        self.slots.first_key_value().map(|(time, slot)| (*time, *slot))
    }

    pub(super) fn get(&self, time: i64) -> Option<&Slot> {
        self.slots.get(&time)
    }

    /// Whether the log up to `end` has all that the slots point to.
    pub(super) fn ends_before(&self, end: i64) -> bool {
        self.slots.values().all(|slot| slot.last < end)
    }

    /// All slots by time.
    pub(super) fn slots(&self) -> &BTreeMap<i64, Slot> {
        &self.slots
    }

    /// Appends the unit at log position `place` to the slot; `count` is -1 if it recalls a message. Returns the slot's
    /// message count.
    pub(super) fn add(&mut self, time: i64, place: i64, count: i32) -> i32 {
        let slot = self.slots.entry(time).or_insert(Slot { first: place, last: place, count: 0, magic: 0 });
        slot.last = place;
        slot.count += count;
        self.changed.insert(time);
        slot.count
    }

    /// Empties a slot.
    pub(super) fn remove(&mut self, time: i64) {
        if self.slots.remove(&time).is_some() {
            self.changed.insert(time);
        }
    }

    /// Removes the units at or after log position `end`. `before` returns a unit's predecessor in its slot, and its
    /// count.
    pub(super) fn cut<E>(&mut self, end: i64, mut before: impl FnMut(i64) -> Result<(i64, i32), E>) -> Result<(), E> {
        let mut emptied = Vec::new();
        for (time, slot) in self.slots.iter_mut().filter(|(_, slot)| slot.last >= end) {
            while slot.last >= end {
                let (last, count) = before(slot.last)?;
                slot.last = last.min(slot.last - 1);
                slot.count -= count;
            }
            self.changed.insert(*time);
            if slot.last < 0 {
                emptied.push(*time);
            }
        }
        emptied.iter().for_each(|time| self.remove(*time));
        Ok(())
    }

    /// Removes all slots and the file, so that a crash before the next flush leads to another rebuild.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.file = None;
        self.slots.clear();
        self.changed.clear();
        if self.fs.exists(&self.path)? {
            self.fs.remove_file(&self.path)?;
        }
        let snapshots = snapshots_of(&*self.fs, &self.path)?;
        if !snapshots.is_empty() {
            // Without the snapshots, an outdated file that survived a power cut would be trusted.
            self.sync_directory()?;
        }
        snapshots.iter().try_for_each(|snapshot| self.fs.remove_file(snapshot))?;
        self.sync_directory()
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), |directory| self.fs.sync_dir(directory))
    }

    /// Makes what changed durable.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        match &self.file {
            Some(_) if self.changed.is_empty() => {}
            Some(file) => self.write_changes(&**file)?,
            None if self.is_in_memory => {}
            None => {
                // The file gets its name only when it is complete.
                let temporary = self.path.with_extension("tmp");
                let file = self.fs.open(&temporary, OpenMode::CreateTruncate)?;
                file.set_len(WHEEL_BYTES)?;
                self.write_changes(&*file)?;
                file.sync_all()?;
                drop(file);
                self.fs.rename(&temporary, &self.path)?;
                self.sync_directory()?;
                self.file = Some(self.fs.open(&self.path, OpenMode::ReadWrite)?);
            }
        }
        self.changed.clear();
        Ok(())
    }

    fn write_changes(&self, file: &dyn File) -> io::Result<()> {
        // Adjacent slots are written with one call.
        let (mut start, mut bytes) = (0, Vec::new());
        for time in &self.changed {
            let at = time.rem_euclid(SLOTS) as u64 * SLOT_BYTES as u64;
            if at != start + bytes.len() as u64 {
                file.write_all_at(&bytes, start)?;
                bytes.clear();
                start = at;
            }
            bytes.extend_from_slice(&self.slots.get(time).map_or([0; SLOT_BYTES], |slot| encode(*time, slot)));
        }
        file.write_all_at(&bytes, start)?;
        file.sync_data()
    }
}

fn encode(time: i64, slot: &Slot) -> [u8; SLOT_BYTES] {
    let mut bytes = [0; SLOT_BYTES];
    bytes[..8].copy_from_slice(&time.to_be_bytes());
    bytes[8..16].copy_from_slice(&slot.first.to_be_bytes());
    bytes[16..24].copy_from_slice(&slot.last.to_be_bytes());
    bytes[24..28].copy_from_slice(&slot.count.to_be_bytes());
    bytes[28..].copy_from_slice(&slot.magic.to_be_bytes());
    bytes
}

/// The slot and its time; `None` where none was written.
fn decode(bytes: &[u8; SLOT_BYTES]) -> Option<(i64, Slot)> {
    let (longs, _) = bytes.as_chunks::<8>();
    let [time, first, last, rest] = longs else { return None };
    let [a, b, c, d, e, f, g, h] = *rest;
    let (count, magic) = (i32::from_be_bytes([a, b, c, d]), i32::from_be_bytes([e, f, g, h]));
    let slot = Slot { first: i64::from_be_bytes(*first), last: i64::from_be_bytes(*last), count, magic };
    let time = i64::from_be_bytes(*time);
    (time > 0 && slot.last >= 0).then_some((time, slot))
}

#[cfg(test)]
mod tests {
    use rocketmq_env::OsFs;
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn slots_are_found_again_where_apache_looks_for_them() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("timerwheel");
        let load = |first| Wheel::load(Arc::new(OsFs), path.clone(), first).unwrap();
        let mut wheel = load(0);
        let time = 1_700_000_000;
        for (time, place) in [(time, 0), (time, 52), (time + 1, 104), (time + 9, 156)] {
            wheel.add(time, place, 1);
        }
        wheel.flush().unwrap();
        let bytes = std::fs::read(&path).unwrap();
        assert_eq!(bytes.len(), 38_707_200);
        let at = (time % 1_209_600) as usize * 32;
        let expected = [time, 0, 52, 2 << 32].map(i64::to_be_bytes).concat();
        assert_eq!(bytes[at..at + 32], expected);
        wheel.remove(time);
        wheel.flush().unwrap();
        assert_eq!(load(0).first(), Some((time + 1, Slot { first: 104, last: 104, count: 1, magic: 0 })));
        assert_eq!(load(time + 2).first().unwrap().0, time + 9);
    }

    #[test]
    fn what_the_log_lost_is_taken_out() {
        let directory = TempDir::new().unwrap();
        let mut wheel = Wheel::load(Arc::new(OsFs), directory.path().join("timerwheel"), 0).unwrap();
        for (time, place) in [(5, 0), (5, 52), (5, 104), (6, 156)] {
            wheel.add(time, place, 1);
        }
        wheel.cut(52, |place| Ok::<_, io::Error>((if place == 156 { -1 } else { place - 52 }, 1))).unwrap();
        assert_eq!(wheel.first(), Some((5, Slot { first: 0, last: 0, count: 1, magic: 0 })));
        assert_eq!(wheel.get(6), None);
    }
}
