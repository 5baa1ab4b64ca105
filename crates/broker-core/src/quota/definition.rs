//! Quotas as an administrator sets them.

use std::collections::BTreeMap;
use std::fmt;

use rocketmq_codec::excerpt;
use serde::{Deserialize, Serialize};

use crate::names;

/// The largest number that JavaScript holds exactly.
const MAX_VALUE: i64 = (1 << 53) - 1;
/// The value with which a user is exempt from a limit of the default.
const UNLIMITED: i64 = -1;
const MAX_USER_NAME_BYTES: usize = 255;

/// Whom a quota is for. Its text is `Default`, `User:name` or `Topic:name`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(type = "string"))]
pub enum Subject {
    /// Each user, for the limits that its own quota does not have.
    Default,
    /// All clients of a user together.
    User(String),
    /// A topic, whoever sends to it.
    Topic(String),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("Default"),
            Self::User(name) => write!(f, "User:{name}"),
            Self::Topic(name) => write!(f, "Topic:{name}"),
        }
    }
}

impl From<Subject> for String {
    fn from(subject: Subject) -> Self {
        subject.to_string()
    }
}

impl TryFrom<String> for Subject {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "Default" => Ok(Self::Default),
            Some(("User", name)) if (1..=MAX_USER_NAME_BYTES).contains(&name.len()) => Ok(Self::User(name.to_owned())),
            Some(("Topic", name)) => names::validate_topic(name).map(|()| Self::Topic(name.to_owned())),
            _ => Err(format!("\"{}\" cannot have a quota: use Default, User:name or Topic:name", excerpt(&text))),
        }
    }
}

/// One figure of a quota. The names are those of the TypeScript API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub enum Limit {
    /// Messages that are sent.
    SendMessagesPerSecond,
    /// Their bodies and properties, as they arrive.
    SendBytesPerSecond,
    /// Records that are read.
    ReadBytesPerSecond,
    /// Open connections.
    MaxConnections,
    /// Topics that the user has created.
    MaxTopics,
    /// Consumer groups that the user has created.
    MaxGroups,
    /// Schedules that the user has created.
    MaxSchedules,
    /// The stored records of a topic.
    MaxBytes,
}

impl Limit {
    pub(crate) const ALL: [Self; 8] = [
        Self::SendMessagesPerSecond,
        Self::SendBytesPerSecond,
        Self::ReadBytesPerSecond,
        Self::MaxConnections,
        Self::MaxTopics,
        Self::MaxGroups,
        Self::MaxSchedules,
        Self::MaxBytes,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::SendMessagesPerSecond => "sendMessagesPerSecond",
            Self::SendBytesPerSecond => "sendBytesPerSecond",
            Self::ReadBytesPerSecond => "readBytesPerSecond",
            Self::MaxConnections => "maxConnections",
            Self::MaxTopics => "maxTopics",
            Self::MaxGroups => "maxGroups",
            Self::MaxSchedules => "maxSchedules",
            Self::MaxBytes => "maxBytes",
        }
    }

    fn check(self, subject: &Subject, value: i64) -> Result<(), String> {
        let (name, is_topic) = (self.name(), matches!(subject, Subject::Topic(_)));
        let is_shared = matches!(self, Self::SendMessagesPerSecond | Self::SendBytesPerSecond);
        if !is_shared && is_topic != (self == Self::MaxBytes) {
            return Err(format!("{name} is a limit of {}", if is_topic { "users" } else { "topics" }));
        }
        let min = i64::from(!matches!(self, Self::MaxTopics | Self::MaxGroups | Self::MaxSchedules));
        match value {
            UNLIMITED if matches!(subject, Subject::User(_)) => Ok(()),
            UNLIMITED => Err(format!("only a user can be exempt from {name}; remove the limit instead")),
            _ if (min..=MAX_VALUE).contains(&value) => Ok(()),
            _ => Err(format!("{name} must be from {min} to {MAX_VALUE}, not {value}")),
        }
    }
}

/// What a topic does at its [`Limit::MaxBytes`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub enum WhenFull {
    /// It refuses sends.
    #[default]
    Refuse,
    /// It drops its oldest messages.
    DropOldest,
}

/// The limits of one subject.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Quota {
    pub(crate) limits: BTreeMap<Limit, i64>,
    pub(crate) when_full: WhenFull,
}

/// Changes the limits that it names. `None` removes one.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields = nullable))]
pub struct QuotaChange {
    limits: BTreeMap<Limit, Option<i64>>,
    when_full: Option<WhenFull>,
}

impl Quota {
    /// The value of a limit, from this quota or else from `default`.
    pub(crate) fn value(&self, limit: Limit, default: Option<&Self>) -> Option<u64> {
        let value = self.limits.get(&limit).or_else(|| default?.limits.get(&limit));
        u64::try_from(*value?).ok()
    }

    /// This quota after a change. The error says what is wrong with that.
    pub(crate) fn changed(&self, subject: &Subject, change: &QuotaChange) -> Result<Self, String> {
        let mut limits = self.limits.clone();
        for (&limit, &value) in &change.limits {
            value.map_or(Ok(()), |value| limit.check(subject, value))?;
            limits.remove(&limit);
            limits.extend(value.map(|value| (limit, value)));
        }
        let when_full = match (limits.contains_key(&Limit::MaxBytes), change.when_full) {
            (true, requested) => requested.unwrap_or(self.when_full),
            (false, None) => WhenFull::default(),
            (false, Some(_)) => return Err("whenFull needs a topic with maxBytes".to_owned()),
        };
        Ok(Self { limits, when_full })
    }
}

impl fmt::Display for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(limit, value): (&Limit, &i64)| match *value {
            UNLIMITED => format!("{}=unlimited", limit.name()),
            value => format!("{}={value}", limit.name()),
        };
        let drops = (self.when_full == WhenFull::DropOldest).then(|| "whenFull=dropOldest".to_owned());
        let parts: Vec<_> = self.limits.iter().map(text).chain(drops).collect();
        if parts.is_empty() { f.write_str("no limits") } else { f.write_str(&parts.join(", ")) }
    }
}
