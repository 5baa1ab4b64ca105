//! The rate-limited log of refusals and administrative changes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::Clock;

const WINDOW: Duration = Duration::from_secs(10);
const MAX_LINE_CHARS: usize = 1_000;

/// What a line reports. Each kind has its own rate limit, so that a flood of refusals cannot hide a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditKind {
    /// A request or connection was refused. At most 20 lines in 10 s.
    Refusal,
    /// Users, policies, topics, groups, offsets, settings or certificates changed. At most 1,000 lines in 10 s.
    Change,
    /// Renewed certificate files cannot be used. At most 20 lines in 10 s.
    Failure,
}

#[derive(Default)]
struct Window {
    start: Duration,
    lines: u32,
    suppressed: u64,
}

/// Passes lines to a sink, escaped and rate-limited. The number of suppressed lines is added to the next line of their kind.
pub struct AuditLog {
    clock: Arc<dyn Clock>,
    sink: Box<dyn Fn(AuditKind, String) + Send + Sync>,
    windows: [Mutex<Window>; 3],
}

impl AuditLog {
    /// `sink` is called on event loops and must not block.
    pub fn new(clock: Arc<dyn Clock>, sink: impl Fn(AuditKind, String) + Send + Sync + 'static) -> Self {
        Self { clock, sink: Box::new(sink), windows: Default::default() }
    }

    /// Logs a line. `text` is not called for one that is suppressed.
    pub fn record(&self, kind: AuditKind, text: impl FnOnce() -> String) {
        if !self.admits(kind) {
            return;
        }
        let suppressed = std::mem::take(&mut self.windows[kind as usize].lock().suppressed);
        let mut line = String::new();
        // Names come from the network: a line break in one would forge a log line.
        for character in text().chars().take(MAX_LINE_CHARS) {
            if character.is_control() { line.extend(character.escape_default()) } else { line.push(character) }
        }
        if suppressed > 0 {
            line.push_str(&format!(" ({suppressed} earlier lines of this kind were suppressed)"));
        }
        (self.sink)(kind, line);
    }

    /// Counts a line against the rate limit, and returns whether it may be logged.
    pub fn admits(&self, kind: AuditKind) -> bool {
        let now = self.clock.uptime();
        let mut window = self.windows[kind as usize].lock();
        if now >= window.start + WINDOW {
            (window.start, window.lines) = (now, 0);
        }
        if window.lines == if kind == AuditKind::Change { 1_000 } else { 20 } {
            window.suppressed += 1;
            return false;
        }
        window.lines += 1;
        true
    }
}

impl fmt::Debug for AuditLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuditLog")
    }
}
