//! The rate at which a user reads. A read is charged when its size is known, and the next one waits until that is paid.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;

use crate::context::Core;
use crate::pipeline::throttle::{MAX_WAIT, round_up};
use crate::quota::{Account, Effect, Limit};

/// The waiting reads of a user are woken together at multiples of this, and so take turns.
const STEP: Duration = Duration::from_millis(10);
/// They look again at least this often, because the quota may have been raised.
const RECHECK: Duration = Duration::from_millis(500);

#[inline]
fn limited(account: Option<&Arc<Account>>) -> Option<&Account> {
    account.map(|account| &**account).filter(|account| account.meter(Limit::ReadBytesPerSecond).limit().is_some())
}

/// How many bytes one pull may return. Large ones would make the user's other readers wait for many seconds.
#[inline]
pub(crate) fn max_bytes(account: Option<&Arc<Account>>) -> usize {
    let rate = account.and_then(|account| account.meter(Limit::ReadBytesPerSecond).limit());
    rate.and_then(|rate| usize::try_from(rate.div_ceil(10)).ok()).unwrap_or(usize::MAX)
}

/// Counts bytes that a user has got.
#[inline]
pub fn charge(core: &Core, account: Option<&Arc<Account>>, bytes: usize) {
    if let Some(account) = limited(account).filter(|_| bytes > 0) {
        account.meter(Limit::ReadBytesPerSecond).charge(bytes, core.connection_clock().uptime());
    }
}

/// If the user may not read now, the uptime of the connection clock at which to ask again.
#[inline]
pub(crate) fn next_turn(core: &Core, account: Option<&Arc<Account>>) -> Option<Duration> {
    let (account, now) = (limited(account)?, core.connection_clock().uptime());
    let wait = account.meter(Limit::ReadBytesPerSecond).wait(now);
    // On a grid in both cases, or the reads would not be woken together.
    (!wait.is_zero()).then(|| round_up(now + wait, STEP).min(round_up(now + STEP, RECHECK)))
}

pub(crate) fn note_slowed(core: &Core, account: &Account) {
    account.note(Limit::ReadBytesPerSecond, Effect::Slowed, 1, core.connection_clock().uptime());
}

pub(crate) fn refuse(core: &Core, account: &Account) -> Refusal {
    super::refuse(core, account, Limit::ReadBytesPerSecond)
}

/// Checks a lookup or a peek. These are not held, so they pass until the user is as far ahead as a request may wait.
pub fn check_lookup(core: &Core, account: Option<&Arc<Account>>) -> Result<(), Refusal> {
    let wait = |account: &Account| account.meter(Limit::ReadBytesPerSecond).wait(core.connection_clock().uptime());
    limited(account).filter(|account| wait(account) > MAX_WAIT).map_or(Ok(()), |account| Err(refuse(core, account)))
}
