//! Keeps the connection strings of a command line out of its errors, because they may contain a password. An error could
//! quote one that is in the wrong place, such as that of a file.

use std::ffi::OsString;

pub(crate) struct SecretArguments(Vec<String>);

impl SecretArguments {
    pub(crate) fn among(arguments: &[OsString]) -> Self {
        let secret = |argument: &OsString| {
            let argument = argument.to_string_lossy();
            let beginnings = ["postgres://", "postgresql://", "password="];
            let start = beginnings.iter().filter_map(|it| argument.find(it)).min()?;
            let secret = &argument[start..];
            // An error may explain the format with these.
            (!beginnings.contains(&secret)).then(|| secret.to_owned())
        };
        Self(arguments.iter().filter_map(secret).collect())
    }

    pub(crate) fn are_in(&self, text: &str) -> bool {
        self.0.iter().any(|secret| text.contains(secret))
    }

    pub(crate) fn hide(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "(secret)"))
    }
}
