//! Writes changes of the tables to the change log, and decides when they are as safe as an acknowledged message.

use std::collections::VecDeque;
use std::sync::Arc;

use rocketmq_codec::Refusal;

use super::change_log::{Change, SET_BYTES, encode, encode_last_word};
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
        self.replicas.check_enough()?;
        self.acks.check_slaves()
    }

    /// Records the changes so far. The result is to be called when their files are written, and calls `then` once the replicas have
    /// them too.
    pub(crate) fn confirming(self: &Arc<Self>, then: Written) -> Written {
        let writer = Arc::downgrade(self);
        let confirmation = self.confirmation();
        Box::new(move |written| {
            if written.is_err() {
                return then(written);
            }
            match writer.upgrade() {
                Some(writer) => writer.when_confirmed(confirmation, then),
                None => then(Err(Refusal::system_error("the broker has stopped"))),
            }
        })
    }

    /// Notes that a user or its policies have changed.
    pub(crate) fn user_changed(&self, name: String) {
        self.meta.journal.note(|| Key::User(name));
    }

    /// Records the changes so far, and writes a record even if there are none.
    ///
    /// A master that is cut off does not know that another has been elected. If a request finds nothing to change in
    /// its outdated tables, it would report success for a state that the new master does not have. Only the slaves'
    /// response to a new record shows that this broker is still the master.
    pub(crate) fn confirmation(&self) -> Confirmation {
        if self.meta.journal.is_recording() {
            return Confirmation(self.record_changes(true));
        }
        // Under a controller every master records, so this broker is none.
        if self.has_controller() {
            return Confirmation(Err(self.replicas.not_master()));
        }
        Confirmation(Ok(Ticket::default()))
    }

    /// Calls `then` once the replicas have the changes, or with the reason why a failover may undo them.
    pub(crate) fn when_confirmed(&self, Confirmation(recorded): Confirmation, then: Written) {
        if !self.has_controller() {
            // With fixed roles no failover can undo a change, and a slave copies the tables whenever it connects. So
            // the files suffice if the slaves or the log fail.
            return match recorded {
                Ok(ticket) if self.has_responsive_slave() => {
                    self.acknowledge(ticket, WAITING_BYTES, Box::new(move |_copied| then(Ok(()))));
                }
                _ => then(Ok(())),
            };
        }
        let broker = self.meta.config().broker_name.clone();
        let finish = move |copied: Result<(), Refusal>| then(copied.map_err(|refusal| unconfirmed(&broker, &refusal)));
        match recorded {
            Ok(ticket) => self.acknowledge(ticket, WAITING_BYTES, Box::new(finish)),
            Err(refusal) => finish(Err(refusal)),
        }
    }

    /// Runs `work` unless the role has changed since `confirmation`, and delays such a change meanwhile.
    ///
    /// This is for work that no truncation can undo. Suppose that the removal of a topic is confirmed, and the broker
    /// becomes a slave before it has deleted the queues. The next master creates the topic again, and this broker
    /// copies and confirms its messages. The late deletion would remove those from a replica that may be elected.
    pub(crate) fn in_same_role<T>(&self, confirmation: &Confirmation, work: impl FnOnce() -> T) -> Result<T, Refusal> {
        // A change of the role needs the write lock, so none can finish between the check and the end of the work.
        let _role = self.writable.read();
        if self.has_controller() && !self.leads_in_term_of(confirmation) {
            return Err(self.replicas.not_master());
        }
        Ok(work())
    }

    fn leads_in_term_of(&self, Confirmation(recorded): &Confirmation) -> bool {
        let Ok(ticket) = recorded else { return false };
        self.replicas.is_leading() && ticket.awaits_slaves == self.replicas.awaited_term()
    }

    fn has_responsive_slave(&self) -> bool {
        !self.acks.are_slaves_overdue() && self.replicas.links().iter().any(|(_, is_in_sync)| *is_in_sync)
    }

    pub(crate) fn has_controller(&self) -> bool {
        self.meta.config().replication.controller_mode
    }

    /// Appends the offsets and batches of an orderly group in these queues, if this broker has a change log.
    pub(crate) fn record_batches<'a>(
        &self,
        group: &str,
        queues: impl IntoIterator<Item = (&'a str, i32)>,
    ) -> Result<Ticket, Refusal> {
        if !self.meta.journal.is_recording() {
            // Under a controller every master records, so this broker is none.
            return if self.has_controller() { Err(self.replicas.not_master()) } else { Ok(Ticket::default()) };
        }
        let key = |(topic, queue_id): (&str, i32)| Key::Offset { group: group.into(), topic: topic.into(), queue_id };
        self.meta.journal.restore(queues.into_iter().map(key));
        self.batch_ticket(self.record_changes(false))
    }

    /// What the response to a change of an ordered batch waits for, once the change was appended or that has failed.
    ///
    /// A broker that has stopped writing refuses, so the consumer repeats its request at the next master. Without
    /// enough replicas or space the consumer goes on, because only a duplicate is at stake. The change then stays
    /// pending, and the service that appends it later reports a failure.
    pub(super) fn batch_ticket(&self, appended: Result<Ticket, Refusal>) -> Result<Ticket, Refusal> {
        match appended {
            // The whole log, because another thread may have appended the change.
            Ok(_) if self.check_confirmable().and_then(|()| self.acks.check_capacity()).is_ok() => {
                Ok(self.ticket(self.store.max_physical_offset()))
            }
            Err(refusal) if !*self.writable.read() => Err(refusal),
            _ => Ok(Ticket::default()),
        }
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
        let outcome = self.record_sets(&mut keys, even_if_empty);
        // The journal counts as pending until this call, although its keys are taken. So an append on another thread
        // waits for the lock above, and its message cannot overtake the record of its topic.
        self.meta.journal.restore(keys);
        outcome
    }

    /// Appends the last word of a planned stop, if a slave follows the change log.
    pub(crate) fn record_last_word(&self) -> Result<(), Refusal> {
        let _recording = self.recording.lock();
        if self.meta.journal.is_recording() {
            let ticket = self.put(&mut encode_last_word(&self.store, &self.meta, self.clock.now_ms())?)?;
            self.meta.set_change_position(ticket.end);
        }
        Ok(())
    }

    /// Appends the changes of all keys, up to the first failure, and removes those that are written.
    fn record_sets(&self, keys: &mut VecDeque<Key>, even_if_empty: bool) -> Result<Ticket, Refusal> {
        if keys.is_empty() && !even_if_empty {
            return Ok(Ticket::default());
        }
        loop {
            let ticket = self.record_set(keys)?;
            if keys.is_empty() {
                return Ok(ticket);
            }
        }
    }

    /// Appends the changes of the first keys, and removes those.
    fn record_set(&self, keys: &mut VecDeque<Key>) -> Result<Ticket, Refusal> {
        let mut lines = Vec::new();
        let mut count = 0;
        while lines.len() < SET_BYTES
            && let Some(key) = keys.get(count)
        {
            Change::of(key, &self.meta, &self.store).write(&mut lines)?;
            count += 1;
        }
        // A change that changes nothing still needs a body.
        if lines.is_empty() {
            lines.push(b'\n');
        }
        let mut batch = encode(&self.store, &self.meta, &lines, self.clock.now_ms())?;
        let ticket = self.put(&mut batch)?;
        let has_only_offsets = count > 0 && keys.range(..count).all(|key| matches!(key, Key::Offset { .. }));
        self.meta.checkpoint.advance(ticket.end, has_only_offsets);
        self.meta.offsets.set_position(Some(ticket.end));
        keys.drain(..count);
        Ok(ticket)
    }
}
