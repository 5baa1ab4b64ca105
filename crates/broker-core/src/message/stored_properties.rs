//! The properties of a sent message, while the broker edits them into the form in which they are stored.

use std::ops::Range;

use rocketmq_codec::message::properties::{self, NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR, name};

/// Encoded properties that remember where their UNIQ_KEY is. Every response repeats that id, and an ordinary send
/// should not have to search for it. Its memory is reused.
#[derive(Debug, Default)]
pub(crate) struct StoredProperties {
    text: String,
    uniq_key: UniqKey,
}

#[derive(Debug, Default)]
enum UniqKey {
    #[default]
    Absent,
    /// The range of its value in the text.
    At(Range<usize>),
    /// An edit may have moved it.
    Unknown,
}

impl StoredProperties {
    /// Removes all properties, and makes room for `bytes` of new ones.
    pub(super) fn reset(&mut self, bytes: usize) {
        self.text.clear();
        self.text.reserve(bytes);
        self.uniq_key = UniqKey::Absent;
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// The value of UNIQ_KEY, the last if there are several.
    #[inline]
    pub(crate) fn uniq_key(&self) -> Option<&str> {
        match &self.uniq_key {
            UniqKey::Absent => None,
            UniqKey::Unknown => properties::get(&self.text, name::UNIQ_KEY),
            UniqKey::At(value) => {
                debug_assert!(self.follows_uniq_key_name(value.start), "an edit has moved UNIQ_KEY unnoticed");
                self.text.get(value.clone())
            }
        }
    }

    fn follows_uniq_key_name(&self, at: usize) -> bool {
        let before = self.text.get(..at).and_then(|before| before.strip_suffix(NAME_VALUE_SEPARATOR));
        before.is_some_and(|before| before.ends_with(name::UNIQ_KEY))
    }

    /// Appends a property.
    #[inline]
    pub(crate) fn push(&mut self, name: &str, value: &str) {
        properties::append(&mut self.text, name, value);
        if name == name::UNIQ_KEY {
            let end = self.text.len() - PROPERTY_SEPARATOR.len_utf8();
            self.uniq_key = UniqKey::At(end - value.len()..end);
        }
    }

    /// Appends encoded properties, among which is no UNIQ_KEY.
    pub(crate) fn push_encoded(&mut self, encoded: &str) {
        self.text.push_str(encoded);
    }

    /// Sets a property, replacing what it was.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        properties::set(self.text_mut(), name, value);
    }

    /// The text, for an edit of any kind. [`uniq_key`](Self::uniq_key) has to search afterwards.
    pub(crate) fn text_mut(&mut self) -> &mut String {
        self.uniq_key = UniqKey::Unknown;
        &mut self.text
    }

    /// As [`text_mut`](Self::text_mut), for an edit that seldom changes the text, and returns whether it has.
    pub(crate) fn edit(&mut self, edit: impl FnOnce(&mut String) -> bool) {
        let has_changed = edit(&mut self.text);
        if has_changed {
            self.uniq_key = UniqKey::Unknown;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unique_key_is_found_after_an_edit_has_moved_it() {
        let edits: [fn(&mut StoredProperties); 3] = [
            |stored| stored.set(name::DELAY, "-1"),
            |stored| assert!(properties::remove(stored.text_mut(), name::DELAY)),
            |stored| stored.edit(|text| properties::remove(text, name::DELAY)),
        ];
        for edit in edits {
            let mut stored = StoredProperties::default();
            stored.push(name::DELAY, "3");
            stored.push(name::UNIQ_KEY, "ABC");
            stored.push(name::TAGS, "a tag that is longer than what was removed");
            assert_eq!(stored.uniq_key(), Some("ABC"));
            edit(&mut stored);
            assert_eq!(stored.uniq_key(), Some("ABC"));
        }
    }

    #[test]
    fn a_message_does_not_get_the_unique_key_of_the_one_before() {
        let mut stored = StoredProperties::default();
        stored.push(name::UNIQ_KEY, "ABC");
        stored.reset(0);
        stored.push(name::TAGS, "a tag that covers the old range");
        assert_eq!(stored.uniq_key(), None);
    }
}
