//! Background services. Each has a thread of its own, gets only what it uses, and can be stopped and started again.

mod copies;
pub(crate) mod delay_levels;
pub(crate) mod firing_log;
pub(crate) mod housekeeping;
pub(crate) mod ledger;
pub(crate) mod pause;
pub(crate) mod retention;
pub(crate) mod runner;
pub(crate) mod scheduler;
pub(crate) mod timer;
pub(crate) mod transaction_age;
pub(crate) mod transaction_check;
