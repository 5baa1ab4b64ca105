//! Commands that work on the directory of a stopped broker.

mod differing_defaults;
pub mod inspect;
pub mod lite_export;
pub mod migration;
