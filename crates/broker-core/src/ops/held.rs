//! A request that gets its response later: a pull, pop or notification, of a queue or of lite topics.
//!
//! It reads whenever it is woken, on another thread if that may wait for the disk, until it finds something or its deadline has passed.
//! While its reader is in debt to the quota for reads, it waits for its turn first. It ends without a read if its
//! client is congested or the broker stops, and is dropped if its channel closes.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rocketmq_auth::Share;
use rocketmq_codec::Refusal;

use super::backlog::{overload, would_block};
use super::offload::{self, Lane};
use super::quotas::reads::{self, Reader};
use crate::context::Core;
use crate::waiters::throttle::MAX_WAIT;
use crate::waiters::{Interest, Waiter};

/// How long after its arrival a pull may keep its group's offset behind what it has read. The next pull commits that
/// offset.
pub(super) const COMMIT_TIME: Duration = Duration::from_millis(500);

/// The result of one read.
pub(super) enum Outcome<T> {
    Found(T),
    Nothing,
    /// The next message may have to come from the disk, and this thread must not block.
    Old,
}

impl<T> Outcome<T> {
    /// A read that would block has met something old too.
    pub(super) fn of(read: Result<Self, Refusal>) -> Result<Self, Refusal> {
        if would_block(&read) { Ok(Self::Old) } else { read }
    }
}

/// When and where a held request reads.
#[derive(Clone, Copy)]
pub(super) struct Turn {
    pub(super) now: Duration,
    pub(super) may_block: bool,
    /// It has waited for its user's quota, so its next message may be of any age.
    pub(super) was_slowed: bool,
}

/// What differs between the kinds of held requests.
pub(super) trait Request: Send + Sized + 'static {
    type Found;

    fn read(&mut self, core: &Core, turn: Turn, records: &mut Vec<u8>) -> Result<Outcome<Self::Found>, Refusal>;
    /// Sends the last response; `None` is the one without messages.
    fn respond(self, core: &Arc<Core>, result: Result<Option<Self::Found>, Refusal>, records: &[u8]);
    /// Joins the waiters without missing what has arrived since its read, or else responds.
    fn enter(held: Box<Held<Self>>, core: &Arc<Core>);
    /// Undoes what `enter` has noted outside the waiters. With `passes_turn` it will not take what it was woken for.
    fn leave(&self, _core: &Core, _passes_turn: bool) {}

    /// Who pays for its response, if that counts against a quota for reads.
    fn reader(&self) -> Option<Reader<'_>>;

    /// Whether the next in its line may find something too.
    fn leaves_more(&self, _found: &Self::Found) -> bool {
        true
    }
}

pub(super) struct Held<R> {
    core: Weak<Core>,
    pub(super) interest: Interest,
    pub(super) request: R,
    _share: Share,
    /// The uptime at which it was first held.
    since: Duration,
    /// It has found nothing before, so it is a long poll even when its deadline has come.
    has_waited: bool,
    slowed: Option<Slowed>,
}

/// A request that has waited for its user's quota.
#[derive(Clone, Copy)]
struct Slowed {
    /// Its place in line, on the connection clock.
    since: Duration,
    /// Its deadlines.
    for_messages: Duration,
    for_turn: Duration,
}

impl<R: Request> Held<R> {
    pub(super) fn new(core: &Arc<Core>, interest: Interest, request: R) -> Box<Self> {
        let _share = core.waiters.shares.take(interest.channel.holder(), 1);
        let since = core.clock.uptime();
        Box::new(Self { core: Arc::downgrade(core), interest, request, _share, since, has_waited: false, slowed: None })
    }

    pub(super) fn wait(mut self: Box<Self>, core: &Arc<Core>) {
        (self.has_waited, self.slowed) = (true, None);
        self.enter(core, R::enter);
    }

    /// Waits until its reader may read again at `turn`, an uptime of the connection clock.
    pub(super) fn slow_down(mut self: Box<Self>, core: &Arc<Core>, turn: Duration) {
        let (now, channel) = (core.clock.uptime(), Arc::clone(&self.interest.channel));
        let Some(account) = channel.account() else { return self.wait(core) };
        let (reader, uptime) = (self.interest.reader(), core.connection_clock().uptime());
        let slowed = self.slowed.unwrap_or_else(|| {
            reads::note_slowed(core, account);
            let (for_messages, since) = (self.interest.deadline, account.readers.take(reader, uptime));
            // A request that does not wait for messages still waits a little for its turn.
            let for_turn = if for_messages > now || self.has_waited { for_messages } else { now + MAX_WAIT };
            Slowed { since, for_messages, for_turn }
        });
        if now >= slowed.for_turn {
            account.readers.keep(reader, slowed.since, uptime);
            self.slowed = Some(slowed);
            return self.finish_unread(core);
        }
        if let Err(cause) = core.waiters.check_room(&*channel) {
            return self.finish(core, Err(overload(&cause)));
        }
        (self.slowed, self.interest.deadline) = (Some(slowed), slowed.for_turn);
        self.request.leave(core, true);
        self.enter(core, |held, core| {
            let number = core.waiters.next_number();
            core.waiters.wait_for_call(number, held);
            core.throttle.call_at(turn, slowed.since, number);
        });
    }

    fn enter(self: Box<Self>, core: &Arc<Core>, enter: impl FnOnce(Box<Self>, &Arc<Core>)) {
        let deadline = self.interest.deadline;
        enter(self, core);
        // The shutdown, or the last scan before a virtual clock stopped, may have missed it.
        if core.is_stopping() {
            core.waiters.wake_if(|_| true);
        } else if core.clock.uptime() >= deadline {
            core.waiters.request_scan();
        }
    }

    pub(super) fn read_in_background(self: Box<Self>, core: &Arc<Core>) {
        let (channel, mut held) = (Arc::clone(&self.interest.channel), Some(self));
        let queued = offload::submit(core, Lane::Backlogs, &channel, || {
            let held = held.take();
            move |core, records| {
                held.into_iter().for_each(|held| _ = held.read(core, true, records));
                core.waiters.wake_called(records);
            }
        });
        if let Some((held, refusal)) = held.zip(queued.err()) {
            held.finish(core, Err(refusal));
        }
    }

    /// Responds without messages.
    pub(super) fn finish(self, core: &Arc<Core>, outcome: Result<(), Refusal>) {
        self.request.leave(core, true);
        self.request.respond(core, outcome.map(|()| None), &[]);
    }

    /// Ends it without another read. One that is no long poll and has not had its turn is refused, because its client would take an
    /// empty response for the end of the queue.
    fn finish_unread(self, core: &Arc<Core>) {
        let is_refused = self.slowed.is_some_and(|slowed| slowed.for_turn != slowed.for_messages);
        let outcome = match self.interest.channel.account() {
            Some(account) if is_refused => Err(reads::refuse(core, account, self.request.reader())),
            _ => Ok(()),
        };
        self.finish(core, outcome);
    }

    /// Returns whether the next in its line may find something.
    fn read(mut self: Box<Self>, core: &Arc<Core>, may_block: bool, records: &mut Vec<u8>) -> bool {
        if let Some(turn) = reads::next_turn(core, self.request.reader())
            && self.interest.authorize().is_ok()
        {
            self.slow_down(core, turn);
            return true;
        }
        self.interest.deadline = self.slowed.map_or(self.interest.deadline, |slowed| slowed.for_messages);
        let turn = Turn { now: core.clock.uptime(), may_block, was_slowed: self.slowed.is_some() };
        match self.interest.authorize().and_then(|()| Outcome::of(self.request.read(core, turn, records))) {
            Ok(Outcome::Found(found)) => {
                let leaves_more = self.request.leaves_more(&found);
                self.request.respond(core, Ok(Some(found)), records);
                return leaves_more;
            }
            Ok(Outcome::Nothing) if turn.now < self.interest.deadline => {
                self.wait(core);
                return false;
            }
            Ok(Outcome::Old) => {
                debug_assert!(!may_block, "a thread that may block reads old messages");
                self.read_in_background(core);
            }
            outcome => self.finish(core, outcome.map(drop)),
        }
        true
    }
}

impl<R: Request> Waiter for Held<R> {
    fn interest(&self) -> &Interest {
        &self.interest
    }

    fn wake(self: Box<Self>, records: &mut Vec<u8>) -> bool {
        let Some(core) = self.core.upgrade() else { return true };
        if !self.interest.channel.is_open() {
            self.request.leave(&core, true);
        } else if self.interest.channel.is_congested() || core.is_stopping() {
            // Messages for a client that is not reading would fill the memory, and popped ones sit out their invisible time.
            self.finish_unread(&core);
        } else {
            self.request.leave(&core, false);
            return self.read(&core, false, records);
        }
        true
    }

    /// Its group can commit past the message only after a response. That comes with the next scan for deadlines, so
    /// that a flow of such messages does not cost a request for each.
    fn pass_over(&mut self) {
        if !self.interest.group.is_empty() {
            self.interest.deadline = self.interest.deadline.min(self.since + COMMIT_TIME);
        }
    }

    fn end(self: Box<Self>) {
        self.core.upgrade().inspect(|core| self.finish(core, Ok(())));
    }
}
