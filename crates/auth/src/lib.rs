//! Apache's ACL 2.0, independent of the wire protocol: users, policies, decisions, and the security settings of a server.
//! [`Shares`] divides what all users have in common.
//!
//! A front end authenticates a request against a snapshot of the [`Users`], then calls [`User::authorize`] for each
//! [`Resource`] that the request touches. Neither takes a lock. A [`Change`] is written to disk, then published as a new snapshot.

#![forbid(unsafe_code)]

mod access_control;
mod audit;
mod change;
mod checks;
mod config;
mod differences;
mod error;
mod node_proofs;
mod node_users;
mod plain_acl;
mod policy;
mod resource;
mod sealed;
mod selection;
mod shares;
mod text_file;
mod user;
mod user_file;

pub use access_control::{AccessControl, digest_of};
pub use audit::{AuditKind, AuditLine, AuditLog};
pub use change::{Change, ChangeError};
pub use checks::Checks;
pub use config::{AclConfig, ClientAuth, Credentials, PreAuthLimits, SecurityConfig, TlsConfig, TlsFiles, TlsMode};
pub use error::SecurityError;
pub use node_proofs::NodeProofs;
pub use resource::{Actions, Resource};
pub use sealed::{seal_for, unseal};
pub use selection::{ExportedUsers, Selection};
pub use shares::{Holder, Party, Share, Shares};
pub use text_file::read_text;
pub use user::{Denied, User, Users};
