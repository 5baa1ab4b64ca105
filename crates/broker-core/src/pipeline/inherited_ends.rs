//! Finds how transactions had ended before this broker started or became the master.
//!
//! A check may commit a transaction, the master fail, and the producer then report its outcome to the next master. That
//! one knows of the first end only from its op message. Op messages are read when a request needs them, so that they
//! delay no start and no failover.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::Refusal;
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::{MessageStore, StoreError};

use crate::error::Attempt;
use crate::lanes::blocking::check_may_block;
use crate::message::half_message::{REMEMBERED_ENDS, TransactionKey, origin, outcome_of};
use crate::message::queue_entries::{first_offset_from, visit_entries};
use crate::names::{TRANS_HALF_TOPIC, TRANS_OP_TOPIC};

/// The outcomes in the part of the log that this master has not written.
#[derive(Debug, Default)]
pub(crate) struct InheritedEnds {
    /// Where that part ends. It is outside the lock, which is held during reads of the disk.
    log_end: AtomicI64,
    /// `None` until a request needs it.
    scan: Mutex<Option<Scan>>,
}

#[derive(Debug)]
struct Scan {
    /// The offsets of the op messages that have not been read. The range shrinks from its end.
    unread: Range<i64>,
    outcomes: HashMap<TransactionKey, i32>,
}

impl InheritedEnds {
    /// Takes the whole log as inherited.
    pub(crate) fn reset(&self, store: &MessageStore) {
        let mut scan = self.scan.lock();
        *scan = None;
        self.log_end.store(store.max_physical_offset(), Ordering::Relaxed);
    }

    /// The transaction flag with which a transaction had ended, if it had. For an inherited half message this
    /// [would block](crate::lanes::blocking).
    pub(crate) fn outcome(&self, store: &MessageStore, half: &MessageRecord<'_>) -> Result<Option<i32>, Refusal> {
        // A later half message is new, or a check has stored it again because its transaction was still open.
        if half.physical_offset >= self.log_end.load(Ordering::Relaxed) {
            return Ok(None);
        }
        check_may_block()?;
        self.search(store, half).map_err(|error| {
            Refusal::system_error(format_args!("{TRANS_OP_TOPIC} cannot be read; run `store verify`: {error}"))
        })
    }

    fn search(&self, store: &MessageStore, half: &MessageRecord<'_>) -> Attempt<Option<i32>> {
        let mut locked = self.scan.lock();
        let scan = match &mut *locked {
            Some(scan) => scan,
            None => locked.insert(Scan::before(store, self.log_end.load(Ordering::Relaxed))?),
        };
        scan.read_back_to(store, first_possible_end(store, half)?)?;
        Ok(scan.outcomes.get(&TransactionKey::of(half)).copied())
    }
}

impl Scan {
    fn before(store: &MessageStore, position: i64) -> Result<Self, StoreError> {
        let end = first_offset_from(store, TRANS_OP_TOPIC, 0, position)?;
        Ok(Self { unread: (end - REMEMBERED_ENDS as i64).max(0)..end, outcomes: HashMap::new() })
    }

    fn read_back_to(&mut self, store: &MessageStore, offset: i64) -> Attempt {
        let wanted = offset.max(self.unread.start)..self.unread.end;
        if wanted.is_empty() {
            return Ok(());
        }
        let mut buffer = Vec::new();
        visit_entries(store, (TRANS_OP_TOPIC, 0), wanted.start, |entry| {
            if entry.queue_offset >= wanted.end {
                return Ok(false);
            }
            buffer.clear();
            match store.record_at(entry.physical_offset, &mut buffer) {
                // Its transaction counts as open. Waiting for the repair would refuse the commits of all older ones.
                Err(StoreError::Repairing { .. }) => return Ok(true),
                read => read?,
            };
            if let Ok((op, _)) = decode_record(&buffer, false) {
                self.outcomes.extend(outcome_of(&op));
            }
            Ok(true)
        })?;
        self.unread.end = wanted.start;
        Ok(())
    }
}

/// The offset of the first op message after the first copy of a half message.
fn first_possible_end(store: &MessageStore, half: &MessageRecord<'_>) -> Result<i64, StoreError> {
    let origin = origin(half);
    let began_at = match store.entries(TRANS_HALF_TOPIC, half.queue_id, origin, 1)?.first() {
        Some(entry) if entry.queue_offset == origin => entry.physical_offset,
        // That copy has expired.
        _ => 0,
    };
    first_offset_from(store, TRANS_OP_TOPIC, 0, began_at)
}
