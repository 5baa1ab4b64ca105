//! How full the store's disks are, and whether that is too full for writes.
//! (`DefaultMessageStore.CleanCommitLogService#isSpaceToDelete`, `RunningFlags`)

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::{DiskSpace, Fs};

use crate::config_check::nearest_percent;
use crate::directory::io_at;
use crate::health::{Health, TooFull};
use crate::{RetentionConfig, StoreConfig, StoreError};

/// How full the disks are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUsage {
    /// Used part of the commit log's disk in percent, rounded up.
    pub commit_log_percent: u32,
    /// Used part of the consume queues' disk in percent, rounded up.
    pub consume_queue_percent: u32,
    /// Bytes available to the store on the commit log's disk.
    pub available_bytes: u64,
    /// Size of the commit log's disk in bytes.
    pub total_bytes: u64,
    /// Unused bytes on the commit log's disk, including those reserved for the superuser.
    pub free_bytes: u64,
    /// Above this use in percent, files are deleted whatever their age.
    pub limit_percent: u32,
}

impl DiskUsage {
    /// The fuller of both, in percent.
    pub fn percent(&self) -> u32 {
        self.commit_log_percent.max(self.consume_queue_percent)
    }
}

/// Measures disk usage and blocks puts while the disk is full.
#[derive(Debug)]
pub(crate) struct Disk {
    fs: Arc<dyn Fs>,
    commit_log_dir: PathBuf,
    root: PathBuf,
    thresholds: Mutex<Thresholds>,
    health: Arc<Health>,
}

#[derive(Debug, Clone, Copy)]
struct Thresholds {
    /// Above this use files are deleted whatever their age.
    clean_forcibly_percent: u32,
    /// Above this use writes are refused, until it is at most `writable_percent`.
    full_percent: u32,
    writable_percent: u32,
}

impl Thresholds {
    /// (`CleanCommitLogService#getDiskSpaceCleanForciblyRatio`, `#getDiskSpaceWarningLevelRatio`)
    fn of(retention: &RetentionConfig) -> Self {
        let clean_forcibly_percent =
            nearest_percent(retention.disk_space_clean_forcibly_ratio, StoreConfig::CLEAN_FORCIBLY_PERCENT);
        let warning_level_percent =
            nearest_percent(retention.disk_space_warning_level_ratio, StoreConfig::WARNING_LEVEL_PERCENT);
        let own_limit = retention.disk_full_ratio.map(u32::from);
        Self {
            clean_forcibly_percent: clean_forcibly_percent.min(warning_level_percent),
            full_percent: own_limit.unwrap_or(warning_level_percent),
            writable_percent: own_limit.unwrap_or(clean_forcibly_percent),
        }
    }
}

impl Disk {
    pub(crate) fn new(fs: Arc<dyn Fs>, config: &StoreConfig, health: Arc<Health>) -> Self {
        let thresholds = Mutex::new(Thresholds::of(&config.retention));
        Self { fs, commit_log_dir: config.commit_log_dir.clone(), root: config.root.clone(), thresholds, health }
    }

    pub(crate) fn set_thresholds(&self, retention: &RetentionConfig) {
        *self.thresholds.lock() = Thresholds::of(retention);
    }

    /// How full the disks are now.
    pub(crate) fn usage(&self) -> Result<DiskUsage, StoreError> {
        let commit_log = self.space_of(&self.commit_log_dir)?;
        let consume_queue = self.space_of(&self.root)?;
        Ok(DiskUsage {
            commit_log_percent: used_percent(commit_log),
            consume_queue_percent: used_percent(consume_queue),
            available_bytes: commit_log.available_bytes,
            total_bytes: commit_log.total_bytes,
            free_bytes: commit_log.free_bytes,
            limit_percent: self.thresholds.lock().clean_forcibly_percent,
        })
    }

    /// Measures usage, and allows or blocks writes. Between the two limits the state is unchanged, as in Apache.
    pub(crate) fn check(&self) -> Result<DiskUsage, StoreError> {
        let usage = self.usage()?;
        let Thresholds { full_percent: limit_percent, writable_percent, .. } = *self.thresholds.lock();
        let used_percent = usage.percent();
        self.health.change(|reasons| {
            let stays = reasons.too_full.is_some() && used_percent > writable_percent;
            let is_too_full = stays || used_percent > limit_percent;
            reasons.too_full = is_too_full.then_some(TooFull { used_percent, limit_percent });
        });
        Ok(usage)
    }

    /// Whether files are to be deleted whatever their age.
    pub(crate) fn is_to_clean_forcibly(&self, usage: &DiskUsage) -> bool {
        usage.percent() > self.thresholds.lock().clean_forcibly_percent
    }

    /// Whether the use is at most halfway from where files are deleted whatever their age to where writes are refused.
    pub(crate) fn has_half_reserve(&self, usage: &DiskUsage) -> bool {
        let Thresholds { clean_forcibly_percent, full_percent, .. } = *self.thresholds.lock();
        usage.percent() <= clean_forcibly_percent.midpoint(full_percent).min(full_percent)
    }

    /// How much has to be freed before writes are accepted again; 0 while they are.
    pub(crate) fn bytes_until_writable(&self) -> Result<u64, StoreError> {
        if self.health.with(|reasons| reasons.too_full.is_none()) {
            return Ok(0);
        }
        let percent = self.thresholds.lock().writable_percent;
        let excess = |space: DiskSpace| {
            let (used, entire) = used_and_entire(space);
            used.saturating_sub((u128::from(entire) * u128::from(percent) / 100) as u64)
        };
        Ok(excess(self.space_of(&self.commit_log_dir)?).max(excess(self.space_of(&self.root)?)))
    }

    /// When a file was written to last, milliseconds since the epoch.
    pub(crate) fn modified_ms(&self, path: &Path) -> Result<i64, StoreError> {
        Ok(self.fs.metadata(path).map_err(io_at("stat", path))?.modified_ms)
    }

    /// Space of the file system that holds, or will hold, `path`.
    fn space_of(&self, path: &Path) -> Result<DiskSpace, StoreError> {
        let mut existing = path;
        loop {
            match (self.fs.disk_space(existing), existing.parent()) {
                (Ok(space), _) => return Ok(space),
                (Err(error), Some(parent)) if error.kind() == io::ErrorKind::NotFound => {
                    existing = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
                }
                (Err(error), _) => return Err(io_at("measure the disk of", path)(error)),
            }
        }
    }
}

/// The used bytes, and those with what is still available to this user.
fn used_and_entire(space: DiskSpace) -> (u64, u64) {
    let used = space.total_bytes.saturating_sub(space.free_bytes);
    (used, used.saturating_add(space.available_bytes))
}

/// Used percentage of the space available to this user. (`UtilAll#getDiskPartitionSpaceUsedPercent`)
fn used_percent(space: DiskSpace) -> u32 {
    let (used, entire) = used_and_entire(space);
    if entire == 0 {
        return 0;
    }
    u32::try_from((u128::from(used) * 100).div_ceil(u128::from(entire))).unwrap_or(100)
}

#[cfg(test)]
mod tests {
    use rocketmq_env::FaultFs;

    use super::*;

    fn disk() -> (FaultFs, Disk) {
        let fs = FaultFs::new();
        let disk = Disk::new(fs.process(), &StoreConfig::new("/a/store"), Arc::default());
        (fs, disk)
    }

    fn fill(fs: &FaultFs, used: u64) {
        fs.set_disk_space(Some(DiskSpace {
            total_bytes: 1_000,
            free_bytes: 1_000 - used,
            available_bytes: 1_000 - used,
        }));
    }

    #[test]
    fn the_used_part_is_rounded_up_and_what_the_superuser_keeps_counts_as_not_there() {
        let percent = |total_bytes, free_bytes, available_bytes| {
            used_percent(DiskSpace { total_bytes, free_bytes, available_bytes })
        };
        assert_eq!(percent(1_000, 1_000, 1_000), 0);
        assert_eq!(percent(1_000, 999, 999), 1);
        assert_eq!(percent(1_000, 500, 400), 56);
        assert_eq!(percent(1_000, 0, 0), 100);
        assert_eq!(percent(0, 0, 0), 0);
        assert_eq!(percent(u64::MAX, u64::MAX / 2, u64::MAX / 2), 51);
    }

    #[test]
    fn writes_are_refused_above_the_warning_level_until_the_lower_limit_is_kept_again() {
        let (fs, disk) = disk();
        for (used, is_full) in [(900, false), (901, true), (851, true), (850, false), (890, false)] {
            fill(&fs, used);
            disk.check().unwrap();
            assert_eq!(disk.health.writable().is_err(), is_full, "{used}");
        }
    }

    #[test]
    fn a_limit_of_our_own_has_no_second_one_and_100_refuses_nothing() {
        for (limit, used, is_full) in [(95, 950, false), (95, 951, true), (95, 949, false), (100, 1_000, false)] {
            let fs = FaultFs::new();
            let mut config = StoreConfig::new("/a/store");
            config.retention.disk_full_ratio = Some(limit);
            let disk = Disk::new(fs.process(), &config, Arc::default());
            fill(&fs, 1_000);
            disk.check().unwrap();
            fill(&fs, used);
            disk.check().unwrap();
            assert_eq!(disk.health.writable().is_err(), is_full, "{limit} {used}");
        }
    }

    #[test]
    fn limits_beyond_those_of_apache_are_brought_within() {
        let (fs, _) = disk();
        let mut config = StoreConfig::new("/store");
        config.retention.disk_space_warning_level_ratio = 100;
        config.retention.disk_space_clean_forcibly_ratio = 5;
        let disk = Disk::new(fs.process(), &config, Arc::default());
        let Thresholds { clean_forcibly_percent, full_percent, .. } = *disk.thresholds.lock();
        assert_eq!((clean_forcibly_percent, full_percent), (30, 90));
    }
}
