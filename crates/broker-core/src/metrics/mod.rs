//! Read-only views of the broker for monitoring, administrators and the front ends.

mod backup_age;
pub mod clients;
pub mod cluster;
pub mod consume_stats;
pub mod delivery_state;
mod holds;
pub mod in_sync;
mod lag;
pub mod lite;
pub mod lookup;
pub mod own_facts;
pub mod prometheus;
pub mod queue_entries;
pub mod queues;
pub mod quotas;
pub mod replica;
pub mod replication;
pub mod runtime_info;
pub mod schedules;
mod sends;
pub mod tables;
pub mod timers;
