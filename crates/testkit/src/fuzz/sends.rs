//! Any bytes as the body of SEND_MESSAGES, and as that of its response.

use std::borrow::Cow;

use rocketmq_codec::message::sends::{Entries, MAX_ENTRIES, Stored};

/// Decodes them as both. What is accepted must be written back the same.
pub fn sends(bytes: &[u8]) {
    if let Some(records) = Stored::all(bytes).collect::<Option<Vec<_>>>() {
        let mut written = Vec::new();
        records.iter().for_each(|record| record.append(&mut written));
        assert_eq!(written, bytes);
    }
    let Ok(entries) = Entries::new(bytes) else { return };
    let announced = entries.len();
    let entries: Vec<_> = entries.collect();
    assert_eq!(entries.len(), announced);
    assert!((1..=MAX_ENTRIES).contains(&announced));
    // Text that is not UTF-8 has been replaced.
    if entries.iter().all(|entry| matches!((&entry.topic, &entry.properties), (Cow::Borrowed(_), Cow::Borrowed(_)))) {
        let mut written = Vec::new();
        entries.iter().for_each(|entry| entry.append(&mut written));
        assert_eq!(written, bytes);
    }
}
