//! How far the lite groups of a parent have come in the commit log, for the retention that spares unread messages.

use std::collections::HashSet;

use smol_str::SmolStr;

use super::Lite;
use super::group::Group;
use super::state::Parent;
use super::topic::LiteTopic;

/// Finding a name's first unfinished message takes a read, while a disk may be filling up. Beyond this many names, a
/// name counts as unread from its first message on.
const MAX_SEARCHED_NAMES: usize = 16_384;

/// The groups that have yet to read a name in which they have no offset.
struct Newcomers {
    wildcards: Vec<String>,
    /// The names that a group subscribes to, and has not popped yet.
    subscribed: HashSet<SmolStr>,
}

impl Newcomers {
    fn may_follow(&self, name: &str) -> bool {
        !self.wildcards.is_empty() || self.subscribed.contains(name)
    }

    /// The offset of a name's first message that some group has not finished. Like a topic without a group, a name that
    /// no group follows is unread.
    fn first_unfinished(&self, parent: &Parent, name: &str, topic: &LiteTopic) -> i64 {
        let has_offset = |group: &String| parent.groups.get(&**group).and_then(|it| topic.offset(it.number)).is_some();
        if self.subscribed.contains(name) || !self.wildcards.iter().all(has_offset) {
            return topic.span.first;
        }
        topic.lowest_offset().unwrap_or(topic.span.first)
    }
}

fn subscribed_without_offset(parent: &Parent) -> HashSet<SmolStr> {
    let mut names = HashSet::new();
    for group in parent.groups.values() {
        let is_new = |name: &&SmolStr| parent.topics.get(&***name).is_some_and(|it| it.offset(group.number).is_none());
        names.extend(group.names().filter(is_new).cloned());
    }
    names
}

/// Where a group continues in a name, if it waits for the name's messages. A group that no longer subscribes to a name
/// may only be away, so it waits unless the name `is_abandoned`.
fn start_of(
    group: Option<&Group>,
    is_wildcard: bool,
    (name, topic): (&str, &LiteTopic),
    is_abandoned: bool,
) -> Option<i64> {
    let offset = group.and_then(|group| topic.offset(group.number));
    if is_wildcard || group.is_some_and(|group| !group.subscribers(name).is_empty()) {
        return Some(offset.unwrap_or(topic.span.first));
    }
    if is_abandoned { None } else { offset }
}

impl Lite {
    /// The position of the log before which the lite groups have finished every message of a parent. It is 0 if the
    /// parent has no such group, or this broker cannot tell. Blocks.
    pub(crate) fn finished_before(&self, parent: &str) -> i64 {
        let bound = self.meta.groups.lite_groups().into_iter().filter(|(_, own)| own == parent);
        let groups: Vec<_> = bound.map(|(group, _)| group).collect();
        if groups.is_empty() || !self.knows_progress() {
            return 0;
        }
        // The end first, because the pass may miss what is appended or applied meanwhile.
        let end = self.view(|state| state.applied.unwrap_or_else(|| self.store.max_physical_offset()));
        let newcomers = self.newcomers(parent, &groups);
        let first = self.oldest(parent, end, |of_parent, name, topic| {
            Some((newcomers.first_unfinished(of_parent, name, topic), ()))
        });
        first.map_or(end, |(position, ())| position)
    }

    /// The oldest message before `end` that one of a parent's `groups` waits for: that group, and a position that is
    /// not after the message. A name is abandoned if it has no message from `abandoned_before` on. Blocks.
    pub(crate) fn oldest_held(
        &self,
        parent: &str,
        groups: &[String],
        abandoned_before: i64,
        end: i64,
    ) -> Option<(String, i64)> {
        if !self.knows_progress() {
            return Some((groups.first()?.clone(), 0));
        }
        let newcomers = self.newcomers(parent, groups);
        let first = self.oldest(parent, end, |of_parent, name, topic| {
            // Most names are settled here, so that the work does not grow with groups times names.
            let is_finished = newcomers.first_unfinished(of_parent, name, topic) >= topic.span.next;
            if is_finished || !newcomers.may_follow(name) && topic.offset_count() == 0 {
                return None;
            }
            let is_abandoned = topic.span.last_position < abandoned_before;
            let starts = groups.iter().filter_map(|group| {
                let is_wildcard = newcomers.wildcards.contains(group);
                Some((start_of(of_parent.groups.get(&**group), is_wildcard, (name, topic), is_abandoned)?, group))
            });
            starts.min()
        });
        first.map(|(position, group)| (group.clone(), position))
    }

    fn knows_progress(&self) -> bool {
        self.is_active() && !self.needs_snapshot()
    }

    fn newcomers(&self, parent: &str, groups: &[String]) -> Newcomers {
        let wildcards = groups.iter().filter(|group| self.meta.groups.is_wildcard(group)).cloned().collect();
        let subscribed = self.view(|state| state.parents.get(parent).map(subscribed_without_offset));
        Newcomers { wildcards, subscribed: subscribed.unwrap_or_default() }
    }

    /// The lowest position before `end` of the messages at the offsets that `first_of` gives for the names, with the
    /// value that came with that offset.
    fn oldest<T>(
        &self,
        parent: &str,
        end: i64,
        first_of: impl Fn(&Parent, &str, &LiteTopic) -> Option<(i64, T)>,
    ) -> Option<(i64, T)> {
        let readable_from = self.store.readable_from(parent);
        let mut oldest = None;
        let is_older = |oldest: &Option<(i64, T)>, position| position < oldest.as_ref().map_or(end, |(at, _)| *at);
        let mut unfinished = Vec::new();
        self.pass(parent, |of_parent, range| {
            for (name, topic) in &of_parent.topics[range] {
                let span = topic.span;
                if span.last_position < readable_from || !is_older(&oldest, span.first_position) {
                    continue;
                }
                let Some((offset, value)) = first_of(of_parent, name, topic) else { continue };
                if offset >= span.next {
                    continue;
                }
                if unfinished.len() < MAX_SEARCHED_NAMES {
                    unfinished.push((SmolStr::from(&**name), span, offset, value));
                } else {
                    oldest = Some((span.first_position, value));
                }
            }
        });
        for (name, span, offset, value) in unfinished {
            if !is_older(&oldest, span.first_position) {
                continue;
            }
            // A message that cannot be read leaves its whole name unread. The group's next pop reports why.
            let found = self.reader(parent, &name, span).stamp(offset).ok().flatten();
            let position = found.map_or(span.first_position, |(at, _)| at);
            if is_older(&oldest, position) {
                oldest = Some((position, value));
            }
        }
        oldest
    }
}
