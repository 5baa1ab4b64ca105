//! Holds topics to their size by the ledger: refuses what would wait beyond it, and drops the oldest messages of the
//! topics that ask for that.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::Unparker;
use rocketmq_store::StoreError;

use rocketmq_codec::Refusal;

use super::refuse;
use crate::context::Core;
use crate::error::Attempt;
use crate::meta::journal::Key;
use crate::pipeline::confirm::Confirmation;
use crate::quota::{Account, Effect, Limit};

/// Each drop writes a file on every replica.
const INTERVAL: Duration = Duration::from_millis(250);

/// Brings the size of a topic up to date, if it has a quota for that. Blocks.
pub(crate) fn measure(core: &Core, topic: &str) -> Attempt {
    let account = core.meta.quotas.topic(topic).filter(|it| max_bytes(it).is_some());
    account.map_or(Ok(()), |account| measure_all(core, &[account]))
}

fn measure_all(core: &Core, accounts: &[Arc<Account>]) -> Attempt {
    // What cannot be read must not leave the other topics without their quota.
    let mut outcome = core.ledger.follow(&names_of(accounts));
    for account in accounts {
        outcome = outcome.and(correct(core, account));
    }
    outcome
}

/// Replaces what the sends to a topic have added to its account by the ledger's count.
fn correct(core: &Core, account: &Account) -> Attempt {
    let _lock = account.measuring.lock();
    let [size, waiting] = [&account.size, &account.waiting].map(|figure| figure.load(Ordering::Relaxed));
    let bytes = core.ledger.count(account.name())?;
    // What was sent meanwhile stays counted.
    account.size.fetch_add(bytes.total().wrapping_sub(size), Ordering::Relaxed);
    account.waiting.fetch_add(bytes.waiting.wrapping_sub(waiting), Ordering::Relaxed);
    Ok(())
}

fn names_of(accounts: &[Arc<Account>]) -> Vec<&str> {
    accounts.iter().map(|account| account.name()).collect()
}

/// Checks a send that is going to wait. Nothing drops waiting messages, so it is refused if those alone fill the
/// topic's quota.
pub(crate) fn check_waiting(core: &Core, topic: &str) -> Result<(), Refusal> {
    let Some(account) = core.meta.quotas.topic(topic) else { return Ok(()) };
    let Some(max) = max_bytes(&account) else { return Ok(()) };
    if account.waiting.load(Ordering::Relaxed) >= max {
        return Err(refuse(core, &account, Limit::MaxBytes));
    }
    Ok(())
}

/// Counts an accepted send of about so many bytes that is going to wait.
pub(crate) fn charge_waiting(core: &Core, topic: &str, bytes: usize) {
    if let Some(account) = core.meta.quotas.topic(topic).filter(|it| max_bytes(it).is_some()) {
        account.waiting.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

/// After messages were removed, so that their sender finds room at once. The service repeats and reports a failure.
pub(crate) fn refresh(core: &Core, topic: &str) {
    let _ = measure(core, topic);
}

fn max_bytes(account: &Account) -> Option<u64> {
    account.meter(Limit::MaxBytes).limit()
}

/// The size to which a topic's stored messages have to be cut now. Waiting messages take no part: a reminder for next
/// month must not push out what consumers have yet to read.
fn target(core: &Core, account: &Account) -> Option<u64> {
    let (max, bytes) = (max_bytes(account)?, core.ledger.last_count(account.name())?);
    (account.drops_oldest() && bytes.stored.total() > max).then_some(max)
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
    move |is_last| {
        let Some(core) = core.upgrade().filter(|core| !is_last && !core.is_stopping()) else {
            return Ok(Duration::MAX);
        };
        let mut topics = core.meta.quotas.topics();
        topics.retain(|topic| max_bytes(topic).is_some());
        core.ledger.keep_only(&names_of(&topics));
        let outcome = measure_all(&core, &topics);
        let is_over = topics.iter().any(|topic| target(&core, topic).is_some());
        let mut state = permission.lock();
        match std::mem::take(&mut *state) {
            Permission::Granted(role, generation) if generation == core.meta.quotas.generation() => {
                drop(state);
                topics.iter().try_for_each(|topic| drop_oldest(&core, topic, (&role, generation)))?;
            }
            Permission::Requested => *state = Permission::Requested,
            _ if is_over && core.writer.check_confirmable().is_ok() => {
                *state = Permission::Requested;
                drop(state);
                request(&core, Arc::clone(&permission), wake.clone());
            }
            _ => {}
        }
        outcome?;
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
    let Some(bytes) = target(core, account) else { return Ok(()) };
    // This is checked after the target is read, so that the target comes from the quotas that the replicas confirmed.
    if meta.quotas.generation() != generation {
        return Ok(());
    }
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
    correct(core, account)
}
