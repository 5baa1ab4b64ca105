//! A clock that stands still until JavaScript moves it.

use std::sync::Arc;
use std::time::Duration;

use napi_derive::napi;
use rocketmq_env::{Clock, VirtualClock};

use crate::guard::guard_finalizer;

/// The time of servers that are started with it.
#[napi(custom_finalize)]
pub struct NativeClock {
    pub(crate) clock: Arc<VirtualClock>,
}

guard_finalizer!(NativeClock);

#[napi]
impl NativeClock {
    /// A clock that stands at a time, in milliseconds since 1970.
    #[napi(catch_unwind, constructor)]
    pub fn new(start_ms: i64) -> Self {
        Self { clock: Arc::new(VirtualClock::new(start_ms)) }
    }

    /// Its time, in milliseconds since 1970.
    #[napi(catch_unwind, getter)]
    pub fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    /// Moves it forward; whatever falls due until then is woken.
    #[napi(catch_unwind)]
    pub fn advance(&self, by_ms: i64) {
        self.clock.advance(Duration::from_millis(by_ms.unsigned_abs()));
    }
}
