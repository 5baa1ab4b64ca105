//! A part of the users on its way from a master to a slave.

use std::collections::BTreeSet;
use std::ops::Bound;

use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::user::Users;
use crate::user_file::{Content, StoredUser};

/// A page ends with the user that takes it beyond this size.
const PAGE_BYTES: usize = 1024 * 1024;

/// Which users a slave asks for.
#[derive(Debug, Clone)]
pub enum Selection {
    /// These names, whether or not such users exist.
    Names(BTreeSet<String>),
    /// About 1 MiB of the users whose names sort after this one. The first page is after `""`.
    After(String),
}

/// The result of [`AccessControl::export_users`](crate::AccessControl::export_users).
#[derive(Debug)]
pub struct ExportedUsers {
    /// For [`AccessControl::adopt_users`](crate::AccessControl::adopt_users).
    pub sealed: Vec<u8>,
    /// The name for the next [`Selection::After`]; `None` after the last page, and for [`Selection::Names`].
    pub next: Option<String>,
}

/// The names that a [`Part`] is complete for.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Scope {
    Names(BTreeSet<String>),
    Range { after: String, last: Option<String> },
}

impl Scope {
    pub(crate) fn contains(&self, name: &str) -> bool {
        match self {
            Self::Names(names) => names.contains(name),
            Self::Range { after, last } => name > after.as_str() && last.as_deref().is_none_or(|last| name <= last),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) scope: Scope,
    pub(crate) content: Content,
}

impl Part {
    pub(crate) fn select(selection: &Selection, all: &Users, imported: &BTreeSet<String>) -> Self {
        let (scope, users) = match selection {
            Selection::Names(names) => {
                let found = names.iter().filter_map(|name| all.get(name)).filter(|user| !user.is_node);
                (Scope::Names(names.clone()), found.map(|user| StoredUser::of(user)).collect())
            }
            Selection::After(after) => {
                let rest = all.by_name.range::<str, _>((Bound::Excluded(after.as_str()), Bound::Unbounded));
                let (mut users, mut bytes, mut last) = (Vec::new(), 0, None);
                for (name, user) in rest.filter(|(_, user)| !user.is_node) {
                    let user = StoredUser::of(user);
                    bytes += json::to_vec(&user).len();
                    users.push(user);
                    if bytes >= PAGE_BYTES {
                        last = Some(name.clone());
                        break;
                    }
                }
                (Scope::Range { after: after.clone(), last }, users)
            }
        };
        let imported = imported.iter().filter(|name| scope.contains(name)).cloned().collect();
        Self { scope, content: Content { imported, users } }
    }

    pub(crate) fn next(&self) -> Option<String> {
        match &self.scope {
            Scope::Names(_) => None,
            Scope::Range { last, .. } => last.clone(),
        }
    }
}
