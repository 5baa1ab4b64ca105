//! All lite topics and their groups. It is a function of the commit log: a master changes it and logs that, and everybody else applies
//! the records. Applying a record twice does no harm.

use std::collections::{BTreeMap, HashMap};

use indexmap::IndexMap;
use rocketmq_codec::message::RecordParts;
use rocketmq_store::{Followed, LitePlace, MessageStore, StoreError};
use smol_str::SmolStr;

use super::batches::Batch;
use super::entry::{Entry, MAX_BATCH_BYTES, MAX_NAMES};
use super::failures::FailureBudget;
use super::group::Group;
use super::topic::{LiteTopic, Span};
use crate::meta::lite::MemberId;

/// The lite topics of one topic.
#[derive(Debug, Default)]
pub(crate) struct Parent {
    /// A removal moves the last one, so a pass in several steps goes from the end to the start.
    pub(crate) topics: IndexMap<Box<str>, LiteTopic>,
    /// None of them starts before this position.
    oldest: Option<i64>,
    pub(crate) groups: HashMap<SmolStr, Group>,
    last_group: u32,
    /// The numbers of the held pulls, by name.
    pub(crate) readers: HashMap<SmolStr, Vec<u64>>,
}

impl Parent {
    pub(crate) fn group(&mut self, name: &str) -> &mut Group {
        let last = &mut self.last_group;
        self.groups.entry(name.into()).or_insert_with(|| {
            *last += 1;
            Group::new(*last)
        })
    }

    pub(super) fn insert(&mut self, name: &str, span: Span) {
        self.begins_at(span.first_position);
        self.topics.insert(name.into(), LiteTopic::new(span));
    }

    pub(super) fn begins_at(&mut self, position: i64) {
        self.oldest = Some(self.oldest.map_or(position, |oldest| oldest.min(position)));
    }

    /// Whether anybody waits for the messages of a name.
    pub(super) fn is_awaited(&self, name: &str) -> bool {
        self.readers.contains_key(name) || self.groups.values().any(|group| group.wants(name))
    }

    fn has_offsets_of(&self, group: &str) -> bool {
        let Some(group) = self.groups.get(group) else { return false };
        self.topics.values().any(|topic| topic.offset(group.number).is_some())
    }

    /// Notes that retention has taken the messages of a name before the offset `first`, and before a position.
    ///
    /// A group that wants the name and has no offset in it gets one at the former start. Otherwise it would begin at
    /// the new one, and nothing would report the messages that it has missed.
    pub(super) fn raise_start(&mut self, name: &str, first: i64, position: i64, is_wildcard: impl Fn(&str) -> bool) {
        let Some(topic) = self.topics.get_mut(name) else { return };
        for (group_name, group) in &mut self.groups {
            let has_missed = topic.offset(group.number).is_none() && topic.span.first < first;
            if has_missed && (group.wants(name) || is_wildcard(group_name)) {
                topic.set_offset(group.number, topic.span.first);
                group.unlogged.insert(name.into());
            }
        }
        (topic.span.first, topic.span.first_position) = (first, position);
    }

    /// Moves a group, which is logged later.
    pub(crate) fn commit(&mut self, group: &str, name: &SmolStr, offset: i64) {
        if let Some((group, topic)) = self.groups.get_mut(group).zip(self.topics.get_mut(&**name)) {
            topic.set_offset(group.number, offset);
            group.unlogged.insert(name.clone());
        }
    }

    /// Moves a group to any offset. Acks of the batch that is in flight no longer count.
    pub(crate) fn seek(&mut self, group: &str, name: &SmolStr, offset: i64, called: &mut Vec<u64>) {
        self.group(group);
        self.commit(group, name, offset);
        let group = self.group(group);
        group.batches.void(name);
        group.call_if_room(called);
        group.offer(name, called);
    }

    fn remove(&mut self, name: &str, called: &mut Vec<u64>) {
        self.topics.swap_remove(name);
        self.groups.values_mut().for_each(|group| drop(group.batches.remove(name)));
        called.extend(self.readers.remove(name).unwrap_or_default());
    }

    fn add(&mut self, LitePlace { name, offset, .. }: LitePlace<'_>, position: i64) {
        match self.topics.get_mut(name) {
            Some(topic) if position <= topic.span.last_position => {}
            Some(LiteTopic { span, .. }) if offset >= span.next => {
                (span.next, span.last_position) = (offset + 1, position)
            }
            // Or it begins again: Apache's broker does not log an expiry.
            _ => self.insert(name, Span::of(offset, position)),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) parents: IndexMap<SmolStr, Parent>,
    /// The records before this position are applied; `None` if this broker writes them, or has no lite topics.
    pub(super) applied: Option<i64>,
    /// It may differ from what the log says, or from what the start of the log said before retention took that.
    pub(super) needs_snapshot: bool,
    /// The changes that are not in the log yet, besides the groups' offsets and batches.
    pub(crate) unlogged: Vec<Entry>,
    /// Parent and name of the awaited messages that are not announced yet, by position.
    pub(crate) arrivals: BTreeMap<i64, (SmolStr, SmolStr)>,
    /// The numbers of the waiters to wake.
    pub(crate) called: Vec<u64>,
    pub(crate) failures: FailureBudget,
}

impl State {
    /// Also returns the list of the waiters to wake.
    pub(crate) fn parent(&mut self, name: &str) -> (&mut Parent, &mut Vec<u64>) {
        let index = self.parent_index(name);
        (&mut self.parents[index], &mut self.called)
    }

    pub(super) fn parent_index(&mut self, name: &str) -> usize {
        self.parents.get_index_of(name).unwrap_or_else(|| self.parents.insert_full(name.into(), Parent::default()).0)
    }

    pub(crate) fn span(&self, parent: &str, name: &str) -> Option<Span> {
        Some(self.parents.get(parent)?.topics.get(name)?.span)
    }

    /// Whether a group has yet to acknowledge the message at a position of the log.
    pub(crate) fn is_unfinished(&self, group: &str, place: LitePlace<'_>, position: i64) -> bool {
        let Some(parent) = self.parents.get(place.parent) else { return false };
        let Some(topic) = parent.topics.get(place.name) else { return false };
        let next = parent.groups.get(group).map_or(topic.span.first, |group| topic.start(group.number));
        // A lite topic that has expired begins again with the same offsets.
        topic.span.first_position <= position && next <= place.offset
    }

    pub(crate) fn topic_count(&self) -> usize {
        self.parents.values().map(|parent| parent.topics.len()).sum()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.parents.values().flat_map(|parent| parent.groups.values())
    }

    /// Applies the records that it lacks, at least up to `end` if the log has them.
    pub(super) fn apply_log(&mut self, store: &MessageStore, end: i64) -> Result<(), StoreError> {
        while let Some(from) = self.applied.filter(|from| *from < end.min(store.max_physical_offset())) {
            let applied = store.follow_log_with_losses(from, end.abs_diff(from), |followed| {
                match followed {
                    Followed::Intact(record) => self.apply_record(store, record),
                    // Its offset in its lite topic stays used.
                    Followed::Lost(record) if LitePlace::of(record).is_some() => self.apply_record(store, record),
                    Followed::Lost(_) => {}
                }
                true
            });
            self.applied = Some(applied?);
            self.needs_snapshot |= from < store.min_physical_offset();
        }
        Ok(())
    }

    fn apply_record(&mut self, store: &MessageStore, record: &RecordParts<'_>) {
        if let Some(place) = LitePlace::of(record) {
            if !store.is_deleted(place.parent, record.physical_offset()) {
                self.parent(place.parent).0.add(place, record.physical_offset());
            }
        } else if let Some(entry) = Entry::of(record) {
            self.apply(&entry);
        }
    }

    /// Applies a record of the archive, whose queues come in any order.
    pub(super) fn apply_archived(&mut self, place: LitePlace<'_>, position: i64) {
        let (parent, _) = self.parent(place.parent);
        parent.begins_at(position);
        match parent.topics.get_mut(place.name).map(|topic| &mut topic.span) {
            Some(span) if position < span.first_position && place.offset < span.first => {
                (span.first, span.first_position) = (place.offset, position);
            }
            _ => parent.add(place, position),
        }
    }

    pub(super) fn apply(&mut self, entry: &Entry) {
        match entry {
            Entry::Offsets { parent, group, at, offsets, batches } => {
                let index = self.parent_index(parent);
                let number = self.parents[index].group(group).number;
                let Parent { topics, groups, .. } = &mut self.parents[index];
                let Some(group) = groups.get_mut(group) else { return };
                let is_meant = |topic: &LiteTopic| topic.span.first_position < *at;
                for (name, offset) in offsets {
                    let Some(topic) = topics.get_mut(&**name).filter(|topic| is_meant(topic)) else { continue };
                    topic.set_offset(number, *offset);
                    group.batches.remove(name);
                }
                for (name, saved) in batches.iter().filter(|(name, _)| topics.get(&**name).is_some_and(is_meant)) {
                    group.batches.restore(name, saved, &self.failures);
                }
            }
            Entry::Subscribed { parent, group, client, names } => {
                let group = self.parent(parent).0.group(group);
                names.iter().for_each(|name| group.subscribe(client, name.clone()));
            }
            Entry::Unsubscribed { parent, group, client, names } => {
                let is_writer = self.applied.is_none();
                let group = self.parent(parent).0.group(group);
                names.iter().for_each(|name| group.unsubscribe(client, name));
                if !is_writer && group.members.get(client).is_some_and(|member| member.names.is_empty()) {
                    group.members.remove(client);
                }
            }
            Entry::Expired { parent, at, names } => {
                let (parent, called) = self.parent(parent);
                for name in names {
                    if parent.topics.get(&**name).is_some_and(|topic| topic.span.last_position < *at) {
                        parent.remove(name, called);
                    }
                }
            }
            Entry::GroupDeleted { group } => {
                for parent in self.parents.values_mut() {
                    let Some(mut deleted) = parent.groups.remove(group) else { continue };
                    deleted.call_all(&mut self.called);
                    parent.topics.values_mut().for_each(|topic| topic.forget(deleted.number));
                }
            }
        }
    }

    /// Applies the entries that `make` returns for the parts of a list of names, and notes them for the log.
    fn change(&mut self, names: &[SmolStr], make: impl Fn(Vec<SmolStr>) -> Entry) {
        for entry in names.chunks(MAX_NAMES).map(|names| make(names.to_vec())) {
            self.apply(&entry);
            self.unlogged.push(entry);
        }
    }

    pub(crate) fn subscribe(&mut self, MemberId { parent, group, client }: MemberId<'_>, names: &[SmolStr]) {
        self.change(names, |names| Entry::Subscribed {
            parent: parent.into(),
            group: group.into(),
            client: client.into(),
            names,
        });
    }

    pub(crate) fn unsubscribe(&mut self, MemberId { parent, group, client }: MemberId<'_>, names: &[SmolStr]) {
        self.change(names, |names| Entry::Unsubscribed {
            parent: parent.into(),
            group: group.into(),
            client: client.into(),
            names,
        });
    }

    /// Removes a member with its subscriptions.
    pub(crate) fn remove_member(&mut self, member @ MemberId { parent, group, client }: MemberId<'_>) {
        let Some(found) = self.parent(parent).0.group(group).members.get(client) else { return };
        let names: Vec<_> = found.names.iter().cloned().collect();
        self.unsubscribe(member, &names);
        let (parent, called) = self.parent(parent);
        let group = parent.group(group);
        called.extend(group.members.remove(client).into_iter().flat_map(|member| member.inbox.waiting));
        if group.members.is_empty() {
            group.call_all(called);
            group.wildcard = None;
        }
    }

    /// Removes all members of a group with their subscriptions.
    pub(super) fn remove_members(&mut self, group: &str) {
        let mut members = Vec::new();
        for (parent, Parent { groups, .. }) in &self.parents {
            let Some(of_group) = groups.get(group) else { continue };
            members.extend(of_group.members.keys().map(|client| (parent.clone(), client.clone())));
        }
        for (parent, client) in members {
            self.remove_member(MemberId { parent: &parent, group, client: &client });
        }
    }

    /// Removes the groups that were deleted without their offsets, once the lite topics with those offsets are gone.
    pub(crate) fn drop_unused_groups(&mut self, exists: impl Fn(&str) -> bool) {
        let groups = self.parents.values().flat_map(|parent| parent.groups.keys());
        let deleted: Vec<_> = groups.filter(|group| !exists(group)).cloned().collect();
        for group in deleted {
            if !self.parents.values().any(|parent| parent.has_offsets_of(&group)) {
                self.delete_group(&group);
            }
        }
    }

    pub(crate) fn expire(&mut self, parent: &str, names: &[SmolStr], log_end: i64) {
        self.change(names, |names| Entry::Expired { parent: parent.into(), at: log_end, names });
    }

    pub(super) fn delete_group(&mut self, group: &str) {
        if self.parents.values().any(|parent| parent.groups.contains_key(group)) {
            let entry = Entry::GroupDeleted { group: group.into() };
            self.apply(&entry);
            self.unlogged.push(entry);
        }
    }

    /// Notes the offsets and batches that have changed for the log.
    pub(crate) fn note_offsets(&mut self, at: i64) {
        for (parent, Parent { topics, groups, .. }) in &mut self.parents {
            for (group, of_group) in groups {
                let names = std::mem::take(&mut of_group.unlogged);
                self.unlogged.extend(offset_entries((parent, group), topics, of_group, names, at));
            }
        }
    }

    /// As [`note_offsets`](Self::note_offsets), for one group.
    pub(crate) fn note_offsets_of(&mut self, parent: &str, group: &str, at: i64) {
        let Some(Parent { topics, groups, .. }) = self.parents.get_mut(parent) else { return };
        let Some(of_group) = groups.get_mut(group) else { return };
        let names = std::mem::take(&mut of_group.unlogged);
        self.unlogged.extend(offset_entries((parent, group), topics, of_group, names, at));
    }

    /// Calls those who wait for the messages before a position.
    pub(super) fn announce(&mut self, position: i64) {
        while let Some(entry) = self.arrivals.first_entry().filter(|first| *first.key() < position) {
            let (parent, name) = entry.remove();
            let (parent, called) = self.parent(&parent);
            called.extend(parent.readers.remove(&name).unwrap_or_default());
            parent.groups.values_mut().for_each(|group| group.offer(&name, called));
        }
    }

    /// Removes the lite topics of the parents whose messages the store has deleted. Subscriptions stay.
    pub(super) fn forget_deleted(&mut self, store: &MessageStore) {
        for (name, parent) in &mut self.parents {
            if parent.oldest.is_some_and(|oldest| store.is_deleted(name, oldest)) {
                let end = store.deletions().get(&**name).copied().unwrap_or_default();
                parent.topics.retain(|_, topic| topic.span.last_position >= end);
                parent.oldest = Some(end);
                parent.groups.values_mut().for_each(|group| group.batches.remove_before(end));
                self.called.extend(parent.readers.drain().flat_map(|(_, numbers)| numbers));
            }
        }
        self.drop_unused_parents();
    }

    /// A parent without lite topics, readers and members is the same as none, whether or not its topic exists.
    pub(crate) fn drop_unused_parents(&mut self) {
        self.parents.retain(|_, Parent { topics, readers, groups, .. }| {
            !(topics.is_empty() && readers.is_empty() && groups.values().all(|group| group.members.is_empty()))
        });
    }

    /// Takes back a record that is about to be truncated with the log from `log_end` on.
    pub(super) fn undo(&mut self, record: &RecordParts<'_>, log_end: i64) {
        let place = LitePlace::of(record);
        self.needs_snapshot |= place.is_some() || Entry::of(record).is_some();
        let Some(LitePlace { parent, name, offset }) = place else { return };
        let (parent, called) = self.parent(parent);
        match parent.topics.get_mut(name) {
            Some(topic) if topic.span.first_position >= log_end => parent.remove(name, called),
            Some(topic) if topic.span.last_position >= log_end => topic.truncate(offset, log_end),
            _ => {}
        }
    }

    /// Forgets what only a master has, and calls all waiters.
    pub(super) fn resign(&mut self) {
        self.needs_snapshot |= !std::mem::take(&mut self.unlogged).is_empty();
        self.arrivals.clear();
        for parent in self.parents.values_mut() {
            self.called.extend(parent.readers.drain().flat_map(|(_, numbers)| numbers));
            for group in parent.groups.values_mut() {
                group.call_all(&mut self.called);
                group.resign();
            }
        }
    }
}

/// The entries with a group's offsets and batches in those of `names` in which it has an offset.
pub(super) fn offset_entries(
    (parent, group): (&str, &str),
    topics: &IndexMap<Box<str>, LiteTopic>,
    of_group: &Group,
    names: impl IntoIterator<Item = SmolStr>,
    at: i64,
) -> Vec<Entry> {
    let with_offset = |name: SmolStr| Some((topics.get(&*name)?.offset(of_group.number)?, name));
    let (mut positions, mut entries) = (names.into_iter().filter_map(with_offset).peekable(), Vec::new());
    while positions.peek().is_some() {
        let (mut offsets, mut batches, mut batch_bytes) = (Vec::new(), Vec::new(), 0);
        while offsets.len() < MAX_NAMES
            && batch_bytes < MAX_BATCH_BYTES
            && let Some((offset, name)) = positions.next()
        {
            if let Some(saved) = of_group.batches.get(&name).map(Batch::saved) {
                batch_bytes += saved.bytes();
                batches.push((name.clone(), saved));
            }
            offsets.push((name, offset));
        }
        entries.push(Entry::Offsets { parent: parent.into(), group: group.into(), at, offsets, batches });
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parent_stays_only_while_it_has_a_lite_topic_a_reader_or_a_member() {
        let (mut state, member) = (State::default(), |parent| MemberId { parent, group: "G", client: "c" });
        state.parent("Filled").0.insert("a", Span::of(0, 0));
        state.parent("Read").0.readers.insert("a".into(), vec![1]);
        state.subscribe(member("Left"), &["a".into()]);
        state.subscribe(member("Followed"), &["a".into()]);
        state.remove_member(member("Left"));
        state.drop_unused_parents();
        assert_eq!(state.parents.keys().collect::<Vec<_>>(), ["Filled", "Read", "Followed"]);
    }

    #[test]
    fn a_deleted_group_stays_only_while_it_has_an_offset() {
        let mut state = State::default();
        let (parent, called) = state.parent("P");
        parent.insert("a", Span::of(0, 0));
        parent.seek("Kept", &"a".into(), 1, called);
        parent.group("New");
        state.drop_unused_groups(|group| group == "New");
        assert_eq!(state.groups().count(), 2);
        state.expire("P", &["a".into()], 1);
        state.drop_unused_groups(|group| group == "New");
        assert_eq!(state.parents["P"].groups.keys().collect::<Vec<_>>(), ["New"]);
    }
}
