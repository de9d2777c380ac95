//! Secret strings, which are never shown, and which no child process inherits.

use std::fmt;
use std::process::Command;

use serde::{Deserialize, Serialize, Serializer};

use crate::option_table::{KEYS, Key};

/// A string that no log, status or list of options shows.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// The secret itself.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(SHOWN)
    }
}

impl Serialize for Secret {
    /// Serialises a placeholder.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(SHOWN)
    }
}

/// The placeholder.
pub(crate) const SHOWN: &str = "(secret)";

/// Keeps `child` from inheriting the variables of this process that set a secret option.
pub fn remove_secrets(child: &mut Command) {
    let secrets = || KEYS.iter().filter(|key| key.shape.is_secret());
    for (variable, _) in std::env::vars_os() {
        if variable.to_str().is_some_and(|variable| secrets().any(|key| sets(variable, key))) {
            child.env_remove(variable);
        }
    }
}

/// Whether `variable` is one of the names of the option `key`.
fn sets(variable: &str, key: &Key) -> bool {
    let long = variable.to_ascii_lowercase().replace("__", ".");
    long.strip_prefix("quorate.") == Some(key.name) || key.flat == Some(variable)
}
