//! Requests to publish the broker's topics, consumed by the task that registers with the name servers.

use tokio::sync::mpsc;

use crate::persist::Written;

/// Called when the name servers have responded, or have taken too long.
pub type Published = Box<dyn FnOnce() + Send>;
/// The receiving end of [`RouteUpdates`].
pub type RouteRequests = mpsc::UnboundedReceiver<Option<Published>>;

/// Requests registrations.
#[derive(Debug, Clone)]
pub struct RouteUpdates(mpsc::UnboundedSender<Option<Published>>);

impl RouteUpdates {
    /// Both ends.
    pub fn channel() -> (Self, RouteRequests) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Self(sender), receiver)
    }

    /// Requests a registration now. A stopping broker registers no more, and calls `then` at once.
    pub fn publish(&self, then: Option<Published>) {
        if let Err(mpsc::error::SendError(Some(then))) = self.0.send(then) {
            then();
        }
    }

    /// Wraps `then`, so that the topics are published before it runs.
    pub(crate) fn publish_before(&self, then: Written) -> Written {
        let routes = self.clone();
        Box::new(move |written| routes.publish(Some(Box::new(move || then(written)))))
    }
}
