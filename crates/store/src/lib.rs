//! The message store: commit log, consume queues, index, archive, offsets by time, configuration files.
//!
//! Files, names and bytes are those of Apache RocketMQ 5.5.0; a directory written by either opens in the other.
//!
//! A put encodes its records and their CRCs outside of all locks ([`PutBatch`]); under one lock they get their offsets
//! and are written at once; then their consume queue units are appended in memory, and the arrival listener is
//! notified. A flush thread makes the log durable, a housekeeping thread the consume queues, which can be rebuilt from
//! the log, and an index thread follows the log to index its keys.
//!
//! Imports point down only:
//!
//! 1. `reader`, which follows a writer, and `inspect`, the tools for a stopped store.
//! 2. `store`, with every method of [`MessageStore`]. Nothing below it knows that type.
//! 3. `housekeeping`, `retention`, `background` and `config_check`.
//! 4. `index` and `pending_writes`, `history`, `archive`: what is derived from the log, or outlives it.
//! 5. `recover`, `read`, `log_read`, `commit_log` and `queue_syncer`.
//! 6. `integrity`, `dispatch` and `deletion`, then `queues`.
//! 7. The single parts and their files, such as `checkpoint`, `cutoffs`, `disk`, `batch` and `queue`, and `config`.
//! 8. `record`, `unit`, `slot`, `keys`, `tags` and `error`, which import nothing of this crate.

#![forbid(unsafe_code)]

mod append_cache;
mod archive;
mod background;
mod batch;
mod checkpoint;
mod checksum;
mod cold;
mod commit_log;
mod config;
mod config_check;
pub mod config_file;
mod cutoffs;
mod deletion;
mod directory;
mod disk;
mod dispatch;
mod doubts;
mod epochs;
mod error;
mod get;
mod health;
mod history;
mod housekeeping;
mod index;
mod inspect;
mod integrity;
mod keys;
mod light;
mod log_read;
mod message;
mod old_files;
mod pending_writes;
mod preallocator;
mod properties;
mod queue;
mod queue_syncer;
mod queues;
mod read;
mod reader;
mod record;
mod recover;
mod recovery_progress;
mod retention;
mod runs;
mod size_limits;
mod slot;
mod slot_tables;
mod store;
mod tags;
mod topic_directories;
mod unit;
mod walk;

pub use archive::{Description as ObjectDescription, ListedRecord, RunLayout, listed_records};
pub use batch::PutBatch;
pub use checksum::record_hash;
pub use config::{FlushDiskType, RetentionConfig, StoreConfig};
pub use cutoffs::copies_of;
pub use directory::{io_at, lock};
pub use disk::DiskUsage;
pub use dispatch::ArrivalListener;
pub use doubts::{Doubt, DoubtEnd};
pub use epochs::{Epoch, EpochFile, begin_epoch, common_end};
pub use error::{PutError, StoreError};
pub use get::{Boundary, GetResult, GetStatus, MessageFilter, TagFilter};
pub use history::{
    Expiry, ExpiryLimits, Holds, Keep, ReadOffsets, RemovalCause, RetentionRules, TopicSize, TopicUsage,
};
pub use index::QueryResult;
pub use inspect::{Fault, FileSizes, VerifyReport, rebuild, verify};
pub use integrity::{Damage, DamageCounts};
pub use keys::IndexKey;
pub use light::LitePlace;
pub use log_read::LogRead;
pub use message::{Arrival, PutMessage, PutOutcome, PutTicket};
pub use properties::StoreProperties;
pub use queue::{Queue, QueueHandle};
pub use reader::{Advance, ReadSource, StoreReader};
pub use recovery_progress::{RecoveryListener, RecoveryPhase, RecoveryProgress};
pub use rocketmq_codec::message::HostAddr;
pub use rocketmq_log::{FlushDone, FlushError};
pub use runs::{RunFile, Runs};
pub use size_limits::SizeLimits;
pub use store::{
    CheckedCopy, Dropped, FRESH_COPY_FILE, Fingerprint, Followed, IncomingObject, MessageStore, ObjectName, Scrub,
    Tail, check_copy,
};
pub use unit::QueueEntry;
