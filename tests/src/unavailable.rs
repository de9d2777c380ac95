//! The only failures that a test may retry.

use std::fmt;

use serde_json::Value;

/// A request got no response, found no leader, or has an unknown outcome.
///
/// A correct cluster does that during an election. Every other response is final, and the test must
/// check it.
#[derive(Debug)]
pub struct Unavailable(pub(crate) String);

impl Unavailable {
    /// Checks the body of a response.
    ///
    /// # Errors
    ///
    /// If the body is a problem document that an election can cause.
    pub fn check(body: &Value) -> Result<(), Self> {
        const CODES: [&str; 6] =
            ["no_leader", "no_quorum", "forward_lost", "deadline", "deposed", "indeterminate"];
        if CODES.iter().any(|code| body["code"] == *code) {
            return Err(Self(body.to_string()));
        }
        Ok(())
    }
}

impl fmt::Display for Unavailable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
