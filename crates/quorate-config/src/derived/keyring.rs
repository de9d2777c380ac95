//! Parses the gossip keys of the option `cluster.keyring`.

use crate::config::Config;
use crate::error::ConfigError;
use crate::secret::Secret;

impl Config {
    /// The keys in the configuration itself.
    #[doc(hidden)]
    pub fn keyring_of_config(&self) -> Result<Vec<quorate_tokio::Key>, ConfigError> {
        let parse = |(n, key): (usize, &Secret)| {
            key.reveal().parse().map_err(|why: quorate_tokio::KeyError| ConfigError::Key {
                position: n + 1,
                why: why.to_string(),
            })
        };
        self.cluster.keyring.iter().enumerate().map(parse).collect()
    }
}
