//! Errors and exit codes of `quoratectl`.

/// Why a command failed: the text is for people, the exit code for scripts.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The command was carried out and failed.
    Failed(String),
    /// The node did nothing, because of a condition that may be temporary.
    Later(String),
    /// The node did nothing, because it lacks the feature or doesn't know the token. Another node may.
    Declined(String),
    /// Another owner has the lock.
    Held(String),
    /// The command would do harm, or was not confirmed. Nothing was changed.
    Refused(String),
    /// The response did not arrive. The change may have taken effect.
    Unknown(String),
    /// The arguments are wrong. Nothing was changed.
    Usage(String),
}

impl CommandError {
    /// The exit code for wrong arguments.
    pub(crate) const USAGE: u8 = 64;

    pub(crate) const fn code(&self) -> u8 {
        match self {
            Self::Failed(_) | Self::Later(_) | Self::Declined(_) | Self::Held(_) => 1,
            Self::Refused(_) => 3,
            Self::Unknown(_) => 4,
            Self::Usage(_) => Self::USAGE,
        }
    }

    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Failed(text)
            | Self::Later(text)
            | Self::Declined(text)
            | Self::Held(text)
            | Self::Refused(text)
            | Self::Unknown(text)
            | Self::Usage(text) => text,
        }
    }
}
