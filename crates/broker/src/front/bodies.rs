//! The JSON bodies that this crate defines. `examples/typescript.rs` lists all that TypeScript reads or writes.

pub use super::admin_quotas::Quotas;
pub use super::admin_schedules::Schedules;
pub use super::admin_stats::NodeFacts;
pub use super::admin_users::PasswordCheck;
pub use crate::cluster::state::{Members, Report};
