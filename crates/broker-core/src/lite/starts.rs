//! Tells from a snapshot which records of a parent belong to lite topics that have expired.

use std::collections::HashMap;
use std::io;

use smol_str::SmolStr;

use super::checkpoint;

/// The log positions at which the lite topics of one parent begin.
#[derive(Debug)]
pub(crate) struct Starts {
    by_name: HashMap<SmolStr, i64>,
    /// The snapshot may not know the records from this position on.
    known_to: i64,
}

impl Starts {
    /// Returns `None` if the snapshot cannot tell.
    pub(crate) fn read(snapshot: &[u8], parent: &str) -> io::Result<Option<Self>> {
        let (state, reach) = checkpoint::read(snapshot)?;
        if state.needs_snapshot {
            return Ok(None);
        }
        let topics = state.parents.get(parent).into_iter().flat_map(|parent| parent.topics.iter());
        let by_name = topics.map(|(name, topic)| (name.as_ref().into(), topic.span.first_position)).collect();
        Ok(Some(Self { by_name, known_to: reach.from }))
    }

    pub(crate) fn has_expired(&self, name: &str, position: i64) -> bool {
        position < self.by_name.get(name).copied().unwrap_or(self.known_to)
    }
}
