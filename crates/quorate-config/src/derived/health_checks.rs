//! Parses and validates the option `health.checks`.

#[cfg(feature = "health")]
use quorate_health::internal::with_failover_interval;
#[cfg(feature = "health")]
use {super::check_table::CheckTable, quorate_health::Check};

use crate::config::Config;
use crate::error::ConfigError;

impl Config {
    /// Checks `health.checks`.
    #[cfg(not(feature = "health"))]
    pub(crate) fn check_health(&self) -> Result<(), ConfigError> {
        let why = "enable the feature `health` of the crate quorate";
        if self.health.checks.is_empty() { Ok(()) } else { Err(refused(self, 0, why)) }
    }

    /// Checks `health.checks`.
    #[cfg(feature = "health")]
    pub(crate) fn check_health(&self) -> Result<(), ConfigError> {
        let mut names = std::collections::BTreeSet::new();
        for (index, check) in configured_checks(self)?.iter().enumerate() {
            if !names.insert(check.name().to_owned()) {
                return Err(refused(self, index, "another check has this name: choose a new one"));
            }
        }
        Ok(())
    }
}

/// All checks of the configuration.
#[cfg(feature = "health")]
pub fn configured_checks(config: &Config) -> Result<Vec<Check>, ConfigError> {
    let recovers = config.health.recovery != Some(false);
    let mut checks = Vec::new();
    for (index, text) in config.health.checks.iter().enumerate() {
        let check = parse_check(text.reveal()).map_err(|why| refused(config, index, why))?;
        checks.push(if recovers { check } else { check.without_recovery() });
    }
    Ok(checks)
}

/// Parses `NAME={ .. }`.
#[cfg(feature = "health")]
fn parse_check(text: &str) -> Result<Check, String> {
    let (name, table) = text.split_once('=').unwrap_or_default();
    if name.trim().is_empty() || !table.trim().starts_with('{') {
        return Err(NOT_A_TABLE.to_owned());
    }
    CheckTable::parse(table.trim())?.to_check(name.trim())
}

#[cfg(feature = "health")]
const NOT_A_TABLE: &str = "write each check as its name and a table, such as db={ url = \"postgres://127.0.0.1\", \
                           critical = true } or app={ exec = \"COMMAND\" }, or as [health.checks.NAME] in a file";

/// Lets a critical check from any source follow a failover interval that the user has set.
#[cfg(feature = "health")]
pub fn with_check_defaults(config: &Config, check: Check) -> Check {
    match config.failover.health_check_interval {
        Some(interval) if config.failover.enabled => with_failover_interval(check, interval),
        _ => check,
    }
}

/// The error for the check at `index` of `health.checks`.
fn refused(config: &Config, index: usize, why: impl ToString) -> ConfigError {
    // If the name is missing, the text begins with a command or a URL, which no error may repeat.
    let is_name = |name: &&str| {
        !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c))
    };
    let text = config.health.checks[index].reveal();
    let name = text.split_once('=').map(|(name, _)| name.trim()).filter(is_name);
    ConfigError::HealthCheck {
        name: name.map_or_else(|| format!("number {}", index + 1), str::to_owned),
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
    fn a_critical_check_has_the_same_default_interval_in_code_and_in_a_table() {
        let tables = "a={ exec = 'true', critical = true }\nb={ exec = 'true', alive = true }\n\
                      c={ exec = 'true' }\nd={ exec = 'true', critical = true, every = 10 }";
        let in_code = || {
            let check = || Check::command("it", "true");
            let own = check().every(std::time::Duration::from_secs(10));
            vec![check().critical(), check().alive(), check(), own.critical()]
        };
        for (failover, expected) in [
            ("health_check_interval = 3", [1, 1, 10, 10]),
            ("enabled = true", [1, 1, 10, 10]),
            ("enabled = true\nhealth_check_interval = 3", [3, 3, 10, 10]),
            ("enabled = true\nhealth_check_interval = 0.5", [1, 1, 10, 10]),
        ] {
            let builder = Config::builder().file(&format!("[failover]\n{failover}"));
            let config = builder.flag("check", tables).build().unwrap();
            let seconds = |check| with_check_defaults(&config, check).settings().interval.as_secs();
            for checks in [configured_checks(&config).unwrap(), in_code()] {
                let found: Vec<u64> = checks.into_iter().map(seconds).collect();
                assert_eq!(found, expected, "{failover}");
            }
        }
    }

    #[test]
    fn an_invalid_check_is_refused_with_the_fix() {
        let build = |checks: &str| Config::builder().flag("health.checks", checks).build();
        for (checks, fix) in [
            ("app=exec:login secret?critical=true", r#"app={ exec = "COMMAND" }"#),
            ("db=postgres://127.0.0.1/secret", "`db`: write each check as its name and a table"),
            ("redis://:a=secret@127.0.0.1?critical=true", "`number 1`: write each check as"),
            ("a={ exec = 'true' }\nlogin secret", "`number 2`: write each check as"),
            ("db={ url = 'redis://secret:x' }", "write host:port"),
            ("[\"db={ exec = 'login secret' }\"", "write a list of strings"),
            ("db={ exec = 'a' }\ndb={ exec = 'b' }", "`db`: another check has this name"),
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
            let shows_secret = error.replace("(secret)", "").contains("secret");
            assert!(error.contains(fix) && !shows_secret, "{error}");
        }
    }
}
