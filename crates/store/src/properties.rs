//! What the store reads from the properties of a new message.

use rocketmq_codec::message::properties::{self, name};

use crate::light;

/// The values of the properties that the store acts on. Each is the last of its name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoreProperties<'a> {
    /// UNIQ_KEY.
    pub unique_key: Option<&'a str>,
    /// KEYS.
    pub keys: Option<&'a str>,
    /// TAGS.
    pub tags: Option<&'a str>,
    /// INNER_NUM.
    pub inner_num: Option<&'a str>,
    /// INNER_MULTI_DISPATCH.
    pub light_queues: Option<&'a str>,
}

impl<'a> StoreProperties<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let mut found = Self::default();
        properties::for_each(text, |property, _| {
            property.into_iter().for_each(|(name, value)| found.note(name, value))
        });
        found
    }

    /// Records a property, for a caller that passes over all of them anyway.
    #[inline]
    pub fn note(&mut self, name: &str, value: &'a str) {
        let field = match name {
            name::UNIQ_KEY => &mut self.unique_key,
            name::KEYS => &mut self.keys,
            name::TAGS => &mut self.tags,
            name::INNER_NUM => &mut self.inner_num,
            light::QUEUES => &mut self.light_queues,
            _ => return,
        };
        *field = Some(value);
    }
}
