//! Parses numbers as Java does.

/// The zero of each script whose digits `Character#digit` accepts; the other nine digits follow it.
const ZEROS: [char; 37] = [
    '0', '\u{660}', '\u{6F0}', '\u{7C0}', '\u{966}', '\u{9E6}', '\u{A66}', '\u{AE6}', '\u{B66}', '\u{BE6}', '\u{C66}',
    '\u{CE6}', '\u{D66}', '\u{DE6}', '\u{E50}', '\u{ED0}', '\u{F20}', '\u{1040}', '\u{1090}', '\u{17E0}', '\u{1810}',
    '\u{1946}', '\u{19D0}', '\u{1A80}', '\u{1A90}', '\u{1B50}', '\u{1BB0}', '\u{1C40}', '\u{1C50}', '\u{A620}',
    '\u{A8D0}', '\u{A900}', '\u{A9D0}', '\u{A9F0}', '\u{AA50}', '\u{ABF0}', '\u{FF10}',
];

/// `Long#valueOf`.
pub(crate) fn integer(text: &str) -> Option<i64> {
    if text.is_ascii() { text.parse().ok() } else { text.chars().map(latin_digit).collect::<String>().parse().ok() }
}

fn latin_digit(character: char) -> char {
    let value =
        ZEROS.iter().find_map(|zero| u32::from(character).checked_sub(u32::from(*zero)).filter(|value| *value < 10));
    value.and_then(|value| char::from_digit(value, 10)).unwrap_or(character)
}

/// `Double#valueOf`, for text that is already trimmed.
pub(crate) fn floating(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let number = unsigned.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(unsigned);
    let value = match unsigned {
        "NaN" => return Some(f64::NAN),
        "Infinity" => f64::INFINITY,
        _ => match number.strip_prefix("0x").or_else(|| number.strip_prefix("0X")) {
            Some(digits) => hexadecimal(digits)?,
            // Rust's parser also accepts other spellings of special values.
            None if number.starts_with(|first: char| first == '.' || first.is_ascii_digit()) => number.parse().ok()?,
            None => return None,
        },
    };
    Some(if text.starts_with('-') { -value } else { value })
}

/// What `Double#toHexString` writes, without sign and `0x`. A mantissa of more than 53 bits may lose the last of them.
fn hexadecimal(digits: &str) -> Option<f64> {
    let (mantissa, exponent) = digits.split_once(['p', 'P'])?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let exponent = exponent.parse::<i32>().ok()?.saturating_sub_unsigned(u32::try_from(4 * fraction.len()).ok()?);
    let mut all = whole.chars().chain(fraction.chars()).map(|digit| digit.to_digit(16)).peekable();
    all.peek()?;
    let value = all.try_fold(0.0, |value, digit| Some(value * 16.0 + f64::from(digit?)))?;
    // In two steps: the power alone would be zero where the value is just above it.
    let half = exponent / 2;
    Some(if value == 0.0 { value } else { value * 2_f64.powi(half) * 2_f64.powi(exponent - half) })
}
