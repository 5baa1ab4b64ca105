//! Where the requests that need the master of this replica group are served.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::role::CoreParts;
use rocketmq_broker_core::role::planned_stop::pause_services;
use rocketmq_broker_core::time::cluster_clock::Trust;
use rocketmq_env::{Clock, Sleep, sleep};
use rocketmq_remoting::task::spawn;
use tokio::sync::watch;

use super::planned_stop::{is_slave_behind, pass_on};

/// How long requests wait for a new master. Clients time out after 3 s, and need the rest to try another broker.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);
/// How often whatever waits for a change of master looks again.
const POLL: Duration = Duration::from_millis(5);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    Here,
    /// The master at this `host:port` accepts forwarded requests.
    At(Arc<str>),
    /// The role is changing hands, or the master's time may be about to change, and requests should wait.
    Changing,
    /// There is no master, or none that accepts forwarded requests.
    Nowhere,
}

/// An uptime in milliseconds, or 0.
#[derive(Default)]
struct Deadline(AtomicU64);

pub(crate) struct MasterLocation {
    core: CoreParts,
    /// The master that this slave reaches.
    address: watch::Sender<Option<Arc<str>>>,
    /// Until then a master that is missing, or has too few slaves, is expected to be ready soon.
    settles_by: Deadline,
    /// Until then the controller is expected to elect another master.
    yields_until: Deadline,
    /// Until then the controller is expected to have compared the clocks. It is 0 until a request has to wait for that.
    compared_by: Deadline,
    /// Requests that this replica has forwarded, and whose responses are due.
    pub(crate) forwarded: AtomicUsize,
}

impl MasterLocation {
    pub(crate) fn new(core: CoreParts) -> Arc<Self> {
        let (address, settles_by, yields_until, compared_by, forwarded) = Default::default();
        Arc::new(Self { core, address, settles_by, yields_until, compared_by, forwarded })
    }

    pub(crate) fn connection_clock(&self) -> &Arc<dyn Clock> {
        &self.core.connection_clock
    }

    /// Where a client's request goes.
    #[inline]
    pub(crate) fn place(&self) -> Place {
        if self.is_before(&self.yields_until) { Place::Changing } else { self.place_if_not_yielding() }
    }

    /// Where a remoting request goes that another replica has forwarded. It takes no second hop, and a hand-over waits for it.
    pub(crate) fn place_of_forwarded(&self) -> Place {
        if self.core.meta.is_master() { self.place_if_not_yielding() } else { Place::Nowhere }
    }

    #[inline]
    fn place_if_not_yielding(&self) -> Place {
        if self.core.meta.is_master() {
            let lacks_slaves = self.core.writer.replicas.are_too_few() && self.is_before(&self.settles_by);
            return if lacks_slaves || self.awaits_clock() { Place::Changing } else { Place::Here };
        }
        match &*self.address.borrow() {
            Some(address) => Place::At(Arc::clone(address)),
            None if self.is_before(&self.settles_by) => Place::Changing,
            None => Place::Nowhere,
        }
    }

    /// After a step of the clock, a message must not get a time that is about to be given up.
    #[inline]
    fn awaits_clock(&self) -> bool {
        if self.core.cluster_clock.as_ref().is_none_or(|clock| clock.trust() != Trust::Awaited) {
            return false;
        }
        if self.compared_by.0.load(Ordering::Acquire) == 0 {
            self.extend(&self.compared_by);
            self.core.writer.replicas.review.notify_one();
        }
        self.is_before(&self.compared_by)
    }

    /// The controller has given its verdict on the clock.
    pub(super) fn clock_compared(&self) {
        self.compared_by.0.store(0, Ordering::Release);
    }

    pub(crate) fn pause(&self) -> Sleep {
        sleep(&self.core.connection_clock, POLL)
    }

    /// Resolves when this slave's master is no longer the one at `address`.
    pub(crate) async fn has_left(&self, address: &str) {
        // It cannot fail while `self` holds the sender.
        let _ = self.address.subscribe().wait_for(|current| current.as_deref() != Some(address)).await;
    }

    /// The master has responded, and `address` is its own if it accepts forwarded requests.
    pub(super) fn reached(&self, address: Option<&str>) {
        self.address.send_replace(address.map(Into::into));
        self.settles_by.0.store(0, Ordering::Relaxed);
    }

    /// The master does not respond.
    pub(super) fn lost(&self) {
        if self.address.borrow().is_some() && self.core.meta.config().replication.controller_mode {
            self.extend(&self.settles_by);
        }
        self.address.send_replace(None);
    }

    /// This replica has taken a new role.
    pub(super) fn role_changed(&self) {
        self.extend(&self.settles_by);
        self.address.send_replace(None);
        self.yields_until.0.store(0, Ordering::Release);
    }

    /// Makes new requests wait for the next master, and passes on what this one knows. Resolves when a change of master
    /// would fail no request that came earlier and repeat nothing, or with false if that took too long.
    pub(crate) fn yield_role(self: &Arc<Self>, core: &Arc<Core>) -> impl Future<Output = bool> + use<> {
        self.extend(&self.yields_until);
        let pause = self.core.meta.is_master().then(|| Arc::new(pause_services(core)));
        let (this, held) = (Arc::clone(self), pause.clone());
        // The services go on together with the requests, also if no other master is elected after all.
        spawn(async move {
            while held.is_some() && this.is_before(&this.yields_until) {
                this.pause().await;
            }
        });
        let (this, core) = (Arc::clone(self), Arc::clone(core));
        async move {
            if let Some(pause) = pause {
                pass_on(&core, &this.core, &pause).await;
            }
            let CoreParts { meta, writer, store, .. } = &this.core;
            while this.is_before(&this.yields_until) {
                // First, because a request that has just passed the gate is not in the log yet.
                this.pause().await;
                let is_confirmed = !meta.is_master() || writer.replicas.confirm_offset() >= store.max_physical_offset();
                if is_confirmed && !is_slave_behind(&this.core) && this.forwarded.load(Ordering::Acquire) == 0 {
                    return true;
                }
            }
            false
        }
    }

    /// Resolves when no response to a forwarded request is due.
    pub(crate) async fn drained(&self) {
        while self.forwarded.load(Ordering::Acquire) > 0 {
            self.pause().await;
        }
    }

    fn extend(&self, deadline: &Deadline) {
        deadline.0.store((self.core.connection_clock.uptime() + PATIENCE).as_millis() as u64, Ordering::Release);
    }

    #[inline]
    fn is_before(&self, deadline: &Deadline) -> bool {
        let ms = deadline.0.load(Ordering::Acquire);
        ms > 0 && self.core.connection_clock.uptime() < Duration::from_millis(ms)
    }
}
