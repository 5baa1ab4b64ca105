//! Measures the topics whose size is limited, and drops the oldest messages of those that ask for it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::Unparker;
use rocketmq_store::StoreError;

use rocketmq_codec::Refusal;

use crate::context::Core;
use crate::error::Attempt;
use crate::meta::journal::Key;
use crate::pipeline::confirm::Confirmation;
use crate::quota::{Account, Effect, Limit};

/// Each drop writes a file on every replica.
const INTERVAL: Duration = Duration::from_millis(250);

/// Brings the size of a topic up to date, if it has a quota for that. Blocks.
pub(crate) fn measure(core: &Core, topic: &str) -> Result<(), StoreError> {
    let Some(account) = core.meta.quotas.topic(topic).filter(|it| max_bytes(it).is_some()) else { return Ok(()) };
    let _lock = account.measuring.lock();
    let before = account.size.load(Ordering::Relaxed);
    let measured = core.store.topic_size(topic)?;
    // What was sent meanwhile stays counted.
    account.size.fetch_add(measured.wrapping_sub(before), Ordering::Relaxed);
    Ok(())
}

/// After messages were removed, so that their sender finds room at once. The service repeats and reports a failure.
pub(crate) fn refresh(core: &Core, topic: &str) {
    let _ = measure(core, topic);
}

fn max_bytes(account: &Account) -> Option<u64> {
    account.meter(Limit::MaxBytes).limit()
}

/// The size to which a topic has to be cut now.
fn target(account: &Account) -> Option<u64> {
    max_bytes(account).filter(|max| account.drops_oldest() && account.size.load(Ordering::Relaxed) > *max)
}

/// A drop cannot be undone, so it waits until the replicas have confirmed the master's role and its quotas.
#[derive(Default)]
enum Permission {
    #[default]
    None,
    Requested,
    /// For the quotas of this generation.
    Granted(Confirmation, u64),
}

/// It runs on a slave too, which then knows the sizes when it is promoted. `wake` calls it.
pub(crate) fn service(core: &Arc<Core>, wake: Unparker) -> impl FnMut(bool) -> Attempt<Duration> + Send + use<> {
    core.meta.quotas.set_measurer(wake.clone());
    let (core, permission) = (Arc::downgrade(core), Arc::new(Mutex::new(Permission::None)));
    let mut measured = BTreeSet::<String>::new();
    move |is_last| {
        let Some(core) = core.upgrade().filter(|core| !is_last && !core.is_stopping()) else {
            return Ok(Duration::MAX);
        };
        let mut topics = core.meta.quotas.topics();
        topics.retain(|topic| max_bytes(topic).is_some());
        let before = std::mem::replace(&mut measured, topics.iter().map(|topic| topic.name().to_owned()).collect());
        before.difference(&measured).for_each(|topic| core.store.forget_topic_size(topic));
        // One topic that cannot be read must not leave the others without their quota.
        let outcomes: Vec<_> = topics.iter().map(|topic| measure(&core, topic.name())).collect();
        let mut state = permission.lock();
        match std::mem::take(&mut *state) {
            Permission::Granted(role, generation) if generation == core.meta.quotas.generation() => {
                drop(state);
                topics.iter().try_for_each(|topic| drop_oldest(&core, topic, (&role, generation)))?;
            }
            Permission::Requested => *state = Permission::Requested,
            _ if topics.iter().any(|topic| target(topic).is_some()) && core.writer.check_confirmable().is_ok() => {
                *state = Permission::Requested;
                drop(state);
                request(&core, Arc::clone(&permission), wake.clone());
            }
            _ => {}
        }
        outcomes.into_iter().collect::<Result<(), _>>()?;
        Ok(if topics.is_empty() { Duration::MAX } else { INTERVAL })
    }
}

fn request(core: &Core, permission: Arc<Mutex<Permission>>, wake: Unparker) {
    let generation = core.meta.quotas.generation();
    let role = core.writer.confirmation();
    let granted = Permission::Granted(role.clone(), generation);
    let confirmed = move |outcome: Result<(), Refusal>| {
        // The next round asks again, and the replicas' trouble is reported where it arises.
        *permission.lock() = if outcome.is_ok() { granted } else { Permission::None };
        outcome.iter().for_each(|()| wake.unpark());
    };
    core.writer.when_confirmed(role, Box::new(confirmed));
}

fn drop_oldest(core: &Core, account: &Account, (role, generation): (&Confirmation, u64)) -> Attempt {
    let (Core { store, meta, writer, .. }, topic) = (core, account.name());
    let Some(bytes) = target(account).filter(|_| meta.quotas.generation() == generation) else { return Ok(()) };
    // What a failover may still truncate must not push out messages that the next master keeps.
    let unconfirmed = (store.max_physical_offset().saturating_sub(core.waiters.confirmed())).max(0).unsigned_abs();
    let position = store.position_keeping(topic, bytes + unconfirmed)?;
    let count = store.topic_usage(topic, position)?.messages.unsigned_abs();
    let cut_off = || {
        store.purge(topic, position)?;
        meta.journal.note(|| Key::Purge { topic: topic.to_owned(), position: store.cutoff(topic) });
        Ok::<_, StoreError>(())
    };
    // After a change of the role the next master decides.
    if count > 0 && writer.in_same_role(role, cut_off).map_or(Ok(false), |done| done.map(|()| true))? {
        account.note(Limit::MaxBytes, Effect::Dropped, count, core.connection_clock().uptime());
    }
    Ok(measure(core, topic)?)
}
