//! The write path: every record enters the store through the [`writer`], which also decides when it may be
//! acknowledged.

pub(crate) mod change_log;
pub(crate) mod confirm;
mod deleted;
pub(crate) mod delivery;
mod inherited_ends;
pub(crate) mod latest_ends;
mod lite_log;
pub(crate) mod pending_checks;
pub(crate) mod routing;
pub(crate) mod sequences;
pub mod writer;
