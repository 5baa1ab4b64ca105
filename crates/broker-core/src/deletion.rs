//! The deletion of a topic or a group, as the one event that every holder of state gets.
//!
//! A master publishes it right after the name has left its table, and a replica when it learns of that, from the change
//! log or from its master's tables. So a holder that adds an entry only for a name that exists, and checks that under
//! its own lock, cannot get the entry back from a request in flight.
//!
//! Each [`Holder`] takes its struct apart without `..`, so a new field does not compile until it is decided whether
//! that has something to forget.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::names;

/// What was deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deleted<'a> {
    Topic(&'a str),
    Group(&'a str),
}

/// What becomes of the offsets, and of all that lies before them: messages in flight and POP retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offsets {
    Deleted,
    /// A new group of the name continues there.
    Kept,
    /// The master has decided, and its records change all that is replicated. A holder forgets only what is its own.
    Copied,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Deletion<'a> {
    pub(crate) of: Deleted<'a>,
    pub(crate) offsets: Offsets,
}

impl Deletion<'_> {
    /// Whether it ends what a group has of a topic. POP retries belong to the topic that was popped.
    pub(crate) fn covers(&self, group: &str, topic: &str) -> bool {
        match self.of {
            Deleted::Topic(name) => topic == name || names::pop_origin(topic, group).0 == name,
            Deleted::Group(name) => group == name,
        }
    }
}

/// A part of the broker that keeps something by the name of a topic or a group.
pub(crate) trait Holder: Send + Sync {
    /// It may get one deletion twice.
    fn forget(&self, deletion: Deletion<'_>);
}

/// Those that have subscribed. A start replays deletions before the upper parts of the broker exist.
#[derive(Debug, Default)]
pub(crate) struct Deletions(Mutex<Vec<Weak<dyn Holder>>>);

impl Deletions {
    pub(crate) fn subscribe<H: Holder + 'static>(&self, holder: &Arc<H>) {
        let holder: Weak<H> = Arc::downgrade(holder);
        self.0.lock().push(holder);
    }

    /// Calls the holders in the order in which they have subscribed.
    pub(crate) fn publish(&self, of: Deleted<'_>, offsets: Offsets) {
        let holders: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        for holder in holders {
            holder.forget(Deletion { of, offsets });
        }
    }
}
