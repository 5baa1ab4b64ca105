//! Reports the progress of a store's recovery to JavaScript.

use std::sync::Arc;

use napi::bindgen_prelude::Function;
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Result, Status};
use napi_derive::napi;
use rocketmq_store::{RecoveryListener, RecoveryPhase, RecoveryProgress};

type Recoveries = ThreadsafeFunction<NativeRecoveryProgress, (), NativeRecoveryProgress, Status, false, true>;

/// How far the start of a store is.
#[napi(object)]
pub struct NativeRecoveryProgress {
    #[napi(ts_type = "'consumeQueues' | 'commitLog'")]
    pub phase: String,
    pub done: f64,
    pub total: f64,
    pub eta_ms: Option<f64>,
}

#[expect(clippy::cast_precision_loss, reason = "counts and positions are exact in a double up to 2^53")]
impl From<&RecoveryProgress> for NativeRecoveryProgress {
    fn from(progress: &RecoveryProgress) -> Self {
        let phase = match progress.phase {
            RecoveryPhase::ConsumeQueues => "consumeQueues",
            RecoveryPhase::CommitLog => "commitLog",
        };
        Self {
            phase: phase.to_owned(),
            done: progress.done as f64,
            total: progress.total as f64,
            eta_ms: progress.eta_ms.map(|ms| ms as f64),
        }
    }
}

/// Holds the progress callback only while the store starts. If the store owned it, the callback and all that it
/// captures would stay in memory as long as the store.
pub struct OnRecovery(Arc<Recoveries>);

impl OnRecovery {
    pub fn new(function: &Function<'_, NativeRecoveryProgress, ()>) -> Result<Self> {
        let recoveries = function.build_threadsafe_function::<NativeRecoveryProgress>().weak::<true>().build()?;
        Ok(Self(Arc::new(recoveries)))
    }

    /// A listener that forwards the progress until this is dropped.
    pub fn listener(&self) -> RecoveryListener {
        let recoveries = Arc::downgrade(&self.0);
        RecoveryListener::new(move |progress| {
            if let Some(recoveries) = recoveries.upgrade() {
                recoveries.call(progress.into(), ThreadsafeFunctionCallMode::NonBlocking);
            }
        })
    }
}
