//! [`Token`] and [`Tokens`]: the secrets in `cluster.toml`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::exit::CommandError;

/// One token of each kind.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Tokens {
    #[serde(rename = "api_token")]
    pub(super) operator: Token,
    #[serde(rename = "read_token")]
    pub(super) read: Token,
    #[serde(rename = "client_token")]
    pub(super) client: Token,
    /// A cluster of release 0.1.3 has none until it gets new tokens, so that it can still go back to that release.
    #[serde(rename = "metrics_token")]
    pub(super) metrics: Option<Token>,
}

impl Tokens {
    /// The text that makes these the old tokens again, at the end of `cluster.toml`.
    pub(super) fn to_old_table(&self) -> Result<String, CommandError> {
        let table = toml::to_string(&BTreeMap::from([("old_tokens", self)]));
        let table = table.map_err(|error| CommandError::Failed(error.to_string()))?;
        Ok(format!("\n{table}"))
    }
}

/// A secret that needs no quoting in any generated file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Token(String);

impl Token {
    pub(super) fn random() -> Result<Self, CommandError> {
        Ok(Self(hex::encode(random::<32>()?)))
    }
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], CommandError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| CommandError::Failed(format!("the system has no randomness: {error}")))?;
    Ok(bytes)
}

impl TryFrom<String> for Token {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.len() == 64 && text.chars().all(|digit| digit.is_ascii_hexdigit()) {
            return Ok(Self(text));
        }
        Err("a secret has 64 hexadecimal digits, as from `openssl rand -hex 32`")
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
