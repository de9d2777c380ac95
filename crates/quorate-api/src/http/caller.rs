//! [`Caller`]: who has sent a request.

use std::net::{IpAddr, SocketAddr};

use axum::extract::ConnectInfo;
use axum::http::Request;
use quorate::internal::TokenKind;

/// Every request that reaches a handler has this as an extension.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Caller {
    /// `None` if the API is mounted in a server that doesn't tell it.
    pub(crate) address: Option<IpAddr>,
    /// `None` if the request has no token that this node knows.
    pub(crate) token: Option<Token>,
}

/// A token that the node knows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Token {
    pub(crate) kind: TokenKind,
    /// The option that has it, such as `api.old_token`.
    pub(crate) option: &'static str,
}

impl Caller {
    pub(crate) fn of<B>(request: &Request<B>, token: Option<Token>) -> Self {
        let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
        Self { address: peer.map(|peer| peer.ip().to_canonical()), token }
    }

    pub(crate) fn is_operator(self) -> bool {
        self.token.is_some_and(|token| token.kind == TokenKind::Operator)
    }
}
