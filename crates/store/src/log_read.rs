//! Reading the commit log itself, record after record, whatever queue they belong to.

use crate::StoreError;
use crate::integrity::Integrity;

/// What [`MessageStore::records_from`](crate::MessageStore::records_from) found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRead {
    /// How many records were appended.
    pub count: usize,
    /// Where the next read continues; the end of the log when there is no more.
    pub next_physical_offset: i64,
}

/// Appends records from `from` on, or from the log's start if that is later, up to the first that is damaged.
pub(crate) fn records_from(
    integrity: &Integrity,
    from: i64,
    max_count: usize,
    max_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<LogRead, StoreError> {
    let mut checker = integrity.checker();
    let mut at = u64::try_from(from).unwrap_or(0).max(integrity.log.start());
    let start = out.len();
    let mut count = 0;
    while at < checker.log.end() && count < max_count {
        let copied = checker.with_record(at as i64, |record| {
            let fits = count == 0 || out.len() - start + record.record.len() <= max_bytes;
            fits.then(|| out.extend_from_slice(record.record)).map(|()| record.record.len() as u64)
        })?;
        match copied {
            Some(Some(size)) => (at, count) = (at + size, count + 1),
            Some(None) => break,
            None => match checker.end_of(at)? {
                Some(file_end) => at = file_end,
                // The next read reports the position.
                None if count > 0 => break,
                None => {
                    integrity.note_missing(&mut checker, at as i64)?;
                    let (file, file_offset) = integrity.log.files().place(at);
                    return Err(StoreError::NoRecord { physical_offset: at as i64, file, file_offset });
                }
            },
        }
    }
    Ok(LogRead { count, next_physical_offset: at.max(from.max(0) as u64) as i64 })
}
