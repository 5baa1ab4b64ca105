//! The rate-limited log of refusals and administrative changes.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::Clock;

use crate::user::Denied;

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

impl AuditKind {
    /// The field `result` of its lines. A change is logged when it is accepted, before it is on disk.
    pub fn result(self) -> &'static str {
        match self {
            Self::Refusal => "refused",
            Self::Change => "accepted",
            Self::Failure => "failed",
        }
    }
}

/// A line of the log, with its parts as fields. A field that does not apply is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuditLine {
    /// All of it as a sentence.
    pub text: String,
    /// Who has asked, as far as that may be logged.
    pub user: String,
    /// The name of the request or method, or of what the server did by itself.
    pub action: String,
    /// What it concerns, such as `Topic:Orders`. Several are separated by commas.
    pub resource: String,
}

impl AuditLine {
    /// A line without a user and a resource.
    pub fn new(action: &str, text: String) -> Self {
        Self { text, action: action.to_owned(), ..Self::default() }
    }

    /// The line for a request that was denied. `denied` must be [redacted](Denied::redacted).
    pub fn denied(action: &str, peer: SocketAddr, denied: &Denied) -> Self {
        let (user, resource) = match denied {
            Denied::Unsigned => ("", ""),
            Denied::BadCredentials(user) | Denied::Disabled(user) => (&**user, ""),
            Denied::Forbidden { user, resource, .. } | Denied::NeedsSuperUser { user, resource, .. } => {
                (&**user, &**resource)
            }
        };
        let text = format!("refused {action} from {peer}: {denied}");
        Self { text, user: user.to_owned(), action: action.to_owned(), resource: resource.to_owned() }
    }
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
    sink: Box<dyn Fn(AuditKind, AuditLine) + Send + Sync>,
    windows: [Mutex<Window>; 3],
}

impl AuditLog {
    /// `sink` is called on event loops and must not block.
    pub fn new(clock: Arc<dyn Clock>, sink: impl Fn(AuditKind, AuditLine) + Send + Sync + 'static) -> Self {
        Self { clock, sink: Box::new(sink), windows: Default::default() }
    }

    /// Logs a line. `line` is not called for one that is suppressed.
    pub fn record(&self, kind: AuditKind, line: impl FnOnce() -> AuditLine) {
        if !self.admits(kind) {
            return;
        }
        let suppressed = std::mem::take(&mut self.windows[kind as usize].lock().suppressed);
        let mut line = line();
        for part in [&mut line.text, &mut line.user, &mut line.action, &mut line.resource] {
            *part = escaped(part);
        }
        if suppressed > 0 {
            line.text.push_str(&format!(" ({suppressed} earlier lines of this kind were suppressed)"));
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

/// Names come from the network: a line break in one would forge a log line.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars().take(MAX_LINE_CHARS) {
        if character.is_control() { escaped.extend(character.escape_default()) } else { escaped.push(character) }
    }
    escaped
}

impl fmt::Debug for AuditLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuditLog")
    }
}
