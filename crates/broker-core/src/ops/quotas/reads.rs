//! The rate at which a user reads. A read is charged when its size is known, and the next one of the same reader waits
//! until that is repaid.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;

use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::quota::{Account, Debtor, Effect, Limit, Meter, Payer, Purpose};
use crate::waiters::throttle::{MAX_WAIT, round_up};

/// The waiting reads of a user are woken together at multiples of this, and so take turns.
const STEP: Duration = Duration::from_millis(10);
/// They look again at least this often, because the quota may have been raised.
const RECHECK: Duration = Duration::from_millis(500);

/// One group on one connection, whose user has a rate for reads.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    account: &'a Account,
    payer: Payer,
}

impl<'a> Reader<'a> {
    /// `None` without a rate. A lookup has no group.
    #[inline]
    pub fn new(account: Option<&'a Arc<Account>>, peer: SocketAddr, group: &str) -> Option<Self> {
        let account = account.filter(|account| account.meter(Limit::ReadBytesPerSecond).limit().is_some())?;
        let debtor = Debtor::new(peer.ip(), (peer.port(), group));
        Some(Self { account, payer: Payer { purpose: Purpose::Application, debtor } })
    }

    #[inline]
    pub(crate) fn of(channel: &'a dyn ClientChannel, group: &str) -> Option<Self> {
        Self::new(Some(channel.account()?), channel.peer(), group)
    }

    /// The same reader when its client checks a queue by itself.
    pub(crate) fn probing(self) -> Self {
        Self { payer: Payer { purpose: Purpose::Housekeeping, ..self.payer }, ..self }
    }

    fn meter(&self) -> &Meter {
        self.account.meter(Limit::ReadBytesPerSecond)
    }
}

/// How many bytes one pull or pop may return, unless its first message is larger. Small reads keep the turns short.
#[inline]
pub(crate) fn max_bytes(reader: Option<Reader<'_>>) -> usize {
    let rate = reader.and_then(|reader| reader.meter().limit());
    rate.and_then(|rate| usize::try_from(rate.div_ceil(10)).ok()).unwrap_or(usize::MAX)
}

/// Counts bytes that a reader has got.
#[inline]
pub fn charge(core: &Core, reader: Option<Reader<'_>>, bytes: usize) {
    if let Some(reader) = reader
        && bytes > 0
    {
        reader.meter().charge(reader.payer, bytes, core.connection_clock().uptime());
    }
}

/// If it may not read now, the uptime of the connection clock at which to ask again.
#[inline]
pub(crate) fn next_turn(core: &Core, reader: Option<Reader<'_>>) -> Option<Duration> {
    let reader = reader?;
    let now = core.connection_clock().uptime();
    let wait = reader.meter().until_turn(reader.payer, None, MAX_WAIT, now);
    // On a grid in both cases, or the reads would not be woken together.
    (!wait.is_zero()).then(|| round_up(now + wait, STEP).min(round_up(now + STEP, RECHECK)))
}

pub(crate) fn note_slowed(core: &Core, account: &Account) {
    account.note(Limit::ReadBytesPerSecond, Effect::Slowed, 1, core.connection_clock().uptime());
}

/// There is no reader if the quota has just been removed.
pub(crate) fn refuse(core: &Core, account: &Account, reader: Option<Reader<'_>>) -> Refusal {
    let purpose = reader.map_or(Purpose::Application, |reader| reader.payer.purpose);
    super::refuse_for(core, account, Limit::ReadBytesPerSecond, purpose)
}

/// Checks a lookup or a peek. These are not held, so they pass until their reader is as far ahead as a request may
/// wait.
pub fn check_lookup(core: &Core, reader: Option<Reader<'_>>) -> Result<(), Refusal> {
    let Some(reader) = reader else { return Ok(()) };
    let is_admitted = reader.meter().admits(reader.payer, None, MAX_WAIT, core.connection_clock().uptime());
    if is_admitted { Ok(()) } else { Err(refuse(core, reader.account, Some(reader))) }
}
