//! What a quota is, and how its use is measured. `meta/quotas.rs` stores quotas, and `ops/quotas` enforces them.

mod account;
mod debts;
mod definition;
mod meter;
mod places;

pub use account::Account;
pub(crate) use debts::Debtor;
pub use definition::{Limit, Quota, QuotaChange, Subject, WhenFull};
pub(crate) use meter::{Effect, Meter, Payer, Purpose, Reading};
