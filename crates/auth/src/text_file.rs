//! Reading files that people edit.

use std::path::Path;

use rocketmq_env::Fs;

use crate::error::SecurityError;

pub(crate) const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// The text of a file in UTF-8 or UTF-16, without a byte-order mark. Other bytes become U+FFFD, so that a comment in GBK or
/// Latin-1 does no harm.
pub fn read_text(fs: &dyn Fs, path: &Path) -> Result<String, SecurityError> {
    let bytes = fs.read(path, MAX_FILE_BYTES).map_err(|error| SecurityError::file(path, error))?;
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    };
    let text = match bytes.as_slice() {
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, ..] => utf16(u16::from_be_bytes),
        bytes => String::from_utf8_lossy(bytes).into_owned(),
    };
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// The value whose name is `text`, in any letter case.
pub(crate) fn by_name<T: Copy>(names: &[(&str, T)], text: &str) -> Option<T> {
    names.iter().find(|(name, _)| name.eq_ignore_ascii_case(text.trim())).map(|(_, value)| *value)
}
