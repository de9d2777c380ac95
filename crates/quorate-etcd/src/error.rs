//! [`CallError`]: why a request has failed, in words that name the fix.

use quorate_core::Unanswered;
use tonic::{Code, ConnectError, Status};

/// Why a call failed.
#[derive(Debug)]
pub(crate) struct CallError {
    pub(crate) text: String,
    /// Whether there was no connection. Then the request has no effect.
    pub(crate) is_unsent: bool,
    /// Whether etcd refuses such calls until somebody changes its configuration or the request.
    pub(crate) is_refused: bool,
}

impl From<CallError> for Unanswered {
    fn from(CallError { text, is_refused, .. }: CallError) -> Self {
        if is_refused { Self::Refused(text) } else { Self::Unknown(text) }
    }
}

impl CallError {
    pub(crate) fn of_status(status: &Status) -> Self {
        let is_refused = match status.code() {
            // A missing or wrong user, or a request that is too large.
            Code::InvalidArgument
            | Code::Unauthenticated
            | Code::PermissionDenied
            | Code::OutOfRange => true,
            // The quota is used up, or the message is too large. A rate limit, however, is temporary.
            Code::ResourceExhausted => !status.message().contains("too many requests"),
            // etcd 3.4 gives this error no code.
            _ => status.message().contains("user name is empty"),
        };
        if !is_refused {
            return Self::new(status);
        }
        let mut text = format!("etcd refuses the call: {}", status.message());
        if status.code() == Code::PermissionDenied {
            text.push_str(". The user needs to read and write all keys that begin with a NUL byte and `quorate/`");
        }
        Self { text, is_unsent: false, is_refused }
    }

    pub(crate) fn new(error: &(dyn std::error::Error + 'static)) -> Self {
        let causes = || std::iter::successors(Some(error), |error| error.source());
        let is_unsent = causes().any(|cause| cause.is::<ConnectError>());
        let innermost = causes().last().unwrap_or(error);
        let cause = innermost
            .downcast_ref::<Status>()
            .map_or_else(|| innermost.to_string(), |status| status.message().to_owned());
        let has_hung_up = !is_unsent && error.source().is_some();
        let text = match quorate_tls::fix(error) {
            Some(fix) => format!("etcd: {cause}. {fix}"),
            None if has_hung_up => format!(
                "etcd: {cause}. If that persists, check whether it requires TLS or another client certificate"
            ),
            None => format!("etcd: {cause}"),
        };
        Self { text, is_unsent, is_refused: false }
    }

    /// Adds the address of the server.
    pub(crate) fn at(self, address: &str) -> Self {
        Self { text: format!("{} (at {address})", self.text), ..self }
    }
}

/// A message of a stream that should not have ended.
pub(crate) fn received<A>(message: Result<Option<A>, Status>) -> Result<A, CallError> {
    let answer = message.map_err(|status| CallError::of_status(&status))?;
    answer.ok_or_else(|| CallError::new(&std::io::Error::other("the response stream was closed")))
}
