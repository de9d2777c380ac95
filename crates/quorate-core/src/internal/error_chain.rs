//! Formats an error with its causes in one line.

use std::error::Error;

/// An error may name itself as its cause.
const CAUSES_MAX: usize = 16;

/// The text of `error`, followed by those of its causes.
#[must_use]
pub fn with_causes(error: &dyn Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source()).take(CAUSES_MAX);
    let mut text = error.to_string();
    for cause in causes.map(ToString::to_string) {
        // Many errors include the text of their cause.
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}
