//! The broker over its sockets. One binary, because each one takes seconds to link.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on fails")]

mod administration;
mod backlog;
mod client_calls;
mod clients;
mod cold_cache;
mod copied_deletions;
mod counters;
mod delays;
mod deletion;
mod documented_settings;
mod faults;
mod index_files;
mod left_over;
mod limits;
mod long_polling;
mod needed_fields;
mod numbered;
mod old_clients;
mod oneways;
mod pop;
#[path = "../../../testkit/shared/ports.rs"]
mod ports;
mod query;
mod quotas;
mod read_only;
mod registration;
mod replication;
mod replies;
mod restart;
mod schedules;
mod security;
mod send_and_pull;
mod sequences;
mod settings;
mod sql_filters;
mod statistics;
mod support;
mod timers;
mod transactions;
mod waiting;
