//! [`TokenLock`]: the sequential specification of a lock with fencing tokens.

use crate::model::Model;

/// A lock with fencing tokens: each grant has a larger token than all earlier grants.
///
/// With expiry, a grant may end at any time without a release. The model then checks that tokens
/// increase, and that a successful release ends its own grant. Without expiry it also checks that
/// there is only one grant at a time.
#[derive(Clone, Copy, Debug)]
pub struct TokenLock {
    expires: bool,
}

/// The operations of a [`TokenLock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenCall {
    /// Takes the lock.
    Acquire,
    /// Releases the grant with this token.
    Release(u64),
}

/// The responses of a [`TokenLock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenAnswer {
    /// The response of an acquire: granted with this token.
    Granted(u64),
    /// The response of an acquire: another client holds the lock.
    Refused,
    /// The response of a release: whether the grant was still valid.
    Released(bool),
}

/// The state of a [`TokenLock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grants {
    /// The smallest possible token of the next grant. Wider than a token, so that it cannot
    /// overflow.
    next: u128,
    holder: CurrentGrant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CurrentGrant {
    Free,
    Token(u64),
    /// Granted by an operation with an unknown outcome. The token is at least `next - 1`.
    UnknownToken,
}

impl TokenLock {
    /// A lock that is held until its release.
    pub const fn new() -> Self {
        Self { expires: false }
    }

    /// A lock that may also expire, as with leases or sessions.
    pub const fn with_expiry() -> Self {
        Self { expires: true }
    }
}

impl Default for TokenLock {
    fn default() -> Self {
        Self::new()
    }
}

impl Model for TokenLock {
    type Input = TokenCall;
    type Output = TokenAnswer;
    type State = Grants;

    fn initial(&self) -> Grants {
        Grants { next: 0, holder: CurrentGrant::Free }
    }

    fn step(
        &self,
        state: &Grants,
        input: &TokenCall,
        output: Option<&TokenAnswer>,
    ) -> Option<Grants> {
        let free = state.holder == CurrentGrant::Free;
        match (input, output) {
            (TokenCall::Acquire, Some(TokenAnswer::Granted(token))) => {
                let legal = (free || self.expires) && u128::from(*token) >= state.next;
                let next = u128::from(*token) + 1;
                legal.then_some(Grants { next, holder: CurrentGrant::Token(*token) })
            }
            (TokenCall::Acquire, Some(TokenAnswer::Refused)) => (!free).then_some(*state),
            // Assumes that the unknown grant has the smallest possible token. A larger token would
            // not allow more.
            (TokenCall::Acquire, None) if free || self.expires => {
                Some(Grants { next: state.next + 1, holder: CurrentGrant::UnknownToken })
            }
            (TokenCall::Release(token), Some(TokenAnswer::Released(true))) => {
                release(state, *token)
            }
            (TokenCall::Release(token), Some(TokenAnswer::Released(false))) => {
                (self.expires || state.holder != CurrentGrant::Token(*token)).then_some(*state)
            }
            (TokenCall::Release(token), None) => Some(release(state, *token).unwrap_or(*state)),
            (TokenCall::Acquire, None) => Some(*state),
            (TokenCall::Acquire | TokenCall::Release(_), Some(_)) => None,
        }
    }

    fn only_reads(&self, _input: &TokenCall, output: Option<&TokenAnswer>) -> bool {
        matches!(output, Some(TokenAnswer::Refused | TokenAnswer::Released(false)))
    }

    fn describe(&self, input: &TokenCall, output: Option<&TokenAnswer>) -> String {
        let asked = match input {
            TokenCall::Acquire => "acquire".to_owned(),
            TokenCall::Release(token) => format!("release token {token}"),
        };
        match output {
            None => asked,
            Some(TokenAnswer::Granted(token)) => format!("{asked} -> token {token}"),
            Some(TokenAnswer::Refused) => format!("{asked} -> refused"),
            Some(TokenAnswer::Released(true)) => format!("{asked} -> released"),
            Some(TokenAnswer::Released(false)) => format!("{asked} -> not held"),
        }
    }

    fn describe_state(&self, state: &Grants) -> String {
        match state.holder {
            CurrentGrant::Free => format!("free, next token from {}", state.next),
            CurrentGrant::Token(token) => format!("held with token {token}"),
            CurrentGrant::UnknownToken => format!("held with some token from {}", state.next - 1),
        }
    }
}

/// The state after a release of `token`; `None` if this token cannot be the current grant.
fn release(state: &Grants, token: u64) -> Option<Grants> {
    let next = match state.holder {
        CurrentGrant::Token(held) if held == token => state.next,
        CurrentGrant::UnknownToken if u128::from(token) + 1 >= state.next => u128::from(token) + 1,
        CurrentGrant::Free | CurrentGrant::Token(_) | CurrentGrant::UnknownToken => return None,
    };
    Some(Grants { next, holder: CurrentGrant::Free })
}
