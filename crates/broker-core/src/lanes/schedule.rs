//! Whose job runs next. Parties take turns, and so do the connections of each, so that many jobs of one delay no other.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rocketmq_auth::{Party, Share};

use crate::clients::channel::ClientChannel;

/// When to recheck a client that was congested. Sockets drain in real time, whatever the broker's clock.
const POSTPONE: Duration = Duration::from_millis(2);

/// The argument is memory to reuse.
pub(crate) type Work = Box<dyn FnOnce(&mut Vec<u8>) + Send>;

pub(super) struct Job {
    /// The client whose response is all that the job produces.
    pub(super) reader: Option<Arc<dyn ClientChannel>>,
    pub(super) work: Work,
    pub(super) share: Share,
}

/// Jobs that keep their order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Line {
    party: Party,
    connection: u64,
    /// A connection writes nothing while it waits for a job, so that job must not stand behind one that waits for it.
    waits_for_reader: bool,
}

#[derive(Default)]
pub(super) struct Schedule {
    /// Each of these lines is either in `turns` or in `postponed`.
    jobs: HashMap<Line, VecDeque<Job>>,
    turns: Turns,
    /// Those of congested connections, and when to try them again.
    postponed: Vec<Line>,
    pub(super) retry_at: Option<Instant>,
}

#[derive(Default)]
struct Turns {
    parties: VecDeque<Party>,
    lines: HashMap<Party, VecDeque<Line>>,
}

impl Turns {
    fn push(&mut self, line: Line) {
        let own = self.lines.entry(line.party.clone()).or_default();
        if own.is_empty() {
            self.parties.push_back(line.party.clone());
        }
        own.push_back(line);
    }

    fn pop(&mut self) -> Option<Line> {
        let party = self.parties.pop_front()?;
        let own = self.lines.get_mut(&party)?;
        let line = own.pop_front()?;
        if own.is_empty() {
            self.lines.remove(&party);
        } else {
            self.parties.push_back(party);
        }
        Some(line)
    }
}

impl Schedule {
    pub(super) fn add(&mut self, job: Job) {
        let holder = job.share.holder();
        let line =
            Line { party: holder.party.clone(), connection: holder.connection, waits_for_reader: job.reader.is_some() };
        let own = self.jobs.entry(line.clone()).or_default();
        if own.is_empty() {
            self.turns.push(line);
        }
        own.push_back(job);
    }

    /// The job whose turn it is, among those whose reader is not congested.
    pub(super) fn take(&mut self, now: Instant) -> Option<Job> {
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            self.postponed.drain(..).for_each(|line| self.turns.push(line));
        }
        while let Some(line) = self.turns.pop() {
            let Some(own) = self.jobs.get_mut(&line) else { continue };
            let reader = own.front().and_then(|job| job.reader.as_ref());
            if reader.is_some_and(|reader| reader.is_open() && reader.is_congested()) {
                self.postponed.push(line);
                self.retry_at.get_or_insert(now + POSTPONE);
                continue;
            }
            let Some(job) = own.pop_front() else { continue };
            if own.is_empty() {
                self.jobs.remove(&line);
            } else {
                self.turns.push(line);
            }
            return Some(job);
        }
        None
    }
}
