//! The broker among other servers.

pub(crate) mod registration;
