//! Why the value of a setting is refused: what is allowed, and what was probably meant.

use std::fmt;
use std::ops::RangeInclusive;

use crate::properties::nearest;

/// The refusal of a value. It never quotes the value, which may be a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidValue {
    expected: String,
    meant: Option<String>,
}

/// What a whole number counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Things without a unit.
    Count,
    /// A TCP port.
    Port,
    /// Hundredths.
    Percent,
    /// A size.
    Bytes,
    /// A duration, or a time since 1970.
    Millis,
    /// A duration.
    Seconds,
    /// A duration.
    Hours,
}

/// The spellings of each suffix in lower case, and its factor.
type Suffixes = &'static [(&'static str, f64)];

const COUNTS: Suffixes = &[("k", 1e3)];
const SIZES: Suffixes = &[
    ("b byte bytes", 1.0),
    ("k kb kib", 1_024.0),
    ("m mb mib", MIB),
    ("g gb gib", 1_024.0 * MIB),
    ("t tb tib", MIB * MIB),
];
const MIB: f64 = 1_048_576.0;
const MILLISECONDS: Suffixes = &[
    ("ms millis", 1.0),
    ("s sec secs second seconds", 1e3),
    ("m min mins minute minutes", 6e4),
    ("h hr hrs hour hours", 3.6e6),
    ("d day days", 8.64e7),
    ("w week weeks", 6.048e8),
];

/// Up to here, a float has every whole number.
const MAX_EXACT: f64 = 9e15;

impl InvalidValue {
    /// `expected` describes the valid values, as a noun phrase.
    pub fn new(expected: impl Into<String>) -> Self {
        Self { expected: expected.into(), meant: None }
    }

    /// For a `text` that is no whole number in `range`.
    pub fn number(text: &str, unit: Unit, range: RangeInclusive<i128>) -> Self {
        let (min, max) = (*range.start(), *range.end());
        // The limit of 64 bits only distracts, unless it is the cause.
        let is_max_worth_naming = max <= u32::MAX.into() || text.parse::<f64>().is_ok_and(|number| number > MAX_EXACT);
        let upper = if is_max_worth_naming { format!("to {max}") } else { "up".to_owned() };
        let meant = unit.convert(&tidy(text)).filter(|number| range.contains(number));
        Self::new(format!("{} from {min} {upper}", unit.noun())).suggesting(meant.map(|number| number.to_string()))
    }

    /// For a `text` that is neither `true` nor `false`.
    pub fn flag(text: &str) -> Self {
        let word = tidy(text).to_ascii_lowercase();
        let meant = match &*word {
            "1" | "y" | "t" | "yes" | "on" | "enable" | "enabled" => Some("true"),
            "0" | "n" | "f" | "no" | "off" | "disable" | "disabled" => Some("false"),
            _ => return Self::name(text, &["true", "false"]),
        };
        Self::new("true or false").suggesting(meant.map(str::to_owned))
    }

    /// For a `text` that is none of the `names`.
    pub fn name(text: &str, names: &[&str]) -> Self {
        let expected = match names {
            [first @ .., last] if !first.is_empty() => format!("{} or {last}", first.join(", ")),
            _ => names.concat(),
        };
        Self::new(expected).suggesting(meant_name(&tidy(text), names).map(str::to_owned))
    }

    /// With the value that was probably meant, which has to be valid.
    #[must_use]
    pub fn suggesting(self, meant: Option<String>) -> Self {
        Self { meant, ..self }
    }

    /// The value that was probably meant.
    pub fn meant(&self) -> Option<&str> {
        self.meant.as_deref()
    }
}

impl fmt::Display for InvalidValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} expected", self.expected)?;
        self.meant.iter().try_for_each(|meant| write!(f, " (did you mean {meant}?)"))
    }
}

impl From<&str> for InvalidValue {
    fn from(expected: &str) -> Self {
        Self::new(expected)
    }
}

impl Unit {
    fn noun(self) -> &'static str {
        match self {
            Self::Count => "a whole number",
            Self::Port => "a port",
            Self::Percent => "a whole percentage",
            Self::Bytes => "a whole number of bytes",
            Self::Millis => "a whole number of milliseconds",
            Self::Seconds => "a whole number of seconds",
            Self::Hours => "a whole number of hours",
        }
    }

    /// How many of this unit a text such as `4MB`, `1024 * 1024`, `10,000` or `0.85` stands for.
    pub fn convert(self, text: &str) -> Option<i128> {
        let text = text.to_ascii_lowercase();
        let digits = text.trim_end_matches(|character: char| !character.is_ascii_digit());
        let suffix = text.strip_prefix(digits)?.trim();
        let number: f64 = digits.split('*').map(parse_grouped).product::<Option<f64>>()?;
        let factor_in = |suffixes: Suffixes| {
            suffixes.iter().find(|(names, _)| names.split(' ').any(|name| name == suffix)).map(|(_, factor)| *factor)
        };
        let factor = match (self, suffix) {
            (Self::Percent, "") if number <= 1.0 && digits.contains(['.', ',']) => 100.0,
            // Java's suffix for a long.
            (_, "" | "l") | (Self::Percent, "%") => 1.0,
            (Self::Port | Self::Percent, _) => return None,
            (Self::Count, _) => factor_in(COUNTS)?,
            (Self::Bytes, _) => factor_in(SIZES)?,
            (Self::Millis, _) => factor_in(MILLISECONDS)?,
            (Self::Seconds, _) => factor_in(MILLISECONDS)? / 1e3,
            (Self::Hours, _) => factor_in(MILLISECONDS)? / 3.6e6,
        };
        let exact = number * factor;
        ((exact - exact.round()).abs() < 1e-6 && exact.abs() < MAX_EXACT).then(|| exact.round() as i128)
    }
}

/// A number whose thousands may be separated, or that has a decimal comma.
fn parse_grouped(text: &str) -> Option<f64> {
    let text = text.trim();
    let is_grouped = !text.starts_with('0') && text.split([',', '_', ' ']).skip(1).all(|group| group.len() == 3);
    if is_grouped { text.replace([',', '_', ' '], "") } else { text.replace(',', ".") }.parse().ok()
}

/// The only name that starts like the word, as `SYNC_FLUSH` like `sync`, or else the one that it misspells.
fn meant_name<'a>(word: &str, names: &[&'a str]) -> Option<&'a str> {
    let shares_start = |name: &&str| {
        word.len() >= 3 && name.bytes().zip(word.bytes()).take(5).all(|(a, b)| a.eq_ignore_ascii_case(&b))
    };
    match names.iter().copied().filter(shares_start).collect::<Vec<_>>().as_slice() {
        [only] => Some(only),
        _ => nearest(word, names.iter().copied()),
    }
}

/// A value without what other formats allow around it: a comment, quotes, and a final comma or semicolon. The wide
/// characters of Chinese and Japanese keyboards become ASCII.
pub fn tidy(text: &str) -> String {
    let narrow = |character| match character {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - 0xfee0).unwrap_or(character),
        _ => character,
    };
    let text: String = text.chars().map(narrow).collect();
    let value = text.split('#').next().and_then(|value| value.split(" //").next()).unwrap_or_default();
    value.trim().trim_end_matches([',', ';']).trim_matches(['"', '\'', '“', '”']).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_suggested_only_if_it_is_certain_and_in_the_range() {
        for (text, unit, meant) in [
            ("0.85", Unit::Percent, Some("85")),
            ("0,85", Unit::Percent, Some("85")),
            ("85 %", Unit::Percent, Some("85")),
            ("85.0", Unit::Percent, Some("85")),
            ("0.855", Unit::Percent, None),
            ("4MB", Unit::Bytes, Some("4194304")),
            ("1024 * 1024 * 4", Unit::Bytes, Some("4194304")),
            ("1.5 KiB", Unit::Bytes, Some("1536")),
            ("4G", Unit::Bytes, None),
            ("30s", Unit::Millis, Some("30000")),
            ("3000L", Unit::Millis, Some("3000")),
            ("3d", Unit::Hours, Some("72")),
            ("90m", Unit::Hours, None),
            ("72 # hours", Unit::Hours, Some("72")),
            ("10,000", Unit::Count, Some("10000")),
            ("1,5", Unit::Count, None),
            ("\"１６\";", Unit::Count, Some("16")),
            ("5s", Unit::Count, None),
            ("-1", Unit::Count, None),
            ("", Unit::Count, None),
        ] {
            assert_eq!(InvalidValue::number(text, unit, 0..=i32::MAX.into()).meant(), meant, "{text}");
        }
    }

    #[test]
    fn a_name_is_found_from_its_case_its_start_or_a_misspelling() {
        let names = ["ASYNC_FLUSH", "SYNC_FLUSH"];
        for text in ["sync_flush", "SYNC", "sync-flush", "'SYNC_FLUSH'", "SYNC_FLUHS"] {
            assert_eq!(InvalidValue::name(text, &names).meant(), Some("SYNC_FLUSH"), "{text}");
        }
        assert_eq!(InvalidValue::name("NEVER", &names).to_string(), "ASYNC_FLUSH or SYNC_FLUSH expected");
        assert_eq!(InvalidValue::flag("ture").to_string(), "true or false expected (did you mean true?)");
        assert_eq!(InvalidValue::flag("Off").meant(), Some("false"));
    }
}
