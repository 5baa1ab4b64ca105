//! What a request touches, and what it does there.

use std::fmt;

use rocketmq_codec::excerpt;

use crate::text_file::by_name;

/// A set of actions. In a request, any one of them is enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Actions(u8);

#[expect(missing_docs, reason = "the actions of Apache's `Action.java`")]
impl Actions {
    pub const PUB: Self = Self(1);
    pub const SUB: Self = Self(2);
    pub const CREATE: Self = Self(4);
    pub const UPDATE: Self = Self(8);
    pub const DELETE: Self = Self(16);
    pub const GET: Self = Self(32);
    pub const LIST: Self = Self(64);
}

impl Actions {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const ALL: Self = Self(u8::MAX);

    const NAMES: [(&str, Self); 8] = [
        ("All", Self::ALL),
        ("Pub", Self::PUB),
        ("Sub", Self::SUB),
        ("Create", Self::CREATE),
        ("Update", Self::UPDATE),
        ("Delete", Self::DELETE),
        ("Get", Self::GET),
        ("List", Self::LIST),
    ];

    /// The union of both sets.
    #[must_use]
    pub const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) fn each(self) -> impl Iterator<Item = Self> {
        (0..u8::BITS).map(|bit| Self(1 << bit)).filter(move |action| action.intersects(self))
    }

    /// Whether the sets have an action in common.
    pub fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        by_name(&Self::NAMES, name)
            .ok_or_else(|| format!("{name:?} is not an action: use Pub, Sub, Create, Update, Delete, Get, List or All"))
    }

    pub(crate) fn names(self) -> Vec<String> {
        let included = Self::NAMES.iter().filter(|(_, actions)| actions.without(self) == Self::NONE);
        included.take(if self == Self::ALL { 1 } else { usize::MAX }).map(|(name, _)| (*name).to_owned()).collect()
    }
}

impl fmt::Display for Actions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().join(" or "))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Cluster,
    Topic,
    Group,
}

/// A topic, a consumer group or a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource<'a> {
    pub(crate) kind: Kind,
    pub(crate) name: &'a str,
}

impl<'a> Resource<'a> {
    /// A topic. A retry topic counts as the group that owns it.
    pub fn topic(name: &'a str) -> Self {
        name.strip_prefix("%RETRY%").map_or(Self { kind: Kind::Topic, name }, Self::group)
    }

    /// A consumer group.
    pub fn group(name: &'a str) -> Self {
        Self { kind: Kind::Group, name }
    }

    /// A cluster.
    pub fn cluster(name: &'a str) -> Self {
        Self { kind: Kind::Cluster, name }
    }

    /// Its name, without the kind.
    pub fn name(self) -> &'a str {
        self.name
    }

    /// Whether this is a group, or the retry topic of one.
    pub fn is_group(self) -> bool {
        self.kind == Kind::Group
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}:{}", self.kind, excerpt(self.name))
    }
}

/// The resources that a rule applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pattern {
    Exact(Kind, String),
    Prefix(Kind, String),
    Any,
}

impl Pattern {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        const KINDS: [(&str, Kind); 3] = [("Cluster", Kind::Cluster), ("Topic", Kind::Topic), ("Group", Kind::Group)];
        if text.trim() == "*" {
            return Ok(Self::Any);
        }
        let parsed = text.split_once(':').and_then(|(kind, name)| {
            let (kind, name) = (by_name(&KINDS, kind)?, name.trim());
            match name.split_once('*') {
                _ if name.is_empty() || name.len() > 255 => None,
                None => Some(Self::Exact(kind, name.to_owned())),
                Some((prefix, "")) => Some(Self::Prefix(kind, prefix.to_owned())),
                Some(_) => None,
            }
        });
        parsed.ok_or_else(|| {
            format!(
                "{text:?} is not a resource: use Topic:name, Group:name or Cluster:name, which may end in *, or * alone", text = excerpt(text))
        })
    }

    pub(crate) fn exact(&self) -> Option<Resource<'_>> {
        if let Self::Exact(kind, name) = self { Some(Resource { kind: *kind, name }) } else { None }
    }

    /// How specifically it matches: a name beats a longer prefix, which beats a shorter one, which beats `*`.
    pub(crate) fn specificity(&self, resource: Resource<'_>) -> Option<usize> {
        match self {
            Self::Exact(..) => (self.exact() == Some(resource)).then_some(usize::MAX),
            Self::Prefix(kind, prefix) => {
                (*kind == resource.kind && resource.name.starts_with(prefix)).then_some(1 + prefix.len())
            }
            Self::Any => Some(0),
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(kind, name) => write!(f, "{kind:?}:{name}"),
            Self::Prefix(kind, prefix) => write!(f, "{kind:?}:{prefix}*"),
            Self::Any => f.write_str("*"),
        }
    }
}
