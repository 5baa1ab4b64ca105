//! Commands that work on the directory of a stopped broker.

pub mod inspect;
pub mod lite_export;
pub mod migration;
