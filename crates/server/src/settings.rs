//! Writes lines of a `broker.conf`, in which the last line with a key wins.

use std::fmt::Display;

/// Goes between two texts. A last line that ends with a backslash would continue after a single newline.
pub(crate) const SEPARATOR: &str = "\n\n";

/// One setting. Without the escapes, the backslashes of a Windows path would be lost.
pub(crate) fn line(key: &str, value: impl Display) -> String {
    let value = value.to_string().replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r");
    format!("{key}={value}\n")
}
