//! Why a connection ended.

/// The class of a reason, for statistics and decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseKind {
    /// Either end closed it.
    Normal,
    /// Nothing was read or written for too long.
    Idle,
    /// The socket failed.
    IoError,
    /// The peer sent something that is not a frame.
    MalformedFrame,
    /// TLS failed or did not match the server's mode, a limit before authentication was exceeded, a full pool needed
    /// what it held, or serving it panicked.
    Refused,
}

impl CloseKind {
    pub(crate) fn because(self, text: impl Into<String>) -> CloseReason {
        CloseReason { kind: self, text: text.into() }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct CloseReason {
    pub(crate) kind: CloseKind,
    pub(crate) text: String,
}
