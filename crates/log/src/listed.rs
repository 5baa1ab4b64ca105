//! Lists the segment files of a directory.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use rocketmq_env::Fs;

use crate::{LogError, io_failed};

/// The files of a log directory.
#[derive(Debug, Default)]
pub struct ListedFiles {
    /// Those with the name of a segment as (first offset, path, length), in order.
    pub files: Vec<(u64, PathBuf, u64)>,
    /// Errors for files that are named like segments but invalid: [`LogError::SegmentName`], or
    /// [`LogError::SegmentLength`] for one of `files`.
    pub faults: Vec<LogError>,
    /// Foreign entries, which are ignored: files with other names (copies, editor and desktop files), and entries named
    /// like a segment that hold no data (a directory, or an empty file where no segment can be).
    pub strays: Vec<PathBuf>,
}

/// The first offset of a segment of this name; `None` for other names. (`UtilAll#offset2FileName`)
pub fn segment_base(name: &OsStr) -> Option<u64> {
    let is_base = |name: &&str| name.len() == 20 && name.bytes().all(|byte| byte.is_ascii_digit());
    name.to_str().filter(is_base)?.parse().ok()
}

impl ListedFiles {
    /// Lists `directory`; empty if it does not exist; directories of other names are ignored.
    ///
    /// # Errors
    /// [`LogError::Io`] if they cannot be listed.
    pub fn of(fs: &dyn Fs, directory: &Path, segment_bytes: u64) -> Result<Self, LogError> {
        let mut listed = Self::default();
        let entries = match fs.read_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(listed),
            entries => entries.map_err(io_failed("read directory", directory, 0))?,
        };
        for entry in entries {
            let path = directory.join(&entry.name);
            let base = match (segment_base(&entry.name), entry.is_dir) {
                (Some(base), false) => base,
                (None, true) => continue,
                (Some(_), true) | (None, false) => {
                    listed.strays.push(path);
                    continue;
                }
            };
            let len = fs.metadata(&path).map_err(io_failed("stat", &path, 0))?.len;
            match base % segment_bytes {
                0 => listed.files.push((base, path, len)),
                _ if len == 0 => listed.strays.push(path),
                _ => listed.faults.push(LogError::SegmentName { path, segment_bytes }),
            }
        }
        listed.files.sort();
        while let [.., (before, ..), (last, _, 0)] = listed.files.as_slice()
            && last - before != segment_bytes
        {
            listed.strays.extend(listed.files.pop().map(|(_, path, _)| path));
        }
        let last = listed.files.last().map(|(base, ..)| *base);
        for (base, path, len) in &listed.files {
            let is_left_by_crash = *len == 0 && Some(*base) == last;
            if *len != segment_bytes && !is_left_by_crash {
                listed.faults.push(LogError::SegmentLength { path: path.clone(), have: *len, need: segment_bytes });
            }
        }
        Ok(listed)
    }

    /// Fails with the first fault, if there is one.
    pub(crate) fn without_faults(mut self) -> Result<Self, LogError> {
        if self.faults.is_empty() { Ok(self) } else { Err(self.faults.swap_remove(0)) }
    }
}
