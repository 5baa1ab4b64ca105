//! What the outside world provides: time ([`Clock`]) and files ([`Fs`]), each with a real and a test implementation.
//!
//! Every timer, delay, expiry and retention decision of the workspace reads a [`Clock`], and every file goes through an
//! [`Fs`]. So tests drive hours in milliseconds ([`VirtualClock`]) and pull the plug between any two system calls
//! (`FaultFs`, with the feature `fault-fs`).

mod clock;
mod descriptors;
pub mod event_loop;
#[cfg(any(test, feature = "fault-fs"))]
mod fault_fs;
mod file_pool;
mod fs;
#[cfg(target_os = "linux")]
mod guarded_map;
mod host;
#[cfg(debug_assertions)]
mod lateness;
mod map_pages;
mod open_files;
mod os_fs;
#[cfg(target_os = "linux")]
mod os_linux;
mod os_lock;
#[cfg(target_os = "macos")]
mod os_macos;
#[cfg(windows)]
mod os_windows;
mod overlay_fs;
pub mod panics;
mod parker;
mod pauses;
mod prefetch;
mod priority;
mod random_reads;
mod sharing_violation;
mod syncs;
mod system_clock;
mod timers;
mod virtual_clock;
mod worker;

pub use clock::{Clock, Clocks, Sleep, sleep, sleep_until};
pub use descriptors::Descriptor;
#[cfg(any(test, feature = "fault-fs"))]
pub use fault_fs::{Fault, FaultFs, Operation};
pub use file_pool::FilePool;
pub use fs::{DirEntry, DiskSpace, DriveId, File, Fs, Map, Metadata, OpenMode, WriteMap, is_out_of_space};
pub use host::{host_name, limit_memory, memory_bytes, scaled_to_memory};
#[cfg(debug_assertions)]
pub use lateness::lateness;
pub use open_files::{explain_open, open_file_limit, open_files_of_pool, reserved_files};
pub use os_fs::OsFs;
pub use overlay_fs::OverlayFs;
pub use parker::{Parker, Unparker};
pub use pauses::Pauses;
pub use prefetch::{prefetch, prefetch_bytes};
pub use priority::lower_thread_priority;
pub use random_reads::{FallibleMap, RandomReads};
pub use system_clock::SystemClock;
pub use timers::TimerId;
pub use virtual_clock::VirtualClock;
pub use worker::Worker;
