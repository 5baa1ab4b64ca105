//! The attributes of a topic that configure deduplication.

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) const WINDOW: &str = "deduplication.window.ms";
pub(crate) const RETRIES: &str = "deduplication.retries";
use rocketmq_codec::excerpt;

/// It outlasts a failover and the route refresh of Apache's clients.
pub(crate) const DEFAULT_WINDOW_MS: i64 = 120_000;

/// How a topic deduplicates.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    pub(crate) window_ms: i64,
    /// Whether messages without an id are compared too, for clients that do not mark their retries.
    pub(crate) covers_retries: bool,
}

impl Policy {
    pub(crate) fn of(attributes: &BTreeMap<String, String>) -> Self {
        Self {
            window_ms: attributes.get(WINDOW).and_then(|value| window_ms(value).ok()).unwrap_or(DEFAULT_WINDOW_MS),
            covers_retries: attributes.get(RETRIES).is_some_and(|value| value == "true"),
        }
    }
}

pub(crate) fn window_ms(value: &str) -> Result<i64, String> {
    let window_ms = value.parse().ok().filter(|window_ms| *window_ms > 0);
    window_ms.ok_or_else(|| {
        format!("{WINDOW} must be a whole number of milliseconds above 0, not {value:?}", value = excerpt(value))
    })
}

/// Refuses a change to a window that outlasts the commit log, in which the first copies are looked up.
pub(crate) fn check_window(changes: &BTreeMap<String, String>, log_retention: Duration) -> Result<(), String> {
    let requested = changes.get(&format!("+{WINDOW}")).and_then(|value| window_ms(value).ok());
    match requested.filter(|requested| u128::from(requested.unsigned_abs()) > log_retention.as_millis()) {
        Some(requested) => Err(format!(
            "{WINDOW}={requested} is longer than the {} hours for which the commit log is kept; raise fileReservedTime first",
            log_retention.as_secs() / 3_600
        )),
        None => Ok(()),
    }
}
