//! The level of the protocol between this project's nodes, and the oldest one that a node works with.
//!
//! Code that has to treat a supported release differently compares its level with a constant of [`Level`]. Only this
//! file knows how to tell the releases that announce none.

use serde::{Deserialize, Serialize};

/// The header field in which a node announces [`Level::OWN`].
pub const LEVEL_FIELD: &str = "protocolLevel";

/// A slave of 0.6.0 reads no level, and takes a master without these fields for Apache's.
pub const FIELDS_FOR_LEVEL_6: [(&str, &str); 4] =
    [("tablesVersion", "0"), ("hasChangeLog", "true"), ("hasArchive", "true"), ("acceptsForwarded", "true")];

/// 0.6.0 is the first release that knows the keeper. Each of its responses about a master or about the cluster's state
/// has one of these fields.
const FIELDS_ABOUT_KEEPER: [&str; 3] = ["keepsClusterState", "isMember", "keeper"];
/// The same responses of older releases have one of these, and those of Apache's broker have none.
const FIELDS_OF_OLDER_RELEASES: [&str; 3] = ["tablesVersion", "group", "isCurrent"];
/// What all releases before 0.6.0 report as their version, if they report any.
const VERSION_OF_OLDER_RELEASES: &str = "0.1.0";

/// What a node understands. A release that changes the protocol between nodes raises it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Level(u32);

/// A peer's level is below [`Level::FLOOR`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a release before 0.6.0 cannot run in one cluster with 0.7.0 or later. Upgrade every node to 0.6.0 first, or stop \
     all nodes and start them on the new release"
)]
pub struct BelowFloor;

impl Level {
    /// That of this release.
    pub const OWN: Self = Self(9);
    /// From here on, a node tells what it and its cluster demand of clients.
    pub const TELLS_CHECKS: Self = Self(7);
    /// From here on, a master enforces the limits of a lite group.
    pub const LIMITS_LITE_GROUPS: Self = Self(8);
    /// From here on, a master revives a message of `%RETRY%<group>` into that topic.
    pub const PUTS_RETRIES_BACK: Self = Self(9);
    /// That of 0.6.0, the oldest release that this one works with.
    pub const FLOOR: Self = Self(6);
    const OLDER: Self = Self(5);

    /// The level of a broker, by the fields of its successful response about a master or about the cluster's state;
    /// `None` for Apache's broker.
    pub fn of_response<'a>(field: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        if let Some(announced) = field(LEVEL_FIELD).and_then(|text| text.parse().ok()) {
            return Some(Self(announced));
        }
        let has_any = |names: [&str; 3]| names.into_iter().any(|name| field(name).is_some());
        if has_any(FIELDS_ABOUT_KEEPER) {
            return Some(Self::FLOOR);
        }
        has_any(FIELDS_OF_OLDER_RELEASES).then_some(Self::OLDER)
    }

    /// The level of a slave that has announced none, by the `packageVersion` in its runtime info. The requests of a
    /// slave do not tell, because those of 0.5.0 and 0.6.0 begin alike.
    pub fn of_slave(package_version: Option<&str>) -> Self {
        match package_version {
            None | Some(VERSION_OF_OLDER_RELEASES) => Self::OLDER,
            Some(_) => Self::FLOOR,
        }
    }

    /// The level of a controller, by one of its messages. Controllers have named themselves since 0.4.0, and their
    /// messages have not changed from there to 0.6.0. So those of 0.4.0 and 0.5.0 go on voting.
    pub fn of_controller(announced: Option<Self>, names_sender: bool) -> Self {
        announced.unwrap_or(if names_sender { Self::FLOOR } else { Self::OLDER })
    }

    /// Whether this release works with a peer of this level.
    ///
    /// # Errors
    /// The peer is too old.
    pub fn check(self) -> Result<(), BelowFloor> {
        if self < Self::FLOOR { Err(BelowFloor) } else { Ok(()) }
    }
}

impl std::fmt::Display for Level {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
