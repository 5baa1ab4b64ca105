//! What can go wrong.

use std::io;
use std::path::{Path, PathBuf};

use rocketmq_env::is_out_of_space;
use rocketmq_log::LogError;

/// An error of a store operation.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Another process, or another store of this one, has the directory open.
    #[error("{} is in use: another broker holds the lock on {}", root.display(), root.join("lock").display())]
    Locked {
        /// The store's directory.
        root: PathBuf,
    },
    /// A [`StoreReader`](crate::StoreReader) cannot know which messages of the running writer will stay.
    #[error("{} cannot be read while {writer}; try again later, or read from that broker with a consumer", root.display())]
    UnsafeWriter {
        /// The store's directory.
        root: PathBuf,
        /// Who writes, and why that is unsafe.
        writer: &'static str,
    },
    /// A batch [expects](crate::PutBatch::expect_offset) its queue to end at another offset.
    #[error("the queue ends at offset {actual}, not at {expected}")]
    UnexpectedOffset {
        /// What the batch expects.
        expected: i64,
        /// The offset that the queue's next message gets.
        actual: i64,
    },
    /// A truncation names an offset that its queue has not reached.
    #[error("queue {queue_id} of topic {topic} ends at offset {end}, so it cannot be truncated before offset {offset}")]
    BeyondQueue {
        /// The topic.
        topic: String,
        /// The queue.
        queue_id: i32,
        /// The offset that was named.
        offset: i64,
        /// The offset that the queue's next message gets.
        end: i64,
    },
    /// A file of the commit log or a consume queue could not be opened, written, read or synced.
    #[error(transparent)]
    Log(#[from] LogError),
    /// See [`get_quickly`](crate::MessageStore::get_quickly).
    #[error("the read is large, or may have to wait for the disk")]
    NotQuick,
    /// An I/O operation on another file of the store failed.
    #[error("cannot {op} {}", path.display())]
    Io {
        /// What was tried.
        op: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// The topic's consume queues are those of inner batches (`queue.type=BatchCQ`), which are kept but neither read nor written.
    #[error("{} holds consume queues of inner batches (queue.type=BatchCQ): this store cannot read or write them", directory.display())]
    BatchConsumeQueue {
        /// Where they are.
        directory: PathBuf,
    },
    /// A manifest of the archive fails its checksum.
    #[error("{} is damaged: run `store rebuild`, which restores it from the archive's other files", file.display())]
    DamagedManifest {
        /// The manifest.
        file: PathBuf,
    },
    /// Messages that outlive a commit log file could not be copied from it.
    #[error(
        "the commit log file at {log_file} is kept, because messages with a longer retention cannot be copied from it"
    )]
    NotArchived {
        /// Where the file starts.
        log_file: i64,
        /// Why not.
        #[source]
        source: Box<StoreError>,
    },
    /// An invalid setting.
    #[error("{name} = {value}: {why}")]
    Config {
        /// Apache's name of the setting.
        name: &'static str,
        /// Its value.
        value: u64,
        /// The valid values.
        why: String,
    },
    /// Bytes copied from another log cannot continue this one.
    #[error("the copied commit log cannot be used at position {position}: {why}")]
    BadCopy {
        /// The position in the commit log.
        position: i64,
        /// What is wrong there.
        why: &'static str,
    },
    /// Another log has a different record than this one.
    #[error("the commit logs differ at position {position}")]
    Diverged {
        /// Where the first different record starts.
        position: i64,
    },
    /// The store was closed.
    #[error("the message store is closed")]
    Closed,
    /// The store was opened to be read ([`MessageStore::open_read_only`](crate::MessageStore::open_read_only)).
    #[error("the message store was opened read-only")]
    ReadOnly,
    /// An earlier flush failed, so the disk's contents are unknown. Reads continue; writes fail until restart.
    #[error("an earlier flush failed, writes are refused until restart: {reason}")]
    Poisoned {
        /// The failure.
        reason: String,
    },
    /// A thread of the store or of its server panicked. Writes fail, and the next start recovers from the log.
    #[error("writes are refused until restart: {reason}")]
    Panicked {
        /// The panic.
        reason: String,
    },
    /// Consume queues cannot be written at the moment (disk full, say); retried every second, after which writes
    /// resume.
    #[error("consume queues cannot be written: {reason}")]
    ConsumeQueuesBehind {
        /// The failure.
        reason: String,
    },
    /// No record begins at a place of the commit log, or it is damaged.
    #[error("no record begins at {physical_offset} of the commit log ({}, byte {file_offset})", file.display())]
    NoRecord {
        /// The place.
        physical_offset: i64,
        /// File with the place.
        file: PathBuf,
        /// The place in that file.
        file_offset: u64,
    },
    /// A message is damaged on disk, and may come back.
    #[error("{place} is damaged on this broker's disk and is being repaired; try again")]
    Repairing {
        /// Which.
        place: String,
    },
    /// The key index is too far behind the log for a lookup to wait for it.
    #[error(
        "the key index has {} MiB of the commit log left to read, and a lookup could miss messages until then; try again",
        bytes >> 20
    )]
    IndexBehind {
        /// How far.
        bytes: u64,
    },
    /// A page of the key index does not match its checksum. Its file and the later ones are rebuilt from the log.
    #[error("the key index {} is damaged in the page at byte {offset}, and is rebuilt from the commit log", path.display())]
    IndexDamaged {
        /// The file.
        path: PathBuf,
        /// Where the page begins.
        offset: u64,
    },
    /// The key index cannot take the newest messages, so a lookup could miss them. The indexer keeps trying.
    #[error("the key index lacks the newest messages, and a lookup could miss them; check the disk, and try again")]
    IndexStalled {
        /// Why it cannot.
        #[source]
        source: Box<StoreError>,
    },
    /// The disk is too full for the startup writes that precede the first put; retried every second, after which writes
    /// resume.
    #[error("the disk is full, writes are refused until there is room for what the start has to write: {reason}")]
    NoRoomToStart {
        /// What could not be written.
        reason: String,
    },
    /// The disk is too full for more messages. Reads continue, and writes resume once space is freed.
    #[error(
        "the disk is {used_percent} % full, writes are refused above {limit_percent} % (diskSpaceWarningLevelRatio) until \
         there is room again: free space, purge a topic, or set diskFullRatio{}", cleaning.as_deref().unwrap_or_default()
    )]
    DiskFull {
        /// Use of the fuller of the commit log's disk and the consume queues'.
        used_percent: u32,
        /// The limit.
        limit_percent: u32,
        /// The error that keeps retention from freeing space, if there is one.
        cleaning: Option<String>,
    },
    /// The topic was deleted after the handle of its queue was taken; a new handle is one of a new, empty queue.
    #[error("topic {topic:?} was deleted")]
    TopicDeleted {
        /// The topic.
        topic: String,
    },
    /// The commit log has faults that a start would not get past without a loss, so nothing is rebuilt from it.
    #[error("the commit log has {count} faults, the first in {} at byte {offset}: {what}", file.display())]
    LogFaults {
        /// How many.
        count: u64,
        /// File of the first.
        file: PathBuf,
        /// Byte of that file.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// A topic that cannot be the name of a directory.
    #[error("illegal topic {topic:?}: no name of a directory")]
    IllegalTopic {
        /// The topic.
        topic: String,
    },
    /// A batch whose messages must lie in one file does not fit into one.
    #[error("a batch of {need} bytes does not fit into a commit log file of {have} bytes")]
    BatchTooLarge {
        /// Its length.
        need: u64,
        /// Room in an empty file.
        have: u64,
    },
}

impl StoreError {
    /// Whether the disk was full, so the data is intact and the write can be retried. This does not hold after a failed
    /// sync.
    pub fn is_storage_full(&self) -> bool {
        match self {
            Self::Log(error) => error.is_storage_full(),
            Self::Io { source, .. } => is_out_of_space(source),
            Self::DiskFull { .. } | Self::NoRoomToStart { .. } => true,
            _ => false,
        }
    }

    /// Whether a lookup was refused because the key index does not cover the log yet.
    pub fn is_index_incomplete(&self) -> bool {
        matches!(self, Self::IndexBehind { .. } | Self::IndexDamaged { .. } | Self::IndexStalled { .. })
    }

    /// The affected file or directory and byte offset; `root` if the error concerns the whole store.
    pub fn place<'a>(&'a self, root: &'a Path) -> (&'a Path, u64) {
        match self {
            Self::Log(error) => error.place(),
            Self::Io { path, .. } => (path, 0),
            Self::IndexDamaged { path, offset } => (path, *offset),
            _ => (root, 0),
        }
    }
}

/// Why one message cannot be stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PutError {
    /// Body above `maxMessageSize`, or record above that plus 64 KiB (Apache: MESSAGE_SIZE_EXCEEDED).
    #[error("message of {need} bytes is above the limit of {have}")]
    MessageSizeExceeded {
        /// Bytes of the body or record.
        need: usize,
        /// The limit.
        have: usize,
    },
    /// Properties above 32,767 bytes (Apache: PROPERTIES_SIZE_EXCEEDED).
    #[error("properties of {need} bytes are above the limit of {have}")]
    PropertiesSizeExceeded {
        /// Bytes of the properties.
        need: usize,
        /// The limit.
        have: usize,
    },
    /// Properties with a zero byte. No checksum covers the end of a record, and a lost write leaves zeros there, so
    /// recovery could not distinguish the two. (Apache stores them.)
    #[error("properties have a zero byte at {at}")]
    ZeroInProperties {
        /// Offset of the first.
        at: usize,
    },
    /// An inner batch, or a message marked as one (property INNER_NUM, sysFlag 0x80 or 0x40): this store does not write
    /// batch queues. (Apache: MESSAGE_ILLEGAL, unless the topic has such queues; `DefaultMessageStore#asyncPutMessage`)
    #[error(
        "topic {topic}: inner batches (property INNER_NUM, sysFlag 0x80 or 0x40) cannot be stored, put their messages one by one"
    )]
    InnerBatch {
        /// Topic of the message.
        topic: String,
    },
    /// The property INNER_MULTI_DISPATCH names light queues (LMQ), which this store does not write to.
    #[error("topic {topic}: light queues cannot be put into, leave out the property INNER_MULTI_DISPATCH={names}")]
    LightQueues {
        /// Topic of the message.
        topic: String,
        /// The names, joined by commas.
        names: String,
    },
    /// Topic longer than a record can carry.
    #[error("topic of {need} bytes is above the limit of {have}")]
    TopicTooLong {
        /// Bytes of the topic.
        need: usize,
        /// The limit.
        have: usize,
    },
}

/// Ignores a disk-full error, for operations that are retried.
pub(crate) fn ignore_disk_full(outcome: Result<(), StoreError>) -> Result<(), StoreError> {
    outcome.or_else(|error| if error.is_storage_full() { Ok(()) } else { Err(error) })
}
