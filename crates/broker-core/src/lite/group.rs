//! A lite group: who subscribes to which name, which names may have a message for whom, and which are closed by a batch in flight.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::batches::{Batch, Batches};
use super::topic::LiteTopic;
use crate::clients::channel::ClientChannel;
use crate::clients::renewer::Renewer;

/// Above this many ready names, a wildcard group finds the others by a pass over all.
const MAX_WILDCARD_NAMES: usize = 65_536;

/// The names that may have a message for a member, each once, and its held pops. A pop waits only while there is no such name.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    order: VecDeque<SmolStr>,
    names: HashSet<SmolStr>,
    /// The numbers of the waiters.
    pub(crate) waiting: VecDeque<u64>,
}

impl Inbox {
    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    pub(crate) fn push(&mut self, name: &SmolStr, called: &mut Vec<u64>) {
        if self.names.insert(name.clone()) {
            self.order.push_back(name.clone());
            called.extend(self.waiting.pop_front());
        }
    }

    /// Returns a name whose messages were not taken, to the front or to the end.
    pub(crate) fn put_back(&mut self, name: &SmolStr, is_next: bool) {
        if self.names.insert(name.clone()) {
            if is_next { self.order.push_front(name.clone()) } else { self.order.push_back(name.clone()) }
        }
    }

    pub(crate) fn pop(&mut self) -> Option<SmolStr> {
        self.names.take(&self.order.pop_front()?)
    }
}

/// The one inbox of a group that gets all names.
#[derive(Debug, Default)]
pub(crate) struct Wildcard {
    pub(crate) inbox: Inbox,
    /// How many of the parent's lite topics the current pass has yet to look at.
    pub(crate) unscanned: usize,
    /// Whether another pass has to follow.
    pub(crate) needs_pass: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Member {
    pub(crate) names: HashSet<SmolStr>,
    pub(crate) inbox: Inbox,
    /// The uptime of its last subscription or pop.
    pub(crate) seen: Duration,
    pub(crate) renewer: Option<Renewer>,
    /// When it last got a message, in milliseconds since the epoch.
    pub(crate) consumed_ms: i64,
    pub(crate) channel: Option<Arc<dyn ClientChannel>>,
    /// The attempt id of its last pop with messages, and their names.
    pub(crate) last_attempt: Option<(SmolStr, Vec<SmolStr>)>,
}

/// The limits of a group, as its last pop has found them.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    pub(crate) max_in_flight: Option<usize>,
    /// While the rate is used up, the uptime at which it allows another message.
    pub(crate) rate_opens_at: Option<Duration>,
    /// A pop may be held although its member has names, so it needs a call when there is room again.
    has_held_back: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Group {
    /// Stands for it in the lite topics.
    pub(crate) number: u32,
    pub(crate) members: HashMap<SmolStr, Member>,
    /// Client ids by name.
    subscribers: HashMap<SmolStr, Vec<SmolStr>>,
    /// Pairs of a member and a name.
    subscriptions: usize,
    /// From the first pop of a wildcard group until its last member has left.
    pub(crate) wildcard: Option<Wildcard>,
    /// The names whose offsets or batches are not in the log yet.
    pub(super) unlogged: HashSet<SmolStr>,
    pub(crate) batches: Batches,
    pub(crate) gate: Gate,
}

impl Group {
    pub(super) fn new(number: u32) -> Self {
        Self { number, ..Self::default() }
    }

    pub(crate) fn subscribers(&self, name: &str) -> &[SmolStr] {
        self.subscribers.get(name).map_or(&[], Vec::as_slice)
    }

    /// The names that it subscribes to.
    pub(crate) fn names(&self) -> impl Iterator<Item = &SmolStr> {
        self.subscribers.keys()
    }

    pub(crate) fn subscriptions(&self) -> usize {
        self.subscriptions
    }

    pub(super) fn subscribe(&mut self, client: &SmolStr, name: SmolStr) {
        if self.members.entry(client.clone()).or_default().names.insert(name.clone()) {
            self.subscribers.entry(name).or_default().push(client.clone());
            self.subscriptions += 1;
        }
    }

    pub(super) fn unsubscribe(&mut self, client: &str, name: &str) {
        if self.members.get_mut(client).is_some_and(|member| member.names.remove(name))
            && let Some(clients) = self.subscribers.get_mut(name)
        {
            clients.retain(|other| other != client);
            if clients.is_empty() {
                self.subscribers.remove(name);
            }
            self.subscriptions -= 1;
        }
    }

    /// Whether a message of this name concerns a member.
    pub(super) fn wants(&self, name: &str) -> bool {
        self.wildcard.is_some() || self.subscribers.contains_key(name)
    }

    /// Notes that a name may have a message, unless it is closed: then that happens when it opens.
    pub(crate) fn offer(&mut self, name: &SmolStr, called: &mut Vec<u64>) {
        if self.batches.is_closed(name) {
            return;
        }
        match &mut self.wildcard {
            Some(wildcard) if wildcard.inbox.len() >= MAX_WILDCARD_NAMES => wildcard.needs_pass = true,
            Some(wildcard) => wildcard.inbox.push(name, called),
            None => {}
        }
        let Some(clients) = self.subscribers.get_mut(name) else { return };
        // The first to be called gets it, so they take turns.
        clients.rotate_left(1);
        for client in clients.iter() {
            if let Some(member) = self.members.get_mut(client) {
                member.inbox.push(name, called);
            }
        }
    }

    /// Offers every name that it subscribes to.
    pub(crate) fn offer_all(&mut self, called: &mut Vec<u64>) {
        for name in self.subscribers.keys().cloned().collect::<Vec<_>>() {
            self.offer(&name, called);
        }
        if let Some(wildcard) = &mut self.wildcard {
            wildcard.needs_pass = true;
            called.extend(wildcard.inbox.waiting.pop_front());
        }
    }

    /// Calls all its held pops.
    pub(crate) fn call_all(&mut self, called: &mut Vec<u64>) {
        let inboxes = self.members.values_mut().map(|member| &mut member.inbox);
        inboxes
            .chain(self.wildcard.as_mut().map(|it| &mut it.inbox))
            .for_each(|it| called.extend(it.waiting.drain(..)));
    }

    /// The inbox from which a member pops.
    pub(crate) fn inbox(&mut self, client: &str) -> Option<&mut Inbox> {
        match &mut self.wildcard {
            Some(wildcard) => Some(&mut wildcard.inbox),
            None => self.members.get_mut(client).map(|member| &mut member.inbox),
        }
    }

    fn has_room(&self) -> bool {
        self.gate.rate_opens_at.is_none() && self.gate.max_in_flight.is_none_or(|max| self.batches.in_flight() < max)
    }

    /// Whether the limits let a pop take another name. If not, [`call_if_room`](Self::call_if_room) calls it later.
    pub(crate) fn admits(&mut self) -> bool {
        let has_room = self.has_room();
        self.gate.has_held_back |= !has_room;
        has_room
    }

    /// Calls the pops that a limit has held back, once it allows more. That comes before the offer of the name
    /// that has made room, or its member would always be first.
    pub(crate) fn call_if_room(&mut self, called: &mut Vec<u64>) {
        if !self.gate.has_held_back || !self.has_room() {
            return;
        }
        self.gate.has_held_back = false;
        if let Some(wildcard) = &mut self.wildcard {
            called.extend(wildcard.inbox.waiting.pop_front());
            return;
        }
        let ready = self.members.values_mut().filter(|member| member.inbox.len() > 0);
        let mut numbers: Vec<_> = ready.filter_map(|member| member.inbox.waiting.pop_front()).collect();
        // The oldest pop comes first, so that the members take turns.
        numbers.sort_unstable();
        called.extend(numbers);
    }

    /// Whether a pop of a member may find something.
    pub(crate) fn has_names(&mut self, client: &str) -> bool {
        if !self.admits() {
            return false;
        }
        self.wildcard.as_ref().is_some_and(|wildcard| wildcard.unscanned > 0 || wildcard.needs_pass)
            || self.inbox(client).is_some_and(|inbox| inbox.len() > 0)
    }

    /// Calls the next held pop of a member's inbox, if it may find something.
    pub(crate) fn pass_turn(&mut self, client: &str, called: &mut Vec<u64>) {
        if self.has_names(client) {
            called.extend(self.inbox(client).and_then(|inbox| inbox.waiting.pop_front()));
        }
    }

    /// Whether its lag in a lite topic counts, unless it gets all anyway.
    pub(crate) fn follows(&self, name: &str, topic: &LiteTopic) -> bool {
        topic.offset(self.number).is_some() || self.subscribers.contains_key(name)
    }

    /// Edits the batch of a name, which is logged later.
    pub(crate) fn change_batch(&mut self, name: &SmolStr, now_ms: i64, edit: impl FnOnce(&mut Batch)) {
        if self.batches.change(name, now_ms, edit).is_some() {
            self.unlogged.insert(name.clone());
        }
    }

    /// Offers the names whose invisible time has passed.
    pub(crate) fn reopen_due(&mut self, now_ms: i64, called: &mut Vec<u64>) {
        let opened = self.batches.open_due(now_ms);
        self.call_if_room(called);
        opened.iter().for_each(|name| self.offer(name, called));
    }

    /// Offers the names whose wait has passed on the connection clock.
    pub(crate) fn end_waits(&mut self, connection_uptime: Duration, now_ms: i64, called: &mut Vec<u64>) {
        for name in self.batches.end_waits(connection_uptime, now_ms) {
            self.offer(&name, called);
            self.unlogged.insert(name);
        }
    }

    /// Forgets what only a master has. The names that are not logged stay, in case this broker leads again.
    pub(super) fn resign(&mut self) {
        (self.wildcard, self.gate) = Default::default();
        self.members.retain(|_, member| !member.names.is_empty());
        for member in self.members.values_mut() {
            *member = Member { names: std::mem::take(&mut member.names), ..Member::default() };
        }
    }
}
