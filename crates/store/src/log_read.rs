//! Reading the commit log itself, record after record, whatever queue they belong to.

use rocketmq_codec::message::RecordParts;

use crate::StoreError;
use crate::integrity::{AtDamage, Integrity, LogCursor, Piece};

/// What [`MessageStore::records_from`](crate::MessageStore::records_from) found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRead {
    /// How many records were read.
    pub count: usize,
    /// Where the next read continues; the end of the log when there is no more.
    pub next_physical_offset: i64,
}

/// Passes on records from `from` on, or from the log's start if that is later, up to the first that is damaged.
pub(crate) fn records_from(
    integrity: &Integrity,
    from: i64,
    max_count: usize,
    max_bytes: usize,
    mut each: impl FnMut(&RecordParts<'_>),
) -> Result<LogRead, StoreError> {
    let (mut checker, from) = (integrity.checker(), u64::try_from(from).unwrap_or(0));
    let mut cursor = LogCursor::new(&mut checker, from.max(integrity.log.start()), AtDamage::End);
    let (mut bytes, mut count) = (0, 0);
    while count < max_count {
        let at = cursor.at;
        let piece = cursor.read(|record| {
            bytes += record.record.len();
            (count == 0 || bytes <= max_bytes).then(|| each(record))
        })?;
        match piece {
            Piece::Record(Some(())) => count += 1,
            Piece::Record(None) => return Ok(LogRead { count, next_physical_offset: at as i64 }),
            Piece::Blank => {}
            // After a record, the next read reports the position.
            _ if count > 0 || at >= cursor.checker.log.end() => break,
            // Retention has deleted the file meanwhile.
            _ if at < integrity.log.start() => cursor.at = integrity.log.start(),
            Piece::Damage(_) | Piece::End => {
                integrity.note_missing(&mut checker, at as i64)?;
                let (file, file_offset) = integrity.log.files().place(at);
                return Err(StoreError::NoRecord { physical_offset: at as i64, file, file_offset });
            }
        }
    }
    Ok(LogRead { count, next_physical_offset: cursor.at as i64 })
}
