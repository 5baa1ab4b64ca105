//! Segmented append-only files that know nothing of messages.
//!
//! A log is a directory of files of one length. Each is named by the offset of its first byte (20 digits) and is
//! created at its full length, zero-filled, so Apache finds exactly the files it would have created.
//!
//! ```text
//!  one owner                one writer    many readers
//!      |                     Appender      LogReader
//!      |                            \     /
//!      +--------------------------> Segments <----- Flusher: one fdatasync for all who wait
//! ```

mod append_window;
mod appender;
mod error;
mod flusher;
mod listed;
mod log_reader;
mod segment;
mod segments;
mod space_ahead;
mod sync_batch;

pub use appender::{Appender, Space};
pub use error::{LogError, io_failed, sync_failed, with_causes};
pub use flusher::{AfterFlush, FlushDone, FlushError, Flusher, FlusherOptions};
pub use listed::{ListedFiles, segment_base};
pub use log_reader::{Cursor, LogReader};
pub use segment::Segment;
pub use segments::Segments;
pub use space_ahead::SpaceAhead;
pub use sync_batch::SyncBatch;
