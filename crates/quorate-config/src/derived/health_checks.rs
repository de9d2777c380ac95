//! Parses and validates the option `health.checks`.

use crate::config::Config;
use crate::error::ConfigError;

impl Config {
    /// Checks `health.checks`.
    #[cfg(not(feature = "health"))]
    pub(crate) fn check_health(&self) -> Result<(), ConfigError> {
        let why = "enable the feature `health` of the crate quorate";
        match self.health.checks.first() {
            Some(check) => Err(refused(check, why)),
            None => Ok(()),
        }
    }

    /// Checks `health.checks`.
    #[cfg(feature = "health")]
    pub(crate) fn check_health(&self) -> Result<(), ConfigError> {
        let mut names = std::collections::BTreeSet::new();
        for (check, text) in self.health_checks()?.iter().zip(&self.health.checks) {
            if !names.insert(check.name().to_owned()) {
                return Err(refused(text, "another check has this name: choose a new one"));
            }
        }
        Ok(())
    }

    /// All checks of the configuration.
    #[cfg(feature = "health")]
    #[doc(hidden)]
    pub fn health_checks(&self) -> Result<Vec<quorate_health::Check>, ConfigError> {
        let read = |text: &String| {
            let check: quorate_health::Check = text.parse().map_err(|why| refused(text, why))?;
            let recovers = self.health.recovery != Some(false);
            Ok(if recovers { check } else { check.without_recovery() })
        };
        self.health.checks.iter().map(read).collect()
    }
}

fn refused(check: &str, why: impl ToString) -> ConfigError {
    // Without its name, the text begins with a URL, which may hold a password.
    let name = check.split(['=', ':']).next().filter(|name| !name.contains('@'));
    ConfigError::HealthCheck { name: name.unwrap_or_default().to_owned(), why: why.to_string() }
}

#[cfg(all(test, feature = "health"))]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_check_is_refused_with_the_fix() {
        let build = |checks: &str| Config::builder().flag("health.checks", checks).build();
        let config = build("db=postgres://127.0.0.1\nload=exec:uptime, w").unwrap();
        assert_eq!(config.health.checks, ["db=postgres://127.0.0.1", "load=exec:uptime, w"]);
        for (checks, fix) in [
            ("db=postgres://app:secret@127.0.0.1", "`db`: a check takes no password"),
            ("postgres://app:secret@127.0.0.1/shop", "`postgres`: a check has the form NAME="),
            ("redis://:a=secret@127.0.0.1?critical=true", "`redis`: a check has the form NAME="),
            ("secret@127.0.0.1=redis://127.0.0.1:x", "write host:port"),
            ("[\"db=postgres://app:secret@127.0.0.1\"", "write a list of strings"),
            ("db=redis://127.0.0.1\ndb=nats://127.0.0.1", "`db`: another check has this name"),
        ] {
            let error = build(checks).unwrap_err().to_string();
            assert!(error.contains(fix) && !error.contains("secret"), "{error}");
        }
    }
}
