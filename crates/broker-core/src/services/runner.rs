//! Runs a service, and reports its failures and panics.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::panics::contain;
use rocketmq_env::{Parker, Worker};
use rocketmq_log::with_causes;

pub(crate) use crate::error::Attempt;
use crate::error::BrokerError;
use crate::stats::BrokerStats;

/// A failed round is retried after this.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Starts a thread that calls `round` again after the pause it returns, or when `parker` is woken. The last call, at the stop, gets true.
pub(crate) fn start_service(
    name: &'static str,
    parker: Parker,
    stats: &Arc<BrokerStats>,
    mut round: impl FnMut(bool) -> Attempt<Duration> + Send + 'static,
) -> Result<Worker, BrokerError> {
    let stats = Arc::clone(stats);
    let work = move |is_last| {
        stats.health.round_started(name);
        let outcome = contain(|| round(is_last)).unwrap_or_else(|panic| Err(panic.into()));
        stats.health.round_ended(name, outcome.as_ref().err().map(|error| with_causes(&**error)));
        outcome.unwrap_or(RETRY_AFTER)
    };
    tracing::debug!(service = name, "starting a background service");
    Worker::start(&format!("rocketmq-{name}"), parker, Duration::ZERO, work)
        .map_err(|source| BrokerError::Thread { name, source })
}

#[cfg(test)]
mod tests {
    use rocketmq_env::{Clock, FaultFs, SystemClock};

    use super::*;
    use crate::config::BrokerConfig;
    use crate::event::EventSink;
    use crate::persist::config_file::ConfigFile;

    #[test]
    fn a_service_that_panics_is_reported_and_runs_again() {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let (sender, events) = std::sync::mpsc::channel();
        let mut config = BrokerConfig::new("/store");
        config.events = EventSink::new(move |event| sender.send(event.to_string()).unwrap());
        let file = |name| ConfigFile::new(&FaultFs::new().process(), &clock, &config.events, &config.store.root, name);
        let stats = Arc::new(BrokerStats::load(&config, &clock, file));
        let mut is_first = true;
        let round = move |_| {
            assert!(!std::mem::take(&mut is_first), "as planned");
            Ok(Duration::MAX)
        };
        let worker = start_service("test", Parker::new(&clock), &stats, round).unwrap();
        assert!(events.recv().unwrap().ends_with("panicked, please report this bug: as planned"));
        worker.unparker().unpark();
        assert_eq!(events.recv().unwrap(), "the test service works again");
    }
}
