//! Searches an index whose lock must not be held while its files are read.

use std::collections::HashMap;
use std::io;

use super::{Index, Run};

/// What one operation has read from the files, and what it still has to. Runs never change, so an answer stays valid.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    /// The positions, by the number of the run and the key.
    found: HashMap<(u64, u64), Vec<i64>>,
    unread: Vec<(Run, u64)>,
}

impl Lookups {
    /// Adds the positions that may have this key, as far as they are known without a read.
    pub(crate) fn find<T>(&mut self, index: &Index<T>, key: u64, positions: &mut Vec<i64>) {
        index.find_in_memory(key, positions);
        for run in index.runs.iter().filter(|run| run.may_have(key)) {
            match self.found.get(&(run.summary.number, key)) {
                Some(found) => positions.extend(found),
                None => self.unread.push((run.clone(), key)),
            }
        }
    }

    /// Whether [`find`](Self::find) has left nothing out. Otherwise the search has to be repeated after a [`read`](Self::read).
    pub(crate) fn is_complete(&self) -> bool {
        self.unread.is_empty()
    }

    /// Reads what was left out. Blocks.
    pub(crate) fn read(&mut self) -> io::Result<()> {
        for (run, key) in std::mem::take(&mut self.unread) {
            let mut positions = Vec::new();
            run.find(key, &mut positions)?;
            self.found.insert((run.summary.number, key), positions);
        }
        Ok(())
    }
}
