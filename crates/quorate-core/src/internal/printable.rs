//! Makes users' text safe to show in a terminal or a log.

/// Escapes the characters with which `text` could forge a line, reorder it, or control the terminal.
#[must_use]
pub fn printable(text: &str) -> String {
    // This is several times faster, and nearly all text is such.
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.to_owned();
    }
    let mut printable = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) {
            printable.extend(c.escape_default());
        } else {
            printable.push(c);
        }
    }
    printable
}

/// Whether [`printable`] escapes `c`.
#[must_use]
pub const fn is_unprintable(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
