//! Refuses empty secrets. Templates and container tools turn a secret that is missing into an empty one, and taking
//! that for "not set" would turn its protection off.

use quorate_core::bare;
use toml::Value;

use super::layers::Layers;
use crate::error::ConfigError;
use crate::option_table::{KEYS, Key, Shape, find};

impl Layers {
    /// Fails if the value that takes effect for a secret is empty, whatever its source.
    pub(crate) fn check_secrets(&self) -> Result<(), ConfigError> {
        for key in KEYS.iter().filter(|key| gives_secret(key)) {
            if let Some((value, origin)) = self.get(key.name)
                && is_blank(value)
            {
                return Err(ConfigError::EmptySecret { key: key.name, origin });
            }
        }
        Ok(())
    }
}

/// Whether an option is a secret, or names the file of one.
pub(super) fn gives_secret(key: &Key) -> bool {
    let secret = key.name.strip_suffix("_file").and_then(find).unwrap_or(key);
    matches!(secret.shape, Shape::Secret | Shape::Secrets)
}

/// A list without elements is not blank, because `[]` has to be written on purpose.
fn is_blank(value: &Value) -> bool {
    match value {
        Value::Array(list) => list.iter().any(is_blank),
        _ => value.as_str().is_some_and(|text| bare(text).trim().is_empty()),
    }
}

#[cfg(test)]
mod tests {
    use crate::builder::ConfigBuilder;
    use crate::config::Config;

    fn variable(name: &str, text: &str) -> ConfigBuilder {
        Config::builder().environment([(name.to_owned(), text.to_owned())])
    }

    #[track_caller]
    fn assert_refused(config: ConfigBuilder, option: &str, source: &str) {
        let error = config.build().unwrap_err().to_string();
        assert!(error.starts_with(&format!("{option} is empty (set in the {source})")), "{error}");
    }

    #[test]
    fn an_empty_secret_is_refused_from_every_source() {
        for option in [
            "api.token",
            "api.read_token",
            "arbiter.client_token",
            "cluster.client_token",
            "cluster.keyring",
            "cluster.keyring_file",
            "failover.command",
            "failover.stop",
            "store.url",
        ] {
            let long = format!("QUORATE__{}", option.to_uppercase().replace('.', "__"));
            for text in ["", " \n", "''"] {
                let file = |name| Config::builder().file(&format!("{name} = {text:?}"));
                assert_refused(variable(&long, text), option, "environment");
                assert_refused(file(option), option, "file");
                assert_refused(file(&long), option, "file");
                assert_refused(Config::builder().flag(option, text), option, "flag");
                assert_refused(Config::builder().option(option, text), option, "builder");
            }
        }
        assert_refused(Config::builder().api_token(""), "api.token", "builder");
        assert_refused(variable("CLUSTER_KEYRING_FILE", ""), "cluster.keyring_file", "environment");
        assert_refused(
            variable("QUORATE__CLUSTER__KEYRING", ","),
            "cluster.keyring",
            "environment",
        );
        assert_refused(Config::builder().file("cluster.keyring = ['']"), "cluster.keyring", "file");
    }

    #[test]
    fn only_the_value_that_takes_effect_counts() {
        const TOKEN: &str = "0123456789abcdef";
        assert!(variable("QUORATE__API__TOKEN", TOKEN).file("api.token = ''").build().is_ok());
        assert!(Config::builder().file("cluster.keyring = []").build().is_ok());
        let overridden = variable("QUORATE__API__TOKEN", "").api_token(TOKEN);
        assert_refused(overridden, "api.token", "environment");
    }
}
