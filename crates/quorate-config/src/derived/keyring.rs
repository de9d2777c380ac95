//! Parses the gossip keys of the option `cluster.keyring`.

use crate::config::Config;
use crate::error::ConfigError;
use crate::secret::Secret;

/// The keys in the configuration itself.
pub fn keyring_of_config(config: &Config) -> Result<Vec<quorate_tokio::Key>, ConfigError> {
    let parse = |(n, key): (usize, &Secret)| {
        key.reveal().parse().map_err(|why: quorate_tokio::KeyError| ConfigError::Key {
            position: n + 1,
            why: why.to_string(),
        })
    };
    config.cluster.keyring.iter().enumerate().map(parse).collect()
}
