//! Java's property files (`java.util.Properties#load`): `key=value`, `key: value`, `key value`, comments after `#` or
//! `!`, lines continued by a backslash, and the escapes `\t \n \r \f \uXXXX`.

/// A request can carry such a text, and a line of two bytes takes a hundred once it is read.
const MAX_PROPERTIES: usize = 10_000;

/// A text that is not a property file.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub struct PropertiesError {
    /// Line, from 1.
    pub line: usize,
    /// What is wrong, and how to fix it.
    pub what: &'static str,
}

/// A key with its value.
#[derive(Debug)]
pub struct Property {
    /// The line where it begins, from 1.
    pub line: usize,
    /// Its name.
    pub key: String,
    /// The value, with trailing whitespace.
    pub value: String,
    /// The value has a backslash that is not a valid escape, as in `C:\data`.
    pub has_lone_backslash: bool,
}

/// The properties of a file in their order, the last of equal keys included.
pub fn parse_properties(text: &str) -> Result<Vec<Property>, PropertiesError> {
    let mut properties = Vec::new();
    // Where a line began that is continued, and what it had so far.
    let mut continued: Option<(usize, String)> = None;
    for (index, line) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
        if line.contains('\0') {
            let what = "there are zeros between the characters, as in UTF-16 that was read as something else: save it as UTF-8";
            return Err(PropertiesError { line: index + 1, what });
        }
        // Also strip byte-order marks, which concatenated files have in the middle.
        let line = line.trim_start_matches(|character: char| character.is_whitespace() || character == '\u{feff}');
        if continued.is_none() && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        if properties.len() == MAX_PROPERTIES {
            return Err(PropertiesError { line: index + 1, what: "there are more than 10,000 settings" });
        }
        let (began, mut logical) = continued.take().unwrap_or((index + 1, String::new()));
        if line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            logical.push_str(line.get(..line.len() - 1).unwrap_or_default());
            continued = Some((began, logical));
        } else {
            logical.push_str(line);
            properties.push(split_pair(began, &logical)?);
        }
    }
    if let Some((began, logical)) = continued {
        properties.push(split_pair(began, &logical)?);
    }
    Ok(properties)
}

/// Splits at the first separator that is not escaped.
fn split_pair(line: usize, text: &str) -> Result<Property, PropertiesError> {
    let mut escaped = false;
    let end = text
        .char_indices()
        .find(|(_, character)| {
            let separator = !escaped && (matches!(character, '=' | ':') || character.is_whitespace());
            escaped = !escaped && *character == '\\';
            separator
        })
        .map_or(text.len(), |(index, _)| index);
    let (key, rest) = text.split_at(end);
    let rest = rest.trim_start();
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start();
    let malformed = || {
        let what = r"\u must be followed by four hex digits; a backslash itself is written \\, as in C:\\users";
        PropertiesError { line, what }
    };
    let (key, _) = unescape(key).ok_or_else(malformed)?;
    let (value, has_lone_backslash) = unescape(value).ok_or_else(malformed)?;
    Ok(Property { line, key, value, has_lone_backslash })
}

/// The unescaped text, and whether it had a backslash that is not a valid escape; `None` if Java rejects the file.
fn unescape(text: &str) -> Option<(String, bool)> {
    let mut units = Vec::with_capacity(text.len());
    let mut has_lone_backslash = false;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let meant = match character {
            '\\' => match characters.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    let digits = characters.as_str().get(..4);
                    let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
                    // A surrogate pair takes two of these escapes.
                    units.push(u16::from_str_radix(digits, 16).ok()?);
                    characters.nth(3);
                    continue;
                }
                Some(other) => {
                    has_lone_backslash |= other.is_alphanumeric();
                    other
                }
                None => break,
            },
            other => other,
        };
        units.extend_from_slice(meant.encode_utf16(&mut [0; 2]));
    }
    Some((String::from_utf16_lossy(&units), has_lone_backslash))
}

/// The candidate with the fewest edits to `name`, if it is near enough to be meant.
pub fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = name.to_ascii_lowercase();
    candidates
        .map(|candidate| (edit_distance(&wanted, &candidate.to_ascii_lowercase()), candidate))
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, _)| *distance <= (name.len() / 3).max(2))
        .map(|(_, candidate)| candidate)
}

/// Levenshtein distance in bytes.
fn edit_distance(left: &str, right: &str) -> usize {
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for (i, a) in left.bytes().enumerate() {
        let mut diagonal = i;
        let mut previous = i + 1;
        for (cell, b) in row.iter_mut().skip(1).zip(right.bytes()) {
            let replaced = diagonal + usize::from(a != b);
            diagonal = *cell;
            *cell = replaced.min(diagonal + 1).min(previous + 1);
            previous = *cell;
        }
        if let Some(first) = row.first_mut() {
            *first = i + 1;
        }
    }
    row.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_that_java_reads_are_read() {
        let text = "# comment\n! another\n\n a = b \nc:d\ne f\npath=C\\:\\\\data\nlong=one,\\\r\n   two\\\n#three\r\
                    empty\nu=\\u0041\\uD83D\\uDE80\na\\ b\\=c=d\\\n";
        let properties = parse_properties(text).unwrap();
        let read: Vec<_> = properties.iter().map(|read| (read.line, read.key.as_str(), read.value.as_str())).collect();
        let expected = [
            (4, "a", "b "),
            (5, "c", "d"),
            (6, "e", "f"),
            (7, "path", "C:\\data"),
            (8, "long", "one,two#three"),
            (11, "empty", ""),
            (12, "u", "A\u{1F680}"),
            (13, "a b=c", "d"),
        ];
        assert_eq!(read, expected);
    }

    #[test]
    fn a_misspelt_name_finds_the_one_that_was_meant() {
        let names = ["listenPort", "brokerName", "flushDiskType"];
        assert_eq!(nearest("listenport", names.into_iter()), Some("listenPort"));
        assert_eq!(nearest("flushDiscType", names.into_iter()), Some("flushDiskType"));
        assert_eq!(nearest("colour", names.into_iter()), None);
    }
}
