//! Trims white space and quotes from the value of a setting.

/// Strips the white space, byte-order marks and quotes that files, editors and container tools add around a setting.
#[must_use]
pub fn bare(text: &str) -> &str {
    let text = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    let quoted = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    quoted('"').or_else(|| quoted('\'')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_files_and_tools_add_is_no_part_of_a_setting() {
        for text in [
            "a b",
            " a b ",
            "a b\n",
            "a b\r\n",
            "\ta b\u{a0}",
            "\u{feff}a b",
            "\u{feff}\"a b\"\r",
            "\"a b\"",
            "'a b'\n",
        ] {
            assert_eq!(bare(text), "a b", "{text:?}");
        }
        for text in ["", "\"", "a\"", "'a\"", "a\nb", "it's"] {
            assert_eq!(bare(text), text, "{text:?}");
        }
    }
}
