//! Parses and validates the option `health.checks`.

#[cfg(feature = "health")]
use quorate_health::internal::with_failover_interval;
#[cfg(feature = "health")]
use {super::check_table::CheckTable, quorate_health::Check, std::time::Duration};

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
        for (check, text) in configured_checks(self)?.iter().zip(&self.health.checks) {
            if !names.insert(check.name().to_owned()) {
                return Err(refused(text, "another check has this name: choose a new one"));
            }
        }
        Ok(())
    }

    /// Parses `NAME={ .. }`, or else the string form.
    #[cfg(feature = "health")]
    fn parse_check(&self, text: &str) -> Result<Check, String> {
        let (name, table) = text.split_once('=').unwrap_or_default();
        if name.trim().is_empty() || !table.trim().starts_with('{') {
            return text.parse::<Check>().map_err(|why| why.to_string());
        }
        let check = CheckTable::parse(table.trim())?.to_check(name.trim())?;
        Ok(if self.failover.enabled {
            with_failover_interval(check, CRITICAL_EVERY)
        } else {
            check
        })
    }
}

/// All checks of the configuration.
#[cfg(feature = "health")]
pub fn configured_checks(config: &Config) -> Result<Vec<Check>, ConfigError> {
    let read = |text: &String| {
        let check = config.parse_check(text).map_err(|why| refused(text, why))?;
        let recovers = config.health.recovery != Some(false);
        Ok(if recovers { check } else { check.without_recovery() })
    };
    config.health.checks.iter().map(read).collect()
}

/// Lets a critical check from any source follow a failover interval that the user has set.
#[cfg(feature = "health")]
pub fn with_check_defaults(config: &Config, check: Check) -> Check {
    match config.failover.health_check_interval {
        Some(interval) if config.failover.enabled => {
            with_failover_interval(check, interval.max(CRITICAL_EVERY))
        }
        _ => check,
    }
}

/// The shortest interval that failover implies for a critical check.
#[cfg(feature = "health")]
const CRITICAL_EVERY: Duration = Duration::from_secs(1);

fn refused(check: &str, why: impl ToString) -> ConfigError {
    // Without its name, the text begins with a URL, which may hold a password.
    let name = check.split(['=', ':']).next().filter(|name| !name.contains('@'));
    ConfigError::HealthCheck {
        name: name.unwrap_or_default().trim().to_owned(),
        why: why.to_string(),
    }
}

#[cfg(all(test, feature = "health"))]
mod tests {
    use super::*;

    #[test]
    fn a_table_means_the_same_in_a_file_a_flag_and_the_environment() {
        let keys = [
            "exec = 'test a?b&c=1'",
            "alive = true",
            "start_period = 90",
            "every = 0.5",
            "timeout = '1m'",
            r#"recover = "a\n\"b\"""#,
        ];
        let inline = format!("Web-1 = {{ {} }}", keys.join(", "));
        for builder in [
            Config::builder().file(&format!("[health.checks.Web-1]\n{}", keys.join("\n"))),
            Config::builder().flag("check", &inline),
            Config::builder().environment([("QUORATE__HEALTH__CHECKS".to_owned(), inline.clone())]),
        ] {
            let [check] = &configured_checks(&builder.build().unwrap()).unwrap()[..] else {
                panic!()
            };
            let settings = check.settings();
            assert_eq!((check.name(), settings.recovery.as_deref()), ("Web-1", Some("a\n\"b\"")));
            assert_eq!((settings.interval.as_millis(), settings.timeout.as_secs()), (500, 60));
            assert_eq!(settings.start_period.as_secs(), 90);
            assert!(settings.critical && settings.alive);
        }
        let error = Config::builder().file("[[health.checks]]\nexec = 'true'").build().unwrap_err();
        assert!(error.to_string().contains("[health.checks.web]"), "{error}");
    }

    #[test]
    fn failover_sets_the_interval_of_critical_checks_that_have_none() {
        let checks = "a={ exec = 'true', critical = true }\nb=exec:true?critical=true\n\
                      c={ exec = 'true' }\nd={ exec = 'true', critical = true, every = 10 }";
        for (failover, expected) in [
            ("health_check_interval = 3", [10, 10, 10, 10]),
            ("enabled = true", [1, 10, 10, 10]),
            ("enabled = true\nhealth_check_interval = 3", [3, 3, 10, 10]),
            ("enabled = true\nhealth_check_interval = 0.5", [1, 1, 10, 10]),
        ] {
            let builder = Config::builder().file(&format!("[failover]\n{failover}"));
            let config = builder.flag("check", checks).build().unwrap();
            let seconds = |check| with_check_defaults(&config, check).settings().interval.as_secs();
            let found: Vec<u64> =
                configured_checks(&config).unwrap().into_iter().map(seconds).collect();
            assert_eq!(found, expected, "{failover}");
        }
    }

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
            ("db={ url = 'redis://127.0.0.1', critcal = true }", "`db`: unknown field `critcal`"),
            ("db={ url = 'redis://127.0.0.1', critical = 'yes' }", "in `critical`"),
            ("db={ url = 'redis://127.0.0.1/0?critical=true' }", "parameters only for http"),
            ("db={ url = 'redis://:secret@127.0.0.1' }", "takes no password"),
            ("db={ url = redis://:secret@127.0.0.1 }", "write a table such as"),
            ("db={ url = 'https://127.0.0.1' }", "for TLS or a password, run a command"),
            ("db={ url = 'exec://true' }", "write the URL as"),
            ("db={ url = 'tcp://127.0.0.1:1', nagios = true }", "only to `exec`"),
            ("db={ critical = true }", "exactly one of"),
            ("db={ exec = 'true', disk = '/' }", "exactly one of"),
            ("db={ exec = ' ' }", "`exec` is empty"),
            ("db={ exec = 'true', every = 0 }", "`every` is 0: write a duration"),
            ("db={ exec = 'true', free = 1 }", "only to `disk`"),
            ("db={ exec = 'true', start_period = 9 }", "only with `primary_only`"),
            ("db={ disk = '/' }", "needs a limit"),
            ("db={ disk = '/', free = '101%' }", "needs a limit"),
        ] {
            let error = build(checks).unwrap_err().to_string();
            assert!(error.contains(fix) && !error.contains("secret"), "{error}");
        }
    }
}
