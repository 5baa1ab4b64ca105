//! A part of the users on its way from one node to another.

use std::collections::BTreeSet;

use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::user::Users;
use crate::user_file::{Content, StoredUser};

/// A page ends with the user that takes it beyond this size.
const PAGE_BYTES: usize = 1024 * 1024;

/// Which users a node asks for.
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
        let mut content = Content { imported: BTreeSet::new(), users: Vec::new(), differences: Vec::new() };
        // Returns the bytes that it has added.
        let mut add = |name: &str| {
            let user = all.get(name).filter(|user| !user.is_node).map(|user| StoredUser::of(user));
            let differences: Vec<_> = all.stored_differences(name).collect();
            let bytes = json::to_vec(&(&user, &differences)).len();
            content.users.extend(user);
            content.differences.extend(differences);
            bytes
        };
        let scope = match selection {
            Selection::Names(names) => {
                for name in names {
                    add(name);
                }
                Scope::Names(names.clone())
            }
            Selection::After(after) => {
                let names: BTreeSet<_> = all.by_name.keys().chain(all.differences.keys()).collect();
                let mut bytes = 0;
                let mut last = None;
                for name in names.into_iter().filter(|name| *name > after) {
                    bytes += add(name);
                    if bytes >= PAGE_BYTES {
                        last = Some(name.clone());
                        break;
                    }
                }
                Scope::Range { after: after.clone(), last }
            }
        };
        content.imported = imported.iter().filter(|name| scope.contains(name)).cloned().collect();
        Self { scope, content }
    }

    pub(crate) fn next(&self) -> Option<String> {
        match &self.scope {
            Scope::Names(_) => None,
            Scope::Range { last, .. } => last.clone(),
        }
    }
}
