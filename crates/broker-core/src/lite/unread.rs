//! How far the lite groups of a parent have come in the commit log, for the retention that spares unread messages.

use std::collections::HashSet;

use smol_str::SmolStr;

use super::Lite;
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

impl Lite {
    /// The position of the log before which the lite groups have finished every message of a parent. It is 0 if the
    /// parent has no such group, or this broker cannot tell. Blocks.
    pub(crate) fn finished_before(&self, parent: &str) -> i64 {
        let bound = self.meta.groups.lite_groups().into_iter().filter(|(_, own)| own == parent);
        let mut groups: Vec<_> = bound.map(|(group, _)| group).collect();
        if groups.is_empty() || !self.is_active() || self.needs_snapshot() {
            return 0;
        }
        groups.retain(|group| self.meta.groups.is_wildcard(group));
        // The end first, because the pass may miss what is appended or applied meanwhile.
        let mut position = self.view(|state| state.applied.unwrap_or_else(|| self.store.max_physical_offset()));
        let subscribed = self.view(|state| state.parents.get(parent).map(subscribed_without_offset));
        let newcomers = Newcomers { wildcards: groups, subscribed: subscribed.unwrap_or_default() };

        let (readable_from, mut unfinished) = (self.store.readable_from(parent), Vec::new());
        self.pass(parent, |of_parent, range| {
            for (name, topic) in &of_parent.topics[range] {
                let (offset, span) = (newcomers.first_unfinished(of_parent, name, topic), topic.span);
                if offset >= span.next || span.last_position < readable_from {
                    continue;
                }
                if unfinished.len() < MAX_SEARCHED_NAMES {
                    unfinished.push((SmolStr::from(&**name), span, offset));
                } else {
                    position = position.min(span.first_position);
                }
            }
        });
        for (name, span, offset) in unfinished {
            if span.first_position >= position {
                continue;
            }
            // A message that cannot be read leaves its whole name unread. The group's next pop reports why.
            let found = self.reader(parent, &name, span).stamp(offset).ok().flatten();
            position = position.min(found.map_or(span.first_position, |(at, _)| at));
        }
        position
    }
}
