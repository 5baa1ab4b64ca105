//! Where an object has its records, for a reader that gets its bytes as a stream.

use std::ops::Range;

use super::format::{Description, ENTRY_BYTES, Entry, PAIR_BYTES};

/// The positions in an object of consecutive messages of one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunLayout {
    /// The records, without gaps.
    pub records: Range<u64>,
    /// Their entries, which [`listed_records`] reads.
    pub entries: Range<u64>,
    /// How many there are of each.
    pub count: u32,
}

/// A record of an object, as its entry lists it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedRecord {
    /// Where it starts in the object.
    pub position: u64,
    /// Its length.
    pub size: u32,
    /// The CRC-32 of all its bytes.
    pub crc: u32,
}

impl Description {
    /// The topic of its records.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// The start of the log file that its records come from.
    pub fn log_file(&self) -> i64 {
        self.log_file
    }

    /// Its runs, in the order of their bytes.
    pub fn layout(&self) -> Vec<RunLayout> {
        let tables = self.keys.iter().chain(&self.places);
        let table_ends: Vec<_> = tables.map(|table| table.at + u64::from(table.count) * PAIR_BYTES as u64).collect();
        let mut layout: Vec<RunLayout> = Vec::new();
        for run in &self.runs {
            let previous_end = layout.last().map_or(0, |previous| previous.entries.end);
            // Lookup tables that were full lie between two runs.
            let start = table_ends.iter().copied().filter(|end| *end <= run.entries_at).fold(previous_end, u64::max);
            let entries = run.entries_at..run.entries_at + u64::from(run.count) * ENTRY_BYTES as u64;
            layout.push(RunLayout { records: start..run.entries_at, entries, count: run.count });
        }
        layout
    }
}

/// Reads the entries of a run whose records are at `records`. It leaves out those that touch neither of their
/// neighbors, because their positions are damaged.
pub fn listed_records(entries: &[u8], records: &Range<u64>) -> Vec<ListedRecord> {
    let entries: Vec<_> = entries.as_chunks().0.iter().map(Entry::decode).collect();
    let mut listed = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let previous_end = entries[..index].last().map_or(records.start, Entry::end);
        let next_start = entries.get(index + 1).map_or(records.end, |next| next.position);
        let is_inside = records.contains(&entry.position) && entry.end() <= records.end;
        if is_inside && (entry.position == previous_end || entry.end() == next_start) {
            listed.push(ListedRecord { position: entry.position, size: entry.size, crc: entry.crc });
        }
    }
    listed
}

#[cfg(test)]
mod tests {
    use super::super::format::{Run, Stamp, Table};
    use super::*;

    const STAMP: Stamp = Stamp { physical_offset: 0, store_timestamp: 0 };

    #[test]
    fn a_run_begins_after_the_entries_and_tables_before_it() {
        let run = |entries_at| Run {
            queue_id: 0,
            first_offset: 0,
            count: 1,
            first_number: 0,
            entries_at,
            first: STAMP,
            last: STAMP,
        };
        let description = Description {
            runs: vec![run(100), run(300), run(500)],
            keys: vec![Table { at: 336, count: 2 }, Table { at: 536, count: 1 }],
            places: vec![Table { at: 352, count: 1 }],
            ..Description::default()
        };
        let records: Vec<_> = description.layout().into_iter().map(|run| run.records).collect();
        assert_eq!(records, [0..100, 136..300, 360..500]);
    }

    #[test]
    fn an_entry_with_a_damaged_position_costs_only_its_own_record() {
        let mut entries = Vec::new();
        for position in [0, 228, 200, 300] {
            Entry { stamp: STAMP, position, size: 100, tags_code: 0, crc: 0 }.encode(&mut entries);
        }
        let positions: Vec<_> = listed_records(&entries, &(0..400)).iter().map(|record| record.position).collect();
        assert_eq!(positions, [0, 200, 300]);
    }
}
