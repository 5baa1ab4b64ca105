//! One account of a `plain_acl.yml` as a user with rules.
//!
//! Apache's migration widens rights: a permission that it does not know allows everything, and `topic=SUB` no longer overrides a
//! default of `PUB|SUB`. Here the first is an error, and the second gets a Deny rule.

use std::collections::BTreeMap;

use rocketmq_codec::properties::nearest;

use super::yaml::{Node, Value};
use crate::policy::{Decision, PolicyType, Rule};
use crate::resource::{Actions, Kind, Pattern};
use crate::text_file::by_name;
use crate::user::User;

pub(super) const KEYS: [&str; 8] = [
    "accessKey",
    "secretKey",
    "admin",
    "whiteRemoteAddress",
    "defaultTopicPerm",
    "defaultGroupPerm",
    "topicPerms",
    "groupPerms",
];

pub(super) fn parse(account: &Node, warn: &mut dyn FnMut(String)) -> Result<User, String> {
    let mut fields = BTreeMap::new();
    for (key, value) in account.entries("an account")? {
        match key.text("a key")? {
            "whiteRemoteAddress" => warn_of_address_list(key, value, warn),
            name if KEYS.contains(&name) => drop(fields.insert(name, value)),
            name => {
                let expected = nearest(name, KEYS.into_iter()).map_or_else(|| KEYS.join(", "), str::to_owned);
                return Err(key.message(format_args!("unknown key in an account; expected {expected}")));
            }
        }
    }
    let required = |key: &str| {
        let text = fields.get(key).map(|node| node.text(key)).transpose()?.filter(|text| !text.is_empty());
        text.ok_or_else(|| {
            account.message(format_args!("the account has no {key}; quote a value that starts with #, ! or &"))
        })
    };
    let is_admin = fields.get("admin").map_or(Ok(false), |node| admin_flag(node))?;
    let mut user = User::new(required("accessKey")?, &required("secretKey")?.into(), is_admin)
        .map_err(|cause| account.message(cause))?;
    for (kind, default, list) in
        [(Kind::Topic, "defaultTopicPerm", "topicPerms"), (Kind::Group, "defaultGroupPerm", "groupPerms")]
    {
        let default = fields.get(default).map_or(Ok(Actions::NONE), |node| permission(node, node.text(default)?))?;
        let named = fields.get(list).map(|list| named_permissions(kind, list, warn)).transpose()?;
        user.rules.put(rules(kind, default, named.unwrap_or_default()));
    }
    Ok(user)
}

/// In ACL 1.0 these addresses skipped all checks.
pub(super) fn warn_of_address_list(key: &Node, addresses: &Node, warn: &mut dyn FnMut(String)) {
    if addresses.items().any(|address| address.text("an address") != Ok("")) {
        warn(key.message("address whitelists are not imported: clients at these addresses need credentials too"));
    }
}

fn admin_flag(node: &Node) -> Result<bool, String> {
    let names =
        [("true", true), ("yes", true), ("on", true), ("false", false), ("no", false), ("off", false), ("", false)];
    by_name(&names, node.text("admin")?).ok_or_else(|| node.message("admin must be true or false"))
}

/// The allowed actions. In ACL 1.0 every account could view messages and statistics. Here it may for what it can consume.
fn permission(node: &Node, text: &str) -> Result<Actions, String> {
    let consume = Actions::SUB.or(Actions::GET);
    let names = [("PUB", Actions::PUB), ("SUB", consume), ("ANY", Actions::PUB.or(consume))];
    by_name(&[("", Actions::NONE), ("DENY", Actions::NONE)], text)
        .or_else(|| text.split('|').try_fold(Actions::NONE, |all, name| Some(all.or(by_name(&names, name)?))))
        .ok_or_else(|| node.message("a permission must be DENY, PUB, SUB or PUB|SUB"))
}

/// Reads items of the form `name=PUB` or `name: PUB`. Of equal names the last one counts.
fn named_permissions(
    kind: Kind,
    list: &Node,
    warn: &mut dyn FnMut(String),
) -> Result<BTreeMap<Pattern, Actions>, String> {
    let mut permissions = BTreeMap::new();
    let mut add = |node: &Node, name: &str, text: &str| {
        if name.contains('*') {
            warn(node.message("ignored, because * matches nothing in ACL 1.0; grant a prefix with the acl command"));
            return Ok(());
        }
        if name.starts_with("%RETRY%") {
            warn(node.message("ignored, because a retry topic has the permissions of its group; use groupPerms"));
            return Ok(());
        }
        let resource = format!("{kind:?}:{name}");
        permissions.insert(Pattern::parse(&resource).map_err(|cause| node.message(cause))?, permission(node, text)?);
        Ok::<_, String>(())
    };
    for item in list.items() {
        if let Value::Map(entries) = &item.value {
            for (name, value) in entries.iter() {
                add(name, name.text("a name")?, value.text("a permission")?)?;
            }
            continue;
        }
        // mqadmin takes several in one value, separated by commas.
        for pair in item.text("a permission")?.split(',').filter(|pair| !pair.trim().is_empty()) {
            let (name, text) =
                pair.split_once('=').ok_or_else(|| item.message("expected name=PERMISSION, such as Orders=PUB"))?;
            add(item, name, text)?;
        }
    }
    Ok(permissions)
}

fn rules(kind: Kind, default: Actions, named: BTreeMap<Pattern, Actions>) -> Vec<Rule> {
    let rule =
        |policy_type, pattern, actions, decision| Rule { policy_type, pattern, actions, sources: Vec::new(), decision };
    let mut rules = vec![rule(PolicyType::Default, Pattern::Prefix(kind, String::new()), default, Decision::Allow)];
    for (pattern, allowed) in named {
        let denied = if allowed == Actions::NONE { Actions::ALL } else { default.without(allowed) };
        rules.push(rule(PolicyType::Custom, pattern.clone(), allowed, Decision::Allow));
        rules.push(rule(PolicyType::Custom, pattern, denied, Decision::Deny));
    }
    rules.retain(|rule| rule.actions != Actions::NONE);
    rules
}
