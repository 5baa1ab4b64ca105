//! A request that gets its response later: a pull, pop or notification, of a queue or of lite topics.
//!
//! It reads whenever it is woken, on another thread if that may wait for the disk, until it finds something or its deadline has passed.
//! It ends without a read if its client is congested or the broker stops, and is dropped if its channel closes.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rocketmq_codec::Refusal;

use super::backlog::read_in_background;
use crate::context::Core;
use crate::pipeline::shares::Share;
use crate::pipeline::waiters::{Interest, Waiter};

/// The result of one read.
pub(super) enum Outcome<T> {
    Found(T),
    Nothing,
    /// The next message may have to come from the disk, and this thread must not block.
    Old,
}

/// When and where a held request reads.
#[derive(Clone, Copy)]
pub(super) struct Turn {
    pub(super) now: Duration,
    pub(super) may_block: bool,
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
}

impl<R: Request> Held<R> {
    pub(super) fn new(core: &Arc<Core>, interest: Interest, request: R) -> Box<Self> {
        let _share = core.waiters.shares.take(interest.channel.id());
        Box::new(Self { core: Arc::downgrade(core), interest, request, _share })
    }

    pub(super) fn wait(self: Box<Self>, core: &Arc<Core>) {
        let deadline = self.interest.deadline;
        R::enter(self, core);
        // The shutdown, or the last scan before a virtual clock stopped, may have missed it.
        if core.is_stopping() {
            core.waiters.wake_if(|_| true);
        } else if core.clock.uptime() >= deadline {
            core.waiters.request_scan();
        }
    }

    pub(super) fn read_in_background(self: Box<Self>, core: &Arc<Core>) {
        let (channel, mut held) = (Arc::clone(&self.interest.channel), Some(self));
        let queued = read_in_background(core, &channel, || {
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

    /// Returns whether the next in its line may find something.
    fn read(mut self: Box<Self>, core: &Arc<Core>, may_block: bool, records: &mut Vec<u8>) -> bool {
        let turn = Turn { now: core.clock.uptime(), may_block };
        match self.interest.authorize().and_then(|()| self.request.read(core, turn, records)) {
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
            self.finish(&core, Ok(()));
        } else {
            self.request.leave(&core, false);
            return self.read(&core, false, records);
        }
        true
    }

    fn end(self: Box<Self>) {
        self.core.upgrade().inspect(|core| self.finish(core, Ok(())));
    }
}
