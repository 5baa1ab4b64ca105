//! Remembers how recent transactions have ended, so that each ends once.
//!
//! A producer that is checked just before it reports the outcome ends its transaction twice, and both requests find the
//! half message. The first to [claim](LatestEnds::claim) the transaction stores the end. The other one waits for that.
//! If it did not, it would be acknowledged while the end is not in the log, and the first request could still fail.

use std::collections::HashSet;

use parking_lot::{Condvar, Mutex};
use rocketmq_codec::Refusal;
use rocketmq_codec::message::MessageRecord;
use rocketmq_codec::message::sys_flag::{TRANSACTION_COMMIT, TRANSACTION_ROLLBACK};

use crate::lanes::blocking::check_may_block;
use crate::message::half_message::{REMEMBERED_ENDS, TransactionKey};

/// The oldest generation is evicted as a whole, so the others have to hold all that must be remembered. With this many,
/// each fills its table well, and together they take about 1 MB.
const GENERATIONS: usize = 4;
const GENERATION_ENDS: usize = REMEMBERED_ENDS.div_ceil(GENERATIONS - 1);

/// Recent transaction outcomes.
#[derive(Debug, Default)]
pub(crate) struct LatestEnds {
    state: Mutex<State>,
    claim_released: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The [packed](TransactionKey::packed_with) outcomes, by generation. The newest is the first.
    outcomes: [HashSet<u64>; GENERATIONS],
    /// The transactions whose end is being stored.
    claimed: HashSet<TransactionKey>,
}

/// What a request to end a transaction finds.
pub(crate) enum Transaction<'a> {
    /// The caller stores the end.
    Open(Claim<'a>),
    /// An end with this transaction flag is in the log.
    Ended(i32),
}

/// The sole right to end a transaction. If it is dropped before [`stored`](Self::stored), the transaction stays open.
pub(crate) struct Claim<'a> {
    ends: &'a LatestEnds,
    key: TransactionKey,
    flag: i32,
    is_stored: bool,
}

impl LatestEnds {
    /// Claims a transaction for the outcome `flag`, unless it has ended. While another request holds the claim, this
    /// [would block](crate::lanes::blocking).
    pub(crate) fn claim(&self, half: &MessageRecord<'_>, flag: i32) -> Result<Transaction<'_>, Refusal> {
        let key = TransactionKey::of(half);
        let mut state = self.state.lock();
        while state.claimed.contains(&key) {
            check_may_block()?;
            self.claim_released.wait(&mut state);
        }
        let has_ended_with = |flag: &i32| state.outcomes.iter().any(|ends| ends.contains(&key.packed_with(*flag)));
        if let Some(known) = [TRANSACTION_COMMIT, TRANSACTION_ROLLBACK].into_iter().find(has_ended_with) {
            return Ok(Transaction::Ended(known));
        }
        if state.outcomes[0].len() >= GENERATION_ENDS {
            state.outcomes.rotate_right(1);
            state.outcomes[0].clear();
        }
        // The outcome is noted before it is stored. If it were noted afterwards, a truncation in between could remove
        // the end from the log, and the transaction would still count as ended.
        state.outcomes[0].insert(key.packed_with(flag));
        state.claimed.insert(key);
        Ok(Transaction::Open(Claim { ends: self, key, flag, is_stored: false }))
    }

    /// Forgets all ends: a truncation may have removed them.
    pub(crate) fn clear(&self) {
        self.state.lock().outcomes = Default::default();
    }
}

impl Claim<'_> {
    /// The end is in the log.
    pub(crate) fn stored(mut self) {
        self.is_stored = true;
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut state = self.ends.state.lock();
        if !self.is_stored {
            for generation in &mut state.outcomes {
                generation.remove(&self.key.packed_with(self.flag));
            }
        }
        state.claimed.remove(&self.key);
        self.ends.claim_released.notify_all();
    }
}
