//! What a server demands of its clients, so that the nodes of a cluster can be compared.

use std::fmt;
use std::ops::{BitAnd, BitOr};

use serde::{Deserialize, Serialize};

use crate::config::{ClientAuth, SecurityConfig, TlsMode};

struct Check {
    /// In requests and files.
    name: &'static str,
    /// For people.
    description: &'static str,
    flag: &'static str,
    is_on: fn(&SecurityConfig) -> bool,
}

const CHECKS: [Check; 4] = [
    Check { name: "users", description: "users", flag: "--auth", is_on: |it| it.acl.authentication_enabled },
    Check { name: "permissions", description: "permissions", flag: "--auth", is_on: |it| it.acl.authorization_enabled },
    Check { name: "tls", description: "TLS", flag: "--tls-mode enforcing", is_on: enforces_tls },
    Check {
        name: "clientCertificates",
        description: "client certificates",
        flag: "--tls-ca",
        is_on: |it| enforces_tls(it) && it.tls.client_auth == ClientAuth::Require,
    },
];

fn enforces_tls(config: &SecurityConfig) -> bool {
    config.tls.mode == TlsMode::Enforcing
}

/// A set of checks. As text it is their names, separated by commas. Names of later releases are left out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Checks(u8);

impl Checks {
    /// Those of an open server.
    pub const NONE: Self = Self(0);
    /// Authentication alone.
    pub const USERS: Self = Self(1);

    /// Those of a server with these settings.
    pub fn of(config: &SecurityConfig) -> Self {
        Self::matching(|check| (check.is_on)(config))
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

    fn list(self, text_of: impl Fn(&Check) -> &'static str, separator: &str) -> String {
        let included = CHECKS.iter().enumerate().filter(|(bit, _)| self.0 & (1 << bit) != 0);
        let mut texts: Vec<_> = included.map(|(_, check)| text_of(check)).collect();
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
