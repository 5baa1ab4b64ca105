//! Store configuration, with Apache's defaults.

use std::path::PathBuf;
use std::time::Duration;

use crate::recovery_progress::RecoveryListener;

const DELAY_LEVEL_SECONDS: [u64; 18] =
    [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1_200, 1_800, 3_600, 7_200];

/// Settings of a [`MessageStore`](crate::MessageStore). The docs begin with the names in a `broker.conf`, which are Apache's
/// (`MessageStoreConfig`) unless said otherwise; `docs/reference/settings.md` repeats them.
#[derive(Debug, Clone)]
pub struct StoreConfig {
    /// `storePathRootDir`: the directory of the store. Default: `store` in the home directory.
    pub root: PathBuf,
    /// `storePathCommitLog`: the directory of the commit log. Default: `commitlog` in `storePathRootDir`.
    pub commit_log_dir: PathBuf,
    /// `mappedFileSizeCommitLog`: the size of a commit log file, in bytes. Default: `1073741824`.
    pub commit_log_segment_bytes: u64,
    /// `mappedFileSizeConsumeQueue`: the size of a consume queue file, in bytes, rounded up to a multiple of 20.
    /// Default: `6000000`.
    pub consume_queue_segment_bytes: u64,
    /// `enableConsumeQueueExt`: also writes each message's tag hash and store time to ext files. If disabled, the
    /// broker cannot filter existing ext entries by tag, and leaves that to the consumer. Default: `false`.
    pub enable_consume_queue_ext: bool,
    /// `mappedFileSizeConsumeQueueExt`: the size of an ext file, in bytes. Default: `50331648`.
    pub consume_queue_ext_segment_bytes: u64,
    /// Maximum number of open consume queue files; more may exist. Defaults to 512, capped at an eighth of the
    /// process's open file limit. Apache maps them all.
    pub max_open_consume_queue_files: usize,
    /// `flushDiskType`: `ASYNC_FLUSH` acknowledges a send once it is in the page cache, `SYNC_FLUSH` once it is on
    /// disk. Default: `SYNC_FLUSH`, and `ASYNC_FLUSH` where sends wait for a replica or the directory is temporary.
    pub flush_disk_type: FlushDiskType,
    /// `flushIntervalCommitLog`: the interval of background commit log flushes, in milliseconds. Default: `500`.
    pub flush_interval_commit_log: Duration,
    /// `flushIntervalConsumeQueue`: the interval at which consume queues are written, in milliseconds. Default: `1000`.
    pub flush_interval_consume_queue: Duration,
    /// `flushConsumeQueueThoroughInterval`: the interval at which consume queues are fsynced and the checkpoint
    /// advances, in milliseconds. Default: `60000`.
    pub flush_consume_queue_thorough_interval: Duration,
    /// `maxMessageSize`: the maximum body size, in bytes. A whole record may be 64 KiB larger. Default: `4194304`.
    pub max_message_bytes: usize,
    /// `maxTransferBytesOnMessageInMemory`: the maximum bytes per pull. At least one message is returned. Default:
    /// `262144`.
    pub max_transfer_bytes: usize,
    /// `maxTransferCountOnMessageInMemory`: the maximum number of messages per pull. Default: `32`.
    pub max_transfer_count: usize,
    /// `maxFilterMessageSize`: the maximum bytes of consume queue entries that a filtered pull scans. Default: `16000`.
    pub max_filter_message_bytes: usize,
    /// `messageDelayLevel`: the delays of levels 1, 2, ..., separated by single spaces. Default: `1s 5s 10s 30s 1m 2m
    /// 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h`.
    pub message_delay_levels: Vec<Duration>,
    /// `messageIndexEnable`: indexes messages by key. While it is off, queries do not find new messages.
    /// Default: `true`.
    pub message_index_enable: bool,
    /// `maxHashSlotNum`: hash slots per index file. The active file takes 4 bytes of memory per used slot. Changing it
    /// rebuilds the index. Default: `5000000`.
    pub max_hash_slot_num: u32,
    /// `maxIndexNum`: the capacity of an index file in entries, plus one. Default: `20000000`.
    pub max_index_num: u32,
    /// `maxMsgsNumBatch`: the maximum number of messages returned by a key query. Default: `64`.
    pub max_msgs_num_batch: usize,
    /// When files are deleted and writes refused.
    pub retention: RetentionConfig,
    /// Receives recovery progress at the start of each phase and then at most every 200 ms, on the threads that open
    /// the store. Default: none.
    pub on_recovery: Option<RecoveryListener>,
}

/// When commit log files are deleted, oldest first and never the last, and when writes are refused for lack of space.
#[derive(Debug, Clone)]
pub struct RetentionConfig {
    /// `deleteWhen`: the hours, in local time and separated by `;`, during which expired files are deleted. Default:
    /// `04`.
    pub delete_when: Vec<u8>,
    /// `fileReservedTime`: how long messages are kept, in hours. If you set it, even to 72, unfinished messages expire
    /// too. An empty value unsets it. Default: 72, and longer for what a group has not finished.
    pub file_reserved_time: Duration,
    /// Whether [held](crate::Holds) messages outlive `file_reserved_time`. Default: `true`.
    pub keeps_held: bool,
    /// `diskMaxUsedSpaceRatio`: the disk usage in percent above which expired files are deleted at any hour, from 10 to
    /// 95. Default: `75`.
    pub disk_max_used_space_ratio: u8,
    /// `diskSpaceCleanForciblyRatio`: the disk usage in percent above which messages are removed regardless of age,
    /// from 30 to 85. Default: `85`.
    pub disk_space_clean_forcibly_ratio: u8,
    /// `diskSpaceWarningLevelRatio`: the disk usage in percent above which sends are rejected until usage is back at
    /// `diskSpaceCleanForciblyRatio`, from 35 to 90. Default: `90`.
    pub disk_space_warning_level_ratio: u8,
    /// `diskFullRatio`: the disk usage in percent above which sends are rejected, overriding
    /// `diskSpaceWarningLevelRatio`. With 100 they are accepted until a write fails. Not an Apache setting. Default:
    /// none.
    pub disk_full_ratio: Option<u8>,
    /// `cleanFileForciblyEnable`: which messages `diskSpaceCleanForciblyRatio` removes. With `true` that includes
    /// unread ones, and with `false` it removes none. An empty value unsets it. Default: only those that all their
    /// groups have read.
    pub clean_file_forcibly_enable: Option<bool>,
    /// `diskMinFreeBytes`: files are deleted regardless of age while fewer bytes than this are free. Not an Apache
    /// setting. Default: none.
    pub min_free_bytes: Option<u64>,
    /// `commitLogMaxBytes`: files are deleted regardless of age while the commit log is larger than this. It can exceed
    /// the limit between checks (`cleanResourceInterval`). Not an Apache setting. Default: none.
    pub max_log_bytes: Option<u64>,
    /// `commitLogMinBytes`: no file is deleted because of its age or the disk usage while the commit log is no larger
    /// than this. Not an Apache setting. Default: none.
    pub min_log_bytes: Option<u64>,
    /// `cleanResourceInterval`: the interval of retention checks, in milliseconds. Nothing is deleted in the first
    /// minute after startup. Default: `10000`.
    pub clean_resource_interval: Duration,
    /// `deleteCommitLogFilesInterval`: the pause between file deletions, in milliseconds. Default: `100`.
    pub delete_commit_log_files_interval: Duration,
    /// `deleteFileBatchMax`: the maximum number of files deleted per check because of age or disk usage. Default: `10`.
    pub delete_file_batch_max: usize,
}

impl Default for RetentionConfig {
    /// Apache's defaults, except that no unfinished message is removed.
    fn default() -> Self {
        Self {
            delete_when: vec![4],
            file_reserved_time: Duration::from_secs(72 * 3600),
            keeps_held: true,
            disk_max_used_space_ratio: 75,
            disk_space_clean_forcibly_ratio: 85,
            disk_space_warning_level_ratio: 90,
            disk_full_ratio: None,
            clean_file_forcibly_enable: None,
            min_free_bytes: None,
            max_log_bytes: None,
            min_log_bytes: None,
            clean_resource_interval: Duration::from_secs(10),
            delete_commit_log_files_interval: Duration::from_millis(100),
            delete_file_batch_max: 10,
        }
    }
}

impl RetentionConfig {
    /// Whether a full disk removes messages before they have expired.
    pub(crate) fn cleans_forcibly(&self) -> bool {
        self.clean_file_forcibly_enable != Some(false)
    }
}

/// When a message counts as stored \[`flushDiskType`\].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FlushDiskType {
    /// Once it is in the page cache; the disk follows every `flush_interval_commit_log`.
    #[default]
    AsyncFlush,
    /// Once an fdatasync covers it.
    SyncFlush,
}

impl StoreConfig {
    /// Apache's defaults under `root`.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        let root = root.into();
        Self {
            commit_log_dir: root.join("commitlog"),
            root,
            commit_log_segment_bytes: 1 << 30,
            consume_queue_segment_bytes: 6_000_000,
            enable_consume_queue_ext: false,
            consume_queue_ext_segment_bytes: 48 << 20,
            max_open_consume_queue_files: 512,
            flush_disk_type: FlushDiskType::AsyncFlush,
            flush_interval_commit_log: Duration::from_millis(500),
            flush_interval_consume_queue: Duration::from_secs(1),
            flush_consume_queue_thorough_interval: Duration::from_secs(60),
            max_message_bytes: 4 << 20,
            max_transfer_bytes: 262_144,
            max_transfer_count: 32,
            max_filter_message_bytes: 16_000,
            message_delay_levels: DELAY_LEVEL_SECONDS.map(Duration::from_secs).to_vec(),
            message_index_enable: true,
            max_hash_slot_num: 5_000_000,
            max_index_num: 20_000_000,
            max_msgs_num_batch: 64,
            retention: RetentionConfig::default(),
            on_recovery: None,
        }
    }
}
