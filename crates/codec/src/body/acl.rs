//! Users and policies of ACL 2.0 (requests 3001 to 3010). Values are text here; `rocketmq-auth` validates them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A password or secret key. Its `Debug` form hides it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// The secret itself.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// `UserInfo.java`. An update leaves absent members unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserInfo {
    /// The secret key. Absent in responses.
    pub password: Option<Secret>,
    /// `enable` or `disable`.
    pub user_status: Option<String>,
    /// `Super` or `Normal`.
    pub user_type: Option<String>,
    /// The access key.
    pub username: String,
}

/// `AclInfo.java`: the policies of one user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AclInfo {
    /// The policies.
    pub policies: Vec<PolicyInfo>,
    /// `User:name`.
    pub subject: String,
}

/// `AclInfo.PolicyInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct PolicyInfo {
    /// The rules.
    pub entries: Vec<PolicyEntryInfo>,
    /// `Custom` (when absent) or `Default`.
    pub policy_type: Option<String>,
}

/// `AclInfo.PolicyEntryInfo`. An unknown member is an error: ignoring a misspelt `sourceIps` would widen the rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct PolicyEntryInfo {
    /// Such as `Pub` and `Sub`.
    pub actions: Vec<String>,
    /// `Allow` or `Deny`.
    pub decision: String,
    /// Such as `Topic:Orders`.
    pub resource: String,
    /// IP addresses or CIDR blocks; empty for any address.
    pub source_ips: Vec<String>,
}
