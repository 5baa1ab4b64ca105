//! Users in which an additional node set differed from the cluster when it began to follow it.
//!
//! Taking the cluster's version would lock out the set's clients, or let in some that were refused there. So the set
//! keeps its own until an administrator chooses one, and every change applies to all versions meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;

use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::user::{User, Users};
use crate::user_file::StoredUser;

/// The versions of one user, by the name of the set. `None` stands for a set that does not have the user.
pub(crate) type Versions = BTreeMap<String, Option<Arc<User>>>;

/// One version as it is stored and sent.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StoredDifference {
    pub(crate) username: String,
    pub(crate) set: String,
    pub(crate) user: Option<StoredUser>,
}

impl Users {
    /// The users as they apply on the nodes of `set`.
    pub(crate) fn as_in(&self, set: &str) -> Self {
        let mut users = self.clone();
        for (name, versions) in &self.differences {
            match versions.get(set) {
                Some(Some(user)) => drop(users.by_name.insert(name.clone(), Arc::clone(user))),
                Some(None) => drop(users.by_name.remove(name)),
                None => {}
            }
        }
        users
    }

    /// The name of each user that differs, with the set in which it does.
    pub fn differences(&self) -> impl Iterator<Item = (&str, &str)> {
        self.differences.iter().flat_map(|(name, versions)| versions.keys().map(move |set| (&**name, &**set)))
    }

    /// Replaces the other versions of a user. Those that equal the cluster's are dropped.
    pub(crate) fn set_versions(&mut self, name: &str, mut versions: Versions) {
        let text_of = |user: Option<&Arc<User>>| user.map(|user| json::to_vec(&StoredUser::of(user)));
        let of_cluster = text_of(self.get(name));
        versions.retain(|_, user| text_of(user.as_ref()) != of_cluster);
        if versions.is_empty() {
            self.differences.remove(name);
        } else {
            self.differences.insert(name.to_owned(), versions);
        }
    }

    /// The other versions of a user.
    pub(crate) fn versions(&self, name: &str) -> Versions {
        self.differences.get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn stored_differences(&self, name: &str) -> impl Iterator<Item = StoredDifference> {
        self.versions(name).into_iter().map(move |(set, user)| StoredDifference {
            username: name.to_owned(),
            set,
            user: user.map(|user| StoredUser::of(&user)),
        })
    }
}
