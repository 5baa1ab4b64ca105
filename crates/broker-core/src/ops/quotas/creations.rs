//! Counts the topics, groups and schedules that a user creates.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::ReentrantMutex;
use rocketmq_codec::Refusal;

use super::{is_of_group, refuse};
use crate::context::Core;
pub use crate::meta::creators::Kind;
use crate::names;
use crate::quota::{Account, Limit};

/// Runs `create`, which may create those of `names` that do not exist, and records the user as the creator of what exists afterwards.
///
/// # Errors
/// They would exceed the user's quota, and `create` has not run.
#[inline]
pub fn creating<'n, T>(
    core: &Core,
    account: Option<&Arc<Account>>,
    (kind, names): (Kind, impl IntoIterator<Item = &'n str>),
    create: impl FnOnce() -> T,
) -> Result<T, Refusal> {
    let Some(account) = account else { return Ok(create()) };
    let is_new = |name: &&str| !exists(core, kind, name) && !is_exempt(core, kind, name);
    let mut new: BTreeSet<_> = names.into_iter().filter(is_new).collect();
    if new.is_empty() || !core.is_master() {
        return Ok(create());
    }
    let limit = limit_of(kind);
    let max = account.meter(limit).limit();
    // Or two requests could both take the last place. It is one lock, because the replica groups of a process count together.
    // It is reentrant, because a schedule creates its topic.
    static CREATING: ReentrantMutex<()> = ReentrantMutex::new(());
    let _lock = max.map(|_| CREATING.lock());
    // Another replica group has it, and this one would copy it anyway.
    new.retain(|name| !core.neighbors().iter().any(|other| exists(other, kind, name)));
    if let Some(max) = max.filter(|_| !new.is_empty())
        && created(core, account, kind).union(&new.iter().map(|name| (*name).to_owned()).collect()).count() as u64 > max
    {
        return Err(refuse(core, account, limit));
    }
    let outcome = create();
    for name in new.into_iter().filter(|name| exists(core, kind, name)) {
        core.meta.creators.put(kind, name, Some(account.name().to_owned()));
    }
    Ok(outcome)
}

/// As [`creating`], for a request that creates a group by using it, if the broker allows that.
#[inline]
pub fn using_groups<'n, T>(
    core: &Core,
    account: Option<&Arc<Account>>,
    groups: impl IntoIterator<Item = &'n str>,
    serve: impl FnOnce() -> T,
) -> Result<T, Refusal> {
    creating(core, account.filter(|_| core.config().auto_create_subscription_group), (Kind::Group, groups), serve)
}

/// The names that count against a user's quota, in all replica groups.
pub(crate) fn created(core: &Core, account: &Account, kind: Kind) -> BTreeSet<String> {
    let neighbors = core.neighbors();
    let of = |core: &Core| {
        let mut names = core.meta.creators.created_by(account.name(), kind);
        // The two files are written one after the other.
        names.retain(|name| exists(core, kind, name));
        names
    };
    neighbors.iter().map(|other| &**other).chain([core]).flat_map(of).collect()
}

fn limit_of(kind: Kind) -> Limit {
    match kind {
        Kind::Topic => Limit::MaxTopics,
        Kind::Group => Limit::MaxGroups,
        Kind::Schedule => Limit::MaxSchedules,
    }
}

/// Retry and dead letter topics come with their group, and all users share the topic for traces.
fn is_exempt(core: &Core, kind: Kind, name: &str) -> bool {
    kind == Kind::Topic && (is_of_group(core, name) || name == names::TRACE_TOPIC)
}

fn exists(Core { meta, .. }: &Core, kind: Kind, name: &str) -> bool {
    match kind {
        Kind::Topic => meta.topics.contains(name),
        Kind::Group => meta.groups.get(name).is_some(),
        Kind::Schedule => meta.schedules.get(name).is_some(),
    }
}
