//! The services of each role.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::{Parker, Unparker, Worker};

use crate::context::Core;
use crate::error::{Attempt, BrokerError};
use crate::group::checkpoints::Reviver;
use crate::group::{contested, stranded};
use crate::ops::admin::{catalog_copier, delete};
use crate::ops::{ack, lite, schedules};
use crate::services::delay_levels;
use crate::services::runner::start_service;
use crate::services::transaction_check::TransactionCheck;

type Round = Box<dyn FnMut(bool) -> Attempt<Duration> + Send>;
/// A name, and a function that gets what wakes the service. It returns `None` if this broker does not need it.
type Service = (&'static str, fn(&Arc<Core>, Unparker) -> Option<Round>);

pub(super) const OF_WRITER: &[Service] = &[
    ("revive", |core, wake| {
        // Before the first pop can arrive. After a failure the service retries, and reports it.
        let _ = core.groups.checkpoints.load(&wake);
        let mut reviver = Reviver::new(core.groups.checkpoints.clone(), wake);
        by_clock(core, move |is_last| reviver.round(is_last))
    }),
    ("catalog", |core, wake| {
        let mut round = core.config().has_neighbors().then(|| catalog_copier::service(core))?;
        *core.neighbors.copier.lock() = Some(wake);
        // Before anything is stored in a topic that was deleted while this group had no master. The service repeats a failure.
        let _ = round(false);
        Some(Box::new(round))
    }),
    ("returns", |core, wake| {
        core.groups.returns.set_service(Some(wake));
        on(core, |core, _| ack::release_returned(core))
    }),
    ("retries", |core, wake| {
        *core.groups.mover.lock() = Some(wake);
        on(core, |core, is_last| if is_last { IDLE } else { stranded::round(&core.groups) })
    }),
    ("filters", |core, _| {
        // Another master may have truncated the copies.
        core.groups.deferred.forget(|_, _| true);
        // The members leave because the broker does.
        on(core, |core, is_last| if is_last || core.is_stopping() { IDLE } else { contested::round(&core.groups) })
    }),
    ("starts", |core, _| {
        let has_failed = core.groups.start_all_declared().is_err();
        // The service repeats a failure, and reports it.
        on(core, |core, _| {
            core.groups.start_all_declared()?;
            IDLE
        })
        .filter(|_| has_failed)
    }),
    ("lite topics", |core, wake| {
        core.writer.lite.set_server(Some(wake));
        Some(Box::new(lite::upkeep::service(core)))
    }),
    ("delays", |core, _| by_clock(core, delay_levels::service(core.writer.clone()))),
    ("schedules", |core, wake| {
        core.scheduler.set_service(Some(wake));
        by_clock(core, schedules::firing::service(core))
    }),
    ("transactions", |core, wake| {
        let mut check = TransactionCheck::new(core.writer.clone(), core.clients.clone(), wake);
        by_clock(core, move |is_last| check.round(is_last))
    }),
    ("deletions", |core, _| on(core, |core, _| Ok(delete::resume(core))).filter(|_| core.writer.has_controller())),
    ("timers", |core, _| {
        let (timers, checkpoints) = (core.timers.clone()?, core.groups.checkpoints.clone());
        by_clock(core, move |is_last| {
            let outcome = timers.lock().round(is_last);
            checkpoints.timers_advanced();
            outcome
        })
    }),
];

pub(super) const OF_SLAVE: &[Service] = &[("timers", |core, _| {
    let timers = core.timers.clone()?;
    Some(Box::new(move |_| timers.lock().follow()))
})];

const IDLE: Attempt<Duration> = Ok(Duration::MAX);

fn on(core: &Arc<Core>, round: fn(&Arc<Core>, bool) -> Attempt<Duration>) -> Option<Round> {
    let core = Arc::downgrade(core);
    Some(Box::new(move |is_last| core.upgrade().map_or(IDLE, |core| round(&core, is_last))))
}

/// A service that acts when a time has come. It waits while the time is in doubt.
fn by_clock(core: &Core, mut round: impl FnMut(bool) -> Attempt<Duration> + Send + 'static) -> Option<Round> {
    const RECHECK: Duration = Duration::from_millis(100);
    let writer = Arc::clone(&core.writer);
    Some(Box::new(move |is_last| {
        if is_last {
            return round(true);
        }
        // Before the review, so that a doubt that ends in between is not left open in this round.
        let awaits_time = writer.awaits_time();
        writer.record_times.review()?;
        if awaits_time { Ok(RECHECK) } else { round(false) }
    }))
}

/// A service that has ended with a role is no longer stalled, even if its last round has failed.
pub(super) fn forget_stalls(core: &Core) {
    for (name, stall) in core.stats.health.services() {
        if stall.is_some() && OF_WRITER.iter().chain(OF_SLAVE).any(|service| service.0 == name) {
            core.stats.health.round_ended(name, None);
        }
    }
}

/// Makes the service leave out its rounds during a [planned stop](super::planned_stop).
fn pausable(core: &Core, name: &'static str, wake: Unparker, mut round: Round) -> Round {
    let rounds = Arc::clone(&core.rounds);
    Box::new(move |is_last| {
        if is_last {
            return round(true);
        }
        let Some(_running) = rounds.begin(name, &wake) else { return IDLE };
        round(false)
    })
}

/// All are prepared before the first one runs.
pub(super) fn start(core: &Arc<Core>, services: &[Service]) -> Result<Vec<Worker>, BrokerError> {
    let prepare = |(name, prepare): &Service| {
        let parker = Parker::new(&core.clock);
        let round = prepare(core, parker.unparker())?;
        Some((*name, pausable(core, name, parker.unparker(), round), parker))
    };
    let prepared: Vec<_> = services.iter().filter_map(prepare).collect();
    prepared.into_iter().map(|(name, round, parker)| start_service(name, parker, &core.stats, round)).collect()
}
