//! How much of a shared pool each connection holds.
//!
//! A client that is alone may use a whole pool. When that is full, small holders are still admitted, up to as much again, and the large
//! ones are refused. What they hold ends by itself, so nothing has to be taken from them.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Default)]
pub(crate) struct Shares(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    by_connection: HashMap<u64, u64>,
    total: u64,
    /// The sum of the squares of the counts. Divided by `total`, it is the size of a typical unit's holder, which no crowd of small
    /// holders pulls down. The largest holder is never below it.
    squares: u64,
}

/// One unit, until it is dropped.
pub(crate) struct Share {
    counts: Arc<Mutex<Counts>>,
    connection: u64,
}

impl Shares {
    pub(crate) fn take(&self, connection: u64) -> Share {
        let Counts { by_connection, total, squares } = &mut *self.0.lock();
        let own = by_connection.entry(connection).or_default();
        (*squares, *own, *total) = (*squares + 2 * *own + 1, *own + 1, *total + 1);
        Share { counts: Arc::clone(&self.0), connection }
    }

    /// Whether a connection may have more of a pool of `limit` units of which `used` are in use. The error says why not.
    pub(crate) fn check(&self, connection: u64, (used, limit): (usize, usize), units: &str) -> Result<(), String> {
        if used < limit {
            return Ok(());
        }
        let Counts { by_connection, total, squares } = &*self.0.lock();
        let own = by_connection.get(&connection).copied().unwrap_or(0);
        if used < 2 * limit && 2 * own.max(1) * total <= *squares {
            return Ok(());
        }
        Err(format!("the broker has reached its limit of {limit} {units}, and this connection has {own}; retry later"))
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let Counts { by_connection, total, squares } = &mut *self.counts.lock();
        let Some(own) = by_connection.get_mut(&self.connection) else { return };
        (*squares, *own, *total) = (*squares + 1 - 2 * *own, *own - 1, *total - 1);
        if *own == 0 {
            by_connection.remove(&self.connection);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_pool_refuses_its_large_holders_among_any_number_of_small_ones() {
        let shares = Shares::default();
        let take = |connection, count| Vec::from_iter((0..count).map(|_| shares.take(connection)));
        let admits = |connection, used| shares.check(connection, (used, 1_000), "units").is_ok();
        let large = take(1, 700);
        assert!(admits(1, 999));
        let _others = (take(2, 64), Vec::from_iter((10..246).map(|connection| shares.take(connection))));
        assert_eq!([1, 2, 3].map(|connection| admits(connection, 1_000)), [false, true, true]);
        assert!(!admits(3, 2_000));
        drop(large);
        assert_eq!([1, 2].map(|connection| admits(connection, 1_000)), [true, false]);
    }
}
