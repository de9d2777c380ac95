//! The tokens that a node accepts. During a rotation, each kind has two values.

use quorate_core::bare;
use quorate_wire::ClientToken;

use crate::config::Config;
use crate::error::ConfigError;
use crate::secret::Secret;

/// What a token opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// Everything.
    Operator,
    /// All reads.
    Read,
    /// Only the metrics.
    Metrics,
    /// The data, on both ports.
    Client,
}

/// An option, and its value.
pub type TokenOption<'a> = (&'static str, Option<&'a Secret>);

impl TokenKind {
    /// All kinds, the most powerful one first.
    pub const ALL: [Self; 4] = [Self::Operator, Self::Read, Self::Metrics, Self::Client];

    /// The options of the current token and of the old one.
    #[must_use]
    pub const fn options(self, config: &Config) -> [TokenOption<'_>; 2] {
        let Config { api, cluster, .. } = config;
        match self {
            Self::Operator => {
                [("api.token", api.token.as_ref()), ("api.old_token", api.old_token.as_ref())]
            }
            Self::Read => [
                ("api.read_token", api.read_token.as_ref()),
                ("api.old_read_token", api.old_read_token.as_ref()),
            ],
            Self::Metrics => [
                ("api.metrics_token", api.metrics_token.as_ref()),
                ("api.old_metrics_token", api.old_metrics_token.as_ref()),
            ],
            Self::Client => [
                ("cluster.client_token", cluster.client_token.as_ref()),
                ("cluster.old_client_token", cluster.old_client_token.as_ref()),
            ],
        }
    }

    /// The tokens of this kind that a node with `config` accepts.
    pub fn accepted(self, config: &Config) -> impl Iterator<Item = ClientToken> {
        let secrets = self.options(config).into_iter().filter_map(|(_, secret)| secret);
        secrets.map(|secret| ClientToken::new(secret.reveal()))
    }

    /// The option of this kind that has the value `token`.
    #[must_use]
    pub fn option_of(self, config: &Config, token: &ClientToken) -> Option<&'static str> {
        let is_token = |secret: &Secret| ClientToken::new(secret.reveal()) == *token;
        let mut options = self.options(config).into_iter();
        options.find_map(|(option, secret)| secret.is_some_and(is_token).then_some(option))
    }
}

/// Whether a rotation is unfinished.
#[must_use]
pub fn has_old_tokens(config: &Config) -> bool {
    TokenKind::ALL.into_iter().any(|kind| matches!(kind.options(config), [_, (_, Some(_))]))
}

pub(crate) fn check_tokens(config: &Config) -> Result<(), ConfigError> {
    let api = &config.api;
    if api.token.is_none() && (api.read_token.is_some() || api.metrics_token.is_some()) {
        let fix = "without it every client may read and write";
        return Err(ConfigError::Missing { key: "api.token", fix });
    }
    for kind in TokenKind::ALL {
        let options @ [(key, current), (_, old)] = kind.options(config);
        if current.is_none() && old.is_some() {
            return Err(ConfigError::Missing {
                key,
                fix: "an old token works only beside a new one",
            });
        }
        options.into_iter().try_for_each(|option| check_token(kind, option))?;
    }
    Ok(())
}

fn check_token(kind: TokenKind, (key, token): TokenOption<'_>) -> Result<(), ConfigError> {
    let Some(token) = token.map(|token| bare(token.reveal())) else { return Ok(()) };
    if !(ClientToken::BYTES_MIN..=ClientToken::BYTES_MAX).contains(&token.len()) {
        return Err(ConfigError::TokenLength { key, bytes: token.len() });
    }
    // The cluster port can carry any text.
    if kind != TokenKind::Client && token.contains(char::is_control) {
        return Err(ConfigError::ApiTokenLines { key });
    }
    Ok(())
}

/// Warns of each token that opens more than its option says, because a more powerful one has the same value.
pub(crate) fn shared_tokens(config: &Config) -> Vec<String> {
    let mut notes = Vec::new();
    for (kind, stronger, effect) in [
        (TokenKind::Read, TokenKind::Operator, "writes"),
        (TokenKind::Metrics, TokenKind::Operator, "writes"),
        (TokenKind::Metrics, TokenKind::Client, "writes"),
        (TokenKind::Metrics, TokenKind::Read, "reads of all values"),
    ] {
        let [(key, _), _] = kind.options(config);
        let [(other, _), _] = stronger.options(config);
        if kind.accepted(config).any(|token| stronger.accepted(config).any(|it| it == token)) {
            notes.push(format!(
                "{key} equals {other}, so it also allows {effect}: choose another one"
            ));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "the-first-of-the-tokens";
    const OTHER: &str = "the-other-of-the-tokens";

    fn build(options: &[(&str, &str)]) -> Result<Config, String> {
        let builder =
            options.iter().fold(Config::builder(), |it, (name, text)| it.flag(name, text));
        builder.build().map_err(|error| error.to_string())
    }

    #[test]
    fn a_token_that_would_leave_the_node_open_or_is_weak_is_refused() {
        for (options, named) in [
            (&[("api.metrics_token", ONE)][..], "api.token"),
            (&[("api.old_token", ONE)], "api.token"),
            (&[("cluster.old_client_token", ONE)], "cluster.client_token"),
            (&[("api.token", ONE), ("api.old_read_token", OTHER)], "api.read_token"),
            (&[("api.token", ONE), ("api.old_token", "short")], "api.old_token has 5 bytes"),
            (
                &[("api.token", ONE), ("api.metrics_token", "short")],
                "api.metrics_token has 5 bytes",
            ),
        ] {
            let error = build(options).unwrap_err();
            assert!(error.contains(named), "{options:?}: {error}");
        }
    }

    #[test]
    fn a_metrics_token_that_reads_values_causes_a_warning() {
        let options = [("api.token", ONE), ("api.read_token", OTHER), ("api.metrics_token", OTHER)];
        let notes = build(&options).unwrap().notes();
        assert!(notes.iter().any(|it| it.contains("reads of all values")), "{notes:?}");
    }
}
