//! The quotas of a send: the rates of its user and its topic, and the topic's size.
//!
//! A send over a rate is stored at once, and its response is delayed. That keeps the order, holds no body in memory, and lets the
//! acknowledgements on the same connection pass. A client that obeys [`Waits`] gets those instead of the delay. Times
//! are uptimes of the connection clock.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_codec::{Refusal, Waits};

use super::{is_of_group, refuse, refuse_for};
use crate::context::Core;
use crate::names;
use crate::quota::{Account, Debtor, Effect, Limit, Payer, Purpose};
pub use crate::waiters::throttle::Delay;
use crate::waiters::throttle::{MAX_WAIT, round_up};

const RATES: [Limit; 2] = [Limit::SendMessagesPerSecond, Limit::SendBytesPerSecond];
/// Responses are sent at multiples of this.
const STEP: Duration = Duration::from_millis(1);
/// Java's client retries at once from 5.3 on. Two refusals and the longest wait still fit into its timeout.
const REFUSAL_DELAY: Duration = Duration::from_millis(250);
/// What a record has besides its body, topic and properties.
const RECORD_OVERHEAD_BYTES: usize = 91;

/// Who sends.
#[derive(Debug, Clone, Copy)]
pub struct Sender<'a> {
    /// That of its user, if quotas can apply to that.
    pub account: Option<&'a Arc<Account>>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The producers of a process share a connection, and are told apart by their groups.
    pub group: &'a str,
    /// One-way sends have a debt of their own, because waiting for it holds up their whole connection.
    pub is_oneway: bool,
}

impl<'a> Sender<'a> {
    #[inline]
    fn limited_account(&self) -> Option<&'a Arc<Account>> {
        self.account.filter(|user| RATES.iter().any(|rate| user.meter(*rate).limit().is_some()))
    }

    /// A user's rate is shared by its machines.
    fn under_user(&self, purpose: Purpose) -> Payer {
        Payer { purpose, debtor: Debtor::new(self.peer.ip(), (self.peer.port(), self.group, self.is_oneway)) }
    }

    /// A topic's rate is shared by its users, and limits whatever they send there.
    fn under_topic(&self) -> Payer {
        let party = self.account.map(|user| user.name()).ok_or(self.peer.ip());
        Payer { purpose: Purpose::Application, debtor: Debtor::new(party, (self.peer, self.group, self.is_oneway)) }
    }
}

/// How large a send is.
#[derive(Debug, Clone, Copy)]
pub struct Amounts {
    /// Also those in a batch.
    pub messages: usize,
    /// Of bodies and properties.
    pub bytes: usize,
}

impl Amounts {
    fn of(self, rate: Limit) -> usize {
        if rate == Limit::SendMessagesPerSecond { self.messages } else { self.bytes }
    }
}

/// The accounts that a send counts for.
#[derive(Debug)]
pub struct SendQuotas {
    user: Option<Arc<Account>>,
    topic: Option<Arc<Account>>,
    /// Who pays the user's account, and who the topic's.
    payers: [Payer; 2],
    now: Duration,
    patience: Duration,
}

impl SendQuotas {
    /// `None` if no quota applies. `time_left` is until the client's deadline, if that is known.
    #[inline]
    pub fn of(core: &Core, sender: &Sender<'_>, topic: &str, time_left: Option<Duration>) -> Option<Self> {
        let of_topic = core.meta.quotas.topic(topic);
        if of_topic.is_none() && sender.limited_account().is_none() {
            return None;
        }
        if is_of_group(core, topic) {
            return Self::of_retry(core, sender, time_left);
        }
        let is_trace = sender.group.starts_with(names::TRACE_GROUP_PREFIX) || topic == names::TRACE_TOPIC;
        let purpose = if is_trace { Purpose::Housekeeping } else { Purpose::Application };
        Some(Self::new(core, sender, purpose, of_topic, time_left))
    }

    /// For a retry or a dead letter, which no topic's quota holds up.
    pub fn of_retry(core: &Core, sender: &Sender<'_>, time_left: Option<Duration>) -> Option<Self> {
        sender.limited_account().map(|_| Self::new(core, sender, Purpose::Retry, None, time_left))
    }

    fn new(
        core: &Core,
        sender: &Sender<'_>,
        purpose: Purpose,
        topic: Option<Arc<Account>>,
        time_left: Option<Duration>,
    ) -> Self {
        Self {
            user: sender.limited_account().cloned(),
            topic,
            payers: [sender.under_user(purpose), sender.under_topic()],
            now: core.connection_clock().uptime(),
            patience: time_left.map_or(MAX_WAIT, |left| MAX_WAIT.min(left * 2 / 3)),
        }
    }

    fn rates(&self) -> impl Iterator<Item = (&Account, Limit, Payer)> {
        let accounts = [self.user.as_deref(), self.topic.as_deref()].into_iter().zip(self.payers);
        let accounts = accounts.filter_map(|(account, payer)| Some((account?, payer)));
        accounts.flat_map(|(account, payer)| RATES.map(|rate| (account, rate, payer)))
    }

    /// If a one-way send has to wait for its turn, when to ask again.
    pub fn next_turn(&self, amounts: Amounts) -> Option<Duration> {
        let waits = self.rates().map(|(account, rate, payer)| {
            account.meter(rate).until_turn(payer, Some(amounts.of(rate)), self.patience, self.now)
        });
        waits.max().filter(|wait| !wait.is_zero()).map(|wait| round_up(self.now + wait, STEP))
    }

    /// Refuses a send whose response would come too late, or whose topic is full. Its amounts may be unknown.
    pub fn check(&self, core: &Core, amounts: Option<Amounts>) -> Result<(), Refusal> {
        self.check_size(core)?;
        let Some((account, rate, payer)) = self.exceeded_rate(amounts) else { return Ok(()) };
        Err(refuse_for(core, account, rate, payer.purpose))
    }

    /// As [`check`](Self::check), for a client that obeys waits. The refusal by a rate has one.
    pub fn check_with_waits(&self, core: &Core, amounts: Amounts) -> Result<(), Refusal> {
        self.check_size(core)?;
        let Some((account, rate, payer)) = self.exceeded_rate(Some(amounts)) else { return Ok(()) };
        let wait = account.meter(rate).until_turn(payer, Some(amounts.of(rate)), self.patience, self.now);
        let mut refusal = refuse_for(core, account, rate, payer.purpose);
        self.extend_wait(&mut refusal.waits, account, wait.max(STEP));
        Err(refusal)
    }

    fn exceeded_rate(&self, amounts: Option<Amounts>) -> Option<(&Account, Limit, Payer)> {
        self.rates().find(|&(account, rate, payer)| {
            !account.meter(rate).admits(payer, amounts.map(|it| it.of(rate)), self.patience, self.now)
        })
    }

    /// Makes the wait for one of the two accounts at least this long.
    fn extend_wait(&self, waits: &mut Waits, account: &Account, wait: Duration) {
        let is_user = self.user.as_deref().is_some_and(|user| std::ptr::eq(user, account));
        let ms = if is_user { &mut waits.user_ms } else { &mut waits.topic_ms };
        *ms = (*ms).max(round_up(wait, STEP).as_millis().min(Waits::MAX_MS.into()) as u16);
    }

    /// Refuses a send whose topic is full.
    pub fn check_size(&self, core: &Core) -> Result<(), Refusal> {
        self.topic
            .as_ref()
            .filter(|topic| topic.is_full())
            .map_or(Ok(()), |topic| Err(refuse(core, topic, Limit::MaxBytes)))
    }

    /// The time of the send.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// When to send a refusal.
    pub fn refusal_due(&self) -> Duration {
        round_up(self.now + REFUSAL_DELAY.min(self.patience), STEP)
    }

    /// Counts an accepted send. If that is over a rate, returns when to respond.
    pub fn charge(&self, amounts: Amounts) -> Option<Duration> {
        let wait = self.charge_rates(amounts, |_, _| {})?;
        Some(round_up(self.now + wait, STEP).min(self.now + self.patience))
    }

    /// As [`charge`](Self::charge), for a client that obeys waits.
    pub fn charge_with_waits(&self, amounts: Amounts) -> Waits {
        let mut waits = Waits::default();
        self.charge_rates(amounts, |account, wait| self.extend_wait(&mut waits, account, wait));
        waits
    }

    /// Shows `visit` the wait for each rate, and returns the longest unless that is zero.
    fn charge_rates(&self, amounts: Amounts, mut visit: impl FnMut(&Account, Duration)) -> Option<Duration> {
        let Amounts { messages, bytes } = amounts;
        if let Some(topic) = &self.topic {
            let stored = bytes + messages * (RECORD_OVERHEAD_BYTES + topic.name().len());
            topic.size.fetch_add(stored as u64, Ordering::Relaxed);
        }
        let waits = self.rates().map(|(account, rate, payer)| {
            let wait = account.meter(rate).charge(payer, amounts.of(rate), self.now);
            visit(account, wait);
            (wait, account, rate)
        });
        let (wait, account, rate) = waits.max_by_key(|(wait, ..)| *wait).filter(|(wait, ..)| !wait.is_zero())?;
        account.note(rate, Effect::Slowed, 1, self.now);
        Some(wait)
    }
}

/// The delay of a response that is due at this time; `None` once the broker is stopping.
pub fn delay(core: &Core, due: Option<Duration>) -> Option<Delay> {
    due.map(|due| core.throttle.delay(due)).filter(|_| !core.is_stopping())
}

/// Sends the delayed responses now, because their connections are about to end.
pub fn release_responses(core: &Core) {
    core.throttle.release();
}
