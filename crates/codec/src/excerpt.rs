//! How much of an input an error, a refusal or a log line quotes. `ts/errors.ts` has the same rule.

use std::borrow::Cow;

/// Enough for every valid name, and for a small JSON body.
const INPUT_BYTES: usize = 300;
/// A longer run without white space is an input. An excerpt with the punctuation around it is shorter.
const WORD_BYTES: usize = 2 * INPUT_BYTES;
const TEXT_BYTES: usize = 4_096;

/// An input as an error quotes it: whole up to 300 bytes, and otherwise its beginning and its size.
pub fn excerpt(input: &str) -> Cow<'_, str> {
    if input.len() <= INPUT_BYTES {
        return Cow::Borrowed(input);
    }
    Cow::Owned(format!("{}… ({} bytes)", prefix(input, INPUT_BYTES), input.len()))
}

/// The whole text of an error or a log line, with an [`excerpt`] for each overlong word, and cut after 4 KiB.
///
/// Refusals and the log apply it to all that they get, which covers inputs that another library has quoted. It cannot
/// tell where an input with white space ends, so code that quotes one calls [`excerpt`], which keeps the cause behind
/// it.
pub fn with_excerpts(text: String) -> String {
    if text.len() <= WORD_BYTES {
        return text;
    }
    let mut kept = String::new();
    for piece in text.split_inclusive(char::is_whitespace) {
        let word = piece.trim_end();
        if word.len() > WORD_BYTES {
            kept.push_str(&excerpt(word));
            kept.push_str(piece.strip_prefix(word).unwrap_or_default());
        } else {
            kept.push_str(piece);
        }
        if kept.len() > TEXT_BYTES {
            return format!("{}…", prefix(&kept, TEXT_BYTES));
        }
    }
    kept
}

/// The whole characters within the first bytes.
fn prefix(text: &str, max_bytes: usize) -> &str {
    (0..=max_bytes).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_input_is_quoted_by_its_beginning_in_whole_characters() {
        assert_eq!(excerpt(&"a".repeat(300)), "a".repeat(300));
        assert_eq!(excerpt(&format!("a{}", "€".repeat(1_000))), format!("a{}… (3001 bytes)", "€".repeat(99)));
    }

    #[test]
    fn a_text_keeps_what_follows_a_large_word_also_when_it_is_wrapped_again() {
        let text = with_excerpts(format!("topic {} does not exist", "x".repeat(1 << 20)));
        assert_eq!(text, format!("topic {}… (1048576 bytes) does not exist", "x".repeat(300)));
        let wrapped = format!("{text}; {text}");
        assert_eq!(with_excerpts(wrapped.clone()), wrapped);
    }

    #[test]
    fn a_text_of_many_words_is_cut() {
        assert_eq!(with_excerpts("a ".repeat(1 << 20)), format!("{}…", "a ".repeat(2_048)));
    }
}
