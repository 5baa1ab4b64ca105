//! Copies users and policies. The change log only names them, so that no secret is in it.

use std::collections::BTreeSet;

use rocketmq_auth::{AuditKind, AuditLine};
use rocketmq_broker_core::ops::access::enforce_revocations;

use super::master_api::MasterApi;
use crate::cluster::node::{Attempt, Node, parsed};

/// The users of a node are those of its first replica group.
pub(super) fn copies_users(node: &Node, api: &MasterApi) -> bool {
    api.authenticates && node.access.config().authentication_enabled && !node.core.meta.config().is_further_group()
}

pub(super) async fn copy_all_users(node: &Node, api: &MasterApi) -> Attempt {
    let mut after: Option<String> = None;
    loop {
        let fields = Vec::from_iter(after.as_deref().map(|name| ("after", name)));
        let page = api.ha_part("selectedUsers", &fields, &[]).await?;
        users_adopted(node, node.access.adopt_users(&page.body)?);
        after = parsed(&page, "next");
        if after.is_none() {
            return Ok(());
        }
    }
}

pub(super) async fn copy_users(node: &Node, api: &MasterApi, names: BTreeSet<String>) -> Attempt {
    // One at a time, because a user with its policies can fill half a frame.
    for name in names {
        let users = api.ha_part("selectedUsers", &[], &serde_json::to_vec(&[name])?).await?;
        users_adopted(node, node.access.adopt_users(&users.body)?);
    }
    Ok(())
}

pub(super) fn users_adopted(node: &Node, have_changed: bool) {
    if have_changed {
        enforce_revocations(node.runtime.core());
        node.audit.record(AuditKind::Change, || {
            AuditLine::new("copy users", "copied the users and policies of the master".to_owned())
        });
    }
}
