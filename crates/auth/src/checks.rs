//! What a server demands of its clients. A running node is compared with its cluster here, and a starting node with the
//! settings that its data directory has recorded.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{BitAnd, BitOr};

use serde::{Deserialize, Serialize};

use crate::config::{ClientAuth, SecurityConfig, TlsMode};

struct Check {
    /// In requests and files.
    name: &'static str,
    /// For people.
    description: &'static str,
    /// The flag of the command line that turns the check on.
    flag: &'static str,
    /// The option of `startServer` that turns the check on.
    option: &'static str,
    /// The key and value in a broker.conf. A data directory records the key only while the check is turned on.
    setting: (&'static str, &'static str),
    is_on: fn(&SecurityConfig) -> bool,
}

/// The index of a check is its bit in [`Checks`].
const CHECKS: [Check; 4] = [
    Check {
        name: "users",
        description: "users",
        flag: "--auth",
        option: "auth",
        setting: ("authenticationEnabled", "true"),
        is_on: |it| it.acl.authentication_enabled,
    },
    Check {
        name: "permissions",
        description: "permissions",
        flag: "--auth",
        option: "auth",
        setting: ("authorizationEnabled", "true"),
        is_on: |it| it.acl.authorization_enabled,
    },
    Check {
        name: "tls",
        description: "TLS",
        flag: "--tls-mode enforcing",
        option: "tls.mode 'enforcing'",
        setting: ("tls.server.mode", "enforcing"),
        is_on: |it| it.tls.mode == TlsMode::Enforcing,
    },
    Check {
        name: "clientCertificates",
        description: "client certificates",
        flag: "--tls-ca",
        option: "tls.ca",
        setting: ("tls.server.need.client.auth", "require"),
        is_on: |it| it.tls.client_auth == ClientAuth::Require,
    },
];

/// A set of checks. As text it is their names, separated by commas. Names of later releases are left out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Checks(u8);

impl Checks {
    /// Those of an open server.
    pub const NONE: Self = Self(0);
    /// Authentication alone.
    pub const USERS: Self = Self(1);
    const PERMISSIONS: Self = Self(1 << 1);
    const TLS: Self = Self(1 << 2);
    const CLIENT_CERTIFICATES: Self = Self(1 << 3);

    /// Those of a server with these settings.
    pub fn of(config: &SecurityConfig) -> Self {
        Self::matching(|check| (check.is_on)(config)).in_effect()
    }

    /// The checks that a start with the settings `given` has to turn on, to be as strict as the settings `required`.
    /// Both have the form that a data directory records.
    pub fn missing(required: &BTreeMap<String, String>, given: &BTreeMap<String, String>) -> Self {
        // Client certificates that are `given` take effect with the missing TLS, so they are not named beside it.
        let missing = Self::turned_on_by(required).in_effect().without(Self::turned_on_by(given));
        // One flag turns on both users and permissions, so only the first of them is named.
        if missing.contains(Self::USERS) { missing.without(Self::PERMISSIONS) } else { missing }
    }

    fn turned_on_by(settings: &BTreeMap<String, String>) -> Self {
        Self::matching(|check| settings.contains_key(check.setting.0))
    }

    /// Client certificates keep nobody out while a client may connect without TLS.
    fn in_effect(self) -> Self {
        if self.contains(Self::TLS) { self } else { self.without(Self::CLIENT_CERTIFICATES) }
    }

    fn contains(self, other: Self) -> bool {
        self & other == other
    }

    /// Reads their text.
    pub fn parse(text: &str) -> Self {
        Self::matching(|check| text.split(',').any(|name| name == check.name))
    }

    fn matching(is_included: impl Fn(&Check) -> bool) -> Self {
        let included = CHECKS.iter().enumerate().filter(|(_, check)| is_included(check));
        Self(included.map(|(bit, _)| 1 << bit).sum())
    }

    /// Those that `other` lacks.
    #[must_use]
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Such as `users, permissions and TLS`.
    pub fn description(self) -> String {
        let all = self.list(|check| check.description, ", ");
        match all.rsplit_once(", ") {
            Some((first, last)) => format!("{first} and {last}"),
            None => all,
        }
    }

    /// The flags of the command line that turn them on.
    pub fn flags(self) -> String {
        self.list(|check| check.flag, " ")
    }

    /// The options of `startServer` that turn them on.
    pub fn options(self) -> String {
        self.list(|check| check.option, ", ")
    }

    /// The settings that turn them on, in the form that a data directory records.
    pub fn settings(self) -> BTreeMap<String, String> {
        self.included().map(|check| check.setting).map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    fn included(self) -> impl Iterator<Item = Check> {
        CHECKS.into_iter().enumerate().filter(move |(bit, _)| self.0 & (1 << bit) != 0).map(|(_, check)| check)
    }

    fn list(self, text_of: impl Fn(&Check) -> &'static str, separator: &str) -> String {
        let mut texts: Vec<_> = self.included().map(|check| text_of(&check)).collect();
        texts.dedup();
        texts.join(separator)
    }
}

impl BitOr for Checks {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Checks {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl fmt::Display for Checks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.list(|check| check.name, ","))
    }
}

impl From<String> for Checks {
    fn from(text: String) -> Self {
        Self::parse(&text)
    }
}

impl From<Checks> for String {
    fn from(checks: Checks) -> Self {
        checks.to_string()
    }
}
