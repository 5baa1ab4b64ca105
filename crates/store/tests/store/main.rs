//! Integration tests, linked as one binary. `open_files` is separate because it lowers a limit of the whole process.
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

#[path = "../common/mod.rs"]
mod common;

mod archive;
mod call_failures;
#[cfg(target_os = "linux")]
mod cold;
mod copy_on_write;
mod damage;
mod damaged_start;
mod ext;
mod faults;
mod full_disk;
mod index;
mod index_power_cut;
mod inspect;
mod portable;
mod portable_fs;
mod power_cut;
mod put_get;
mod queues;
mod read_only;
mod repair;
mod replica;
mod retention;
mod scan;
mod stray_files;
mod threads;
mod topic_deletion;
