//! Marks the threads that serve connections, so that code which may wait for the disk can stay off them.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

static MOVES_BEGUN: AtomicU64 = AtomicU64::new(0);
static MOVES_ENDED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// On an event loop: how many moves had ended when it last woke.
    static WOKE_AFTER: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Marks this thread as an event loop. To be called when it starts, and whenever it wakes.
pub fn begin_turn() {
    WOKE_AFTER.set(Some(MOVES_ENDED.load(Ordering::SeqCst)));
}

/// Whether this thread is an event loop.
#[inline]
pub fn is_current() -> bool {
    WOKE_AFTER.get().is_some()
}

/// In builds with assertions, panics on an event loop. `what` names what is about to be read.
#[inline]
#[track_caller]
pub fn assert_outside(what: &str) {
    debug_assert!(!is_current(), "an event loop reads {what}");
}

/// As [`assert_outside`], for the archive. A loop asks where messages are before it reads them, and holds no lock in between. So
/// the read is tolerated if a [`Move`] may have changed the answer.
#[inline]
#[track_caller]
pub fn assert_outside_archive() {
    debug_assert!(WOKE_AFTER.get() != Some(MOVES_BEGUN.load(Ordering::SeqCst)), "an event loop reads the archive");
}

/// Held while reads of some messages are switched from the log to the archive.
#[derive(Debug)]
#[must_use = "the move ends when this is dropped"]
pub struct Move(());

impl Move {
    /// Begins one.
    pub fn begin() -> Self {
        MOVES_BEGUN.fetch_add(1, Ordering::SeqCst);
        Self(())
    }
}

impl Drop for Move {
    fn drop(&mut self) {
        MOVES_ENDED.fetch_add(1, Ordering::SeqCst);
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    #[test]
    fn only_an_event_loop_fails_and_not_in_the_turn_in_which_messages_have_moved() {
        let failures =
            || [catch_unwind(|| assert_outside("it")).is_err(), catch_unwind(assert_outside_archive).is_err()];
        let in_thread = move || {
            assert_eq!(failures(), [false, false]);
            begin_turn();
            assert_eq!(failures(), [true, true]);
            drop(Move::begin());
            assert_eq!(failures(), [true, false]);
            begin_turn();
            assert_eq!(failures(), [true, true]);
        };
        std::thread::spawn(in_thread).join().unwrap();
    }
}
