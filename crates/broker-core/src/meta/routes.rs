//! Requests to publish the broker's topics, consumed by the task that registers with the name servers.

use tokio::sync::mpsc;

use crate::persist::Written;

/// Called when the name servers have responded, or have taken too long.
pub type Published = Box<dyn FnOnce() + Send>;
/// The receiving end of [`RouteUpdates`].
pub type RouteRequests = mpsc::UnboundedReceiver<RouteRequest>;

/// What the registering task is asked for.
pub enum RouteRequest {
    /// A new registration.
    Publish(Waiter),
    /// Routes for the topics that exist now. A registration in flight may bring them already.
    Await(Waiter),
}

/// Continues when it is dropped, so a broker that stops registering leaves no response behind.
pub struct Waiter(Option<Published>);

impl Waiter {
    /// One that calls `then`.
    pub fn new(then: Published) -> Self {
        Self(Some(then))
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        if let Some(then) = self.0.take() {
            then();
        }
    }
}

/// Requests registrations.
#[derive(Debug, Clone)]
pub struct RouteUpdates(mpsc::UnboundedSender<RouteRequest>);

impl RouteUpdates {
    /// Both ends.
    pub fn channel() -> (Self, RouteRequests) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Self(sender), receiver)
    }

    /// Requests a registration now. A stopping broker registers no more, and calls `then` at once.
    pub fn publish(&self, then: Option<Published>) {
        drop(self.0.send(RouteRequest::Publish(Waiter(then))));
    }

    /// See [`RouteRequest::Await`].
    pub(super) fn when_published(&self, then: Published) {
        drop(self.0.send(RouteRequest::Await(Waiter::new(then))));
    }

    /// Wraps `then`, so that the topics are published before it runs.
    pub(crate) fn publish_before(&self, then: Written) -> Written {
        let routes = self.clone();
        Box::new(move |written| routes.publish(Some(Box::new(move || then(written)))))
    }
}
