//! Writes changes of the tables to the change log, and decides when they are as safe as an acknowledged message.

use std::collections::VecDeque;
use std::sync::Arc;

use rocketmq_codec::Refusal;

use super::change_log::{Change, SET_BYTES, encode};
use super::writer::{Ticket, Writer};
use crate::meta::journal::Key;
use crate::persist::Written;

/// The memory that a waiting confirmation counts for.
const WAITING_BYTES: usize = 256;

/// What the confirmation of the changes so far waits for, or why there can be none.
#[derive(Debug, Clone)]
pub(crate) struct Confirmation(Result<Ticket, Refusal>);

/// Keeps the cause, but not the code: clients blindly repeat SERVICE_NOT_AVAILABLE, and this change may have been made.
fn unconfirmed(broker: &str, refusal: &Refusal) -> Refusal {
    let remark = format!(
        "the replicas of broker {broker} have not confirmed the change, so it may be undone; repeat it: {refusal}"
    );
    Refusal { cause: refusal.cause, ..Refusal::system_error(remark) }
}

impl Writer {
    /// Refuses a change before it is made, if it could not be confirmed.
    pub(crate) fn check_confirmable(&self) -> Result<(), Refusal> {
        if !self.meta.is_master() {
            return Err(self.replicas.not_master());
        }
        self.replicas.check_enough().and_then(|()| self.acks.check_slaves())
    }

    /// Records the changes so far. The result is to be called when their files are written, and calls `then` once the replicas have
    /// them too.
    pub(crate) fn confirming(self: &Arc<Self>, then: Written) -> Written {
        let (writer, confirmation) = (Arc::downgrade(self), self.confirmation());
        Box::new(move |written| match (written, writer.upgrade()) {
            (Ok(()), Some(writer)) => writer.when_confirmed(confirmation, then),
            (written, _) => then(written.and(Err(Refusal::system_error("the broker has stopped")))),
        })
    }

    /// Notes that a user or its policies have changed.
    pub(crate) fn user_changed(&self, name: String) {
        self.meta.journal.note(|| Key::User(name));
    }

    /// Writes a record even if nothing has changed: only the slaves' response to it shows that this broker is still the master.
    pub(crate) fn confirmation(&self) -> Confirmation {
        let recorded = match self.meta.journal.is_recording() {
            true => self.record_changes(true),
            false if self.has_controller() => Err(self.replicas.not_master()),
            false => Ok(Ticket::default()),
        };
        Confirmation(recorded)
    }

    /// With fixed roles no failover can undo a change, and a slave copies the tables whenever it connects. So there the files suffice
    /// if the slaves or the log fail.
    pub(crate) fn when_confirmed(&self, Confirmation(recorded): Confirmation, then: Written) {
        let (has_controller, config) = (self.has_controller(), self.meta.config());
        let name = config.broker_name.clone();
        let finish = move |outcome: Result<(), Refusal>| match outcome {
            Err(refusal) if has_controller => then(Err(unconfirmed(&name, &refusal))),
            _ => then(Ok(())),
        };
        match recorded {
            Ok(ticket) if has_controller || self.has_responsive_slave() => {
                self.acknowledge(ticket, WAITING_BYTES, Box::new(finish));
            }
            recorded => finish(recorded.map(drop)),
        }
    }

    /// Runs `work` unless the role has changed since `confirmation`, and delays such a change meanwhile.
    pub(crate) fn in_same_role<T>(&self, confirmation: &Confirmation, work: impl FnOnce() -> T) -> Result<T, Refusal> {
        let _role = self.writable.read();
        let is_same =
            |ticket: &Ticket| self.replicas.is_leading() && ticket.awaits_slaves == self.replicas.awaited_term();
        if self.has_controller() && !confirmation.0.as_ref().is_ok_and(is_same) {
            return Err(self.replicas.not_master());
        }
        Ok(work())
    }

    fn has_responsive_slave(&self) -> bool {
        !self.acks.are_slaves_overdue() && self.replicas.links().iter().any(|(_, is_in_sync)| *is_in_sync)
    }

    pub(crate) fn has_controller(&self) -> bool {
        self.meta.config().replication.controller_mode
    }

    /// Appends the journal's changes. What cannot be written stays in the journal.
    pub(crate) fn record_changes(&self, even_if_empty: bool) -> Result<Ticket, Refusal> {
        let _recording = self.recording.lock();
        // A slave that returns copies the tables. Records without one would only keep the two from swapping their roles.
        if !self.has_controller() && self.replicas.links().is_empty() {
            self.meta.journal.stop_unless_followed();
            if !self.meta.journal.is_recording() {
                return Ok(Ticket::default());
            }
        }
        let mut keys = VecDeque::from_iter(self.meta.journal.take());
        let mut outcome = if even_if_empty { self.record_set(&mut keys) } else { Ok(Ticket::default()) };
        while outcome.is_ok() && !keys.is_empty() {
            outcome = self.record_set(&mut keys);
        }
        self.meta.journal.restore(keys);
        outcome
    }

    /// Appends the changes of the first keys, and removes those.
    fn record_set(&self, keys: &mut VecDeque<Key>) -> Result<Ticket, Refusal> {
        let (mut lines, mut count) = (Vec::new(), 0);
        while let Some(key) = keys.get(count).filter(|_| lines.len() < SET_BYTES) {
            Change::of(key, &self.meta, &self.store).write(&mut lines)?;
            count += 1;
        }
        // A change that changes nothing still needs a body.
        lines.resize(lines.len().max(1), b'\n');
        let ticket = self.put(&mut encode(&self.store, &self.meta, &lines, self.clock.now_ms())?)?;
        self.meta.set_change_position(ticket.end);
        keys.drain(..count);
        Ok(ticket)
    }
}
