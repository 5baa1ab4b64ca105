//! What a store's owner does about the damage that the [checks](crate::integrity) find: it has the suspects
//! [examined](examine), which repairs queue entries from the log, and [repairs](repair) a range of the log or an object
//! of the archive from another replica. A [pass](scrub) in the background checks what nobody reads.

mod examine;
mod lost_offsets;
mod repair;
mod scrub;

pub use repair::{Fingerprint, Followed};
pub use scrub::Scrub;
