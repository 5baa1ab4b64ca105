//! Which unordered member reads a queue, so that the next owner can wait until that one has released it.
//!
//! A claim only prevents duplicates, whereas an orderly member's lock has to guarantee the order. So a claim is kept in
//! memory, ends with its connection, and needs no renewal until another member asks for it. Members leave a copy
//! on each slave, which counts as their claim once that slave is the master.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::body::MessageQueue;

use crate::clients::renewer::Renewer;

/// A holder loses a claim that it does not renew while others ask for it for this long. One that waits for its last
/// calls renews every second, so this holder is frozen, or means to keep a queue that another was assigned too.
const PATIENCE: Duration = Duration::from_secs(5);

struct Claim {
    client_id: String,
    renewer: Renewer,
    /// When others have asked for it first and last since its renewal.
    asked: Option<(Duration, Duration)>,
}

impl Claim {
    /// Notes that a client asks for the queue, and returns whether it may have it.
    fn yields_to(&mut self, client_id: &str, now: Duration) -> bool {
        if self.client_id == client_id || !self.renewer.is_connected() {
            return true;
        }
        // A member that has asked long ago had an outdated assignment, and the holder had no reason to react.
        let since = self.asked.filter(|(_, last)| now < *last + PATIENCE).map_or(now, |(first, _)| first);
        self.asked = Some((since, now));
        now >= since + PATIENCE
    }
}

/// By group, topic and queue id. Times are running times of the connection clock.
#[derive(Default)]
pub(crate) struct Claims(Mutex<HashMap<(String, String, i32), Claim>>);

impl Claims {
    /// Takes or renews a claim. Returns false if another member has it.
    pub(crate) fn claim(
        &self,
        group: &str,
        queue: &MessageQueue,
        (client_id, renewer): (&str, &Renewer),
        now: Duration,
    ) -> bool {
        let (mut claims, key) = (self.0.lock(), key_of(group, queue));
        let is_granted = claims.get_mut(&key).is_none_or(|claim| claim.yields_to(client_id, now));
        if is_granted {
            claims.insert(key, Claim { client_id: client_id.to_owned(), renewer: renewer.clone(), asked: None });
        }
        is_granted
    }

    /// Keeps a member's copy of its claim. The master has decided who holds the queue, so the latest copy counts.
    pub(crate) fn keep_copy(&self, group: &str, queue: &MessageQueue, (client_id, renewer): (&str, &Renewer)) {
        let claim = Claim { client_id: client_id.to_owned(), renewer: renewer.clone(), asked: None };
        self.0.lock().insert(key_of(group, queue), claim);
    }

    /// Asks for a queue without claiming it, as an orderly member does before it gets the lock.
    pub(crate) fn yields_to(&self, group: &str, queue: &MessageQueue, client_id: &str, now: Duration) -> bool {
        self.0.lock().get_mut(&key_of(group, queue)).is_none_or(|claim| claim.yields_to(client_id, now))
    }

    /// Ends the claims that the client has on these queues.
    pub(crate) fn release(&self, group: &str, queues: &[MessageQueue], client_id: &str) {
        let mut claims = self.0.lock();
        for key in queues.iter().map(|queue| key_of(group, queue)) {
            if claims.get(&key).is_some_and(|claim| claim.client_id == client_id) {
                claims.remove(&key);
            }
        }
    }

    /// Frees the memory of the claims whose connections have closed.
    pub(super) fn forget_closed(&self) {
        self.0.lock().retain(|_, claim| claim.renewer.is_connected());
    }
}

fn key_of(group: &str, queue: &MessageQueue) -> (String, String, i32) {
    (group.to_owned(), queue.topic.clone(), queue.queue_id)
}
