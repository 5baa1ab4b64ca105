//! Popped messages that never reached their client. A service deals with them, because those who notice it may hold locks, or must not
//! wait for the disk.

use parking_lot::Mutex;
use rocketmq_codec::message::ReceiptHandle;
use rocketmq_env::Unparker;
use smol_str::SmolStr;

/// Messages of one pop.
pub(crate) struct Returned {
    pub(crate) group: SmolStr,
    /// The topic that was popped.
    pub(crate) topic: SmolStr,
    pub(crate) handles: Vec<ReceiptHandle<'static>>,
    pub(crate) fate: Fate,
}

/// What the service does with them.
pub(crate) enum Fate {
    Visible,
    DeadLetter { failure: Option<String> },
}

/// Those that wait for the service. Each is also in flight, which bounds them.
#[derive(Default)]
pub(crate) struct Returns(Mutex<Option<(Unparker, Vec<Returned>)>>);

impl Returns {
    /// Names the service's thread; `None` while the broker is read-only, when messages wait out their invisible time.
    pub(crate) fn set_service(&self, service: Option<Unparker>) {
        *self.0.lock() = service.map(|service| (service, Vec::new()));
    }

    pub(crate) fn add(&self, returned: Returned) {
        if let Some((service, waiting)) = &mut *self.0.lock() {
            waiting.push(returned);
            service.unpark();
        }
    }

    pub(crate) fn take(&self) -> Vec<Returned> {
        self.0.lock().as_mut().map(|(_, waiting)| std::mem::take(waiting)).unwrap_or_default()
    }
}
