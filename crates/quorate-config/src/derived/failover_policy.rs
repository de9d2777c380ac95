//! The failover policy that follows from the options.

use std::time::Duration;

use quorate_failover::FailoverPolicy;

use crate::config::Config;
use crate::sections::election::Timing;
use crate::sections::failover::FailoverConfig;

impl Config {
    /// When the role of the primary moves.
    #[must_use]
    pub fn failover_policy(&self) -> FailoverPolicy {
        self.failover_policy_for(self.election_config().election_max)
    }

    pub(super) fn failover_policy_for(&self, election_max: Duration) -> FailoverPolicy {
        let FailoverConfig { health_check_interval, .. } = self.failover;
        let preset = match self.election.timing {
            Timing::Fast => Duration::from_millis(250),
            Timing::Lan | Timing::Dev => Duration::from_millis(500),
            Timing::Wan | Timing::Seed => Duration::from_secs(5),
        };
        let policy = FailoverPolicy {
            auto_failover_enabled: self.failover.auto_failover_enabled,
            failure_threshold: self.failover.failure_threshold,
            health_check_interval: health_check_interval.unwrap_or(preset),
            recovery_wait_time: self.failover.recovery_wait_time,
        };
        // Adapt the preset: a longer timeout alone must not make the configuration invalid.
        let policy = match health_check_interval {
            None => policy.for_elections(election_max),
            Some(_) => policy,
        };
        if self.failover.command.is_none() || self.has_failover_timing(preset) {
            return policy;
        }
        let for_command = FailoverPolicy {
            failure_threshold: COMMAND_THRESHOLD,
            health_check_interval: COMMAND_INTERVAL,
            ..policy
        };
        if for_command.lease() > policy.lease() { for_command } else { policy }
    }

    /// Whether the user has chosen the lease. A default that is merely written out is no choice.
    fn has_failover_timing(&self, default_interval: Duration) -> bool {
        self.failover.health_check_interval.is_some_and(|interval| interval != default_interval)
            || self.failover.failure_threshold != FailoverConfig::default().failure_threshold
    }

    /// How long writes wait for a silent data node beside a witness, unless the user has chosen that.
    pub(super) fn default_single_copy_after(&self) -> Duration {
        let election_max = self.election_config().election_max;
        if !self.failover.enabled {
            return election_max;
        }
        // The leader checks its followers twice in this time, so a renewal can wait half as long again.
        election_max.min(self.failover_policy().tolerated_silence() * 2 / 3)
    }
}

/// A program that loses its role must start again, so it gets a lease of 9.4 s. With frequent renewals, that outlasts a pause
/// of 4 s.
const COMMAND_THRESHOLD: u32 = 20;
const COMMAND_INTERVAL: Duration = Duration::from_millis(470);

#[cfg(test)]
mod tests {
    use quorate_failover::FailoverRole;

    use super::*;

    #[test]
    fn a_leader_change_costs_no_primary_in_any_preset() {
        for (timing, interval) in [("fast", 250), ("lan", 500), ("dev", 500), ("wan", 5_000)] {
            let file = format!("[election]\ntiming = '{timing}'\n");
            let config = Config::builder().file(&file).enable_failover().build().unwrap();
            let policy = config.failover_policy();
            assert_eq!(policy.health_check_interval, Duration::from_millis(interval), "{timing}");
        }
        let slow = "[election]\ntimeout_max = '1s'\n";
        let config = Config::builder().file(slow).enable_failover().build().unwrap();
        assert!(config.failover_policy().tolerated_silence() >= Duration::from_millis(1_250));
        let short = format!("{slow}[failover]\nhealth_check_interval = '500ms'\n");
        let error = Config::builder().file(&short).enable_failover().build().unwrap_err();
        assert!(error.to_string().contains("raise failover.health_check_interval to"), "{error}");
    }

    #[test]
    fn a_command_gets_a_long_lease_unless_the_timing_differs_from_the_defaults() {
        for (options, lease_ms) in [
            ("", 9_400),
            ("election.timing = 'fast'", 9_400),
            ("election.timing = 'wan'", 15_000),
            ("failover.health_check_interval = '500ms'", 9_400),
            ("failover.failure_threshold = 3", 9_400),
            ("failover.failure_threshold = 3\nfailover.health_check_interval = '500ms'", 9_400),
            ("election.timing = 'fast'\nfailover.health_check_interval = '250ms'", 9_400),
            ("failover.health_check_interval = '1s'", 3_000),
            ("failover.failure_threshold = 4", 2_000),
        ] {
            let file = format!("failover.command = 'serve'\n{options}");
            let config = Config::builder().file(&file).enable_failover().build().unwrap();
            assert_eq!(config.failover_policy().lease().as_millis(), lease_ms, "{options}");
        }
    }

    #[test]
    fn the_options_of_a_command_are_checked_and_its_text_is_never_shown() {
        let build =
            |options: &str| Config::builder().file(&format!("[failover]\n{options}")).build();
        for (options, error) in [
            ("stop = 'halt hunter2'", "apply to failover.command"),
            ("stop_timeout = '20s'", "apply to failover.command"),
            ("command = 'serve hunter2'\nstop = ' '", "failover.stop is empty"),
            ("command = 'serve hunter2'\nstop_timeout = 0", "above zero"),
            ("command = ['serve', 'hunter2']", "failover.command"),
            ("command = 'serve'\nstop = ['halt', 'hunter2']", "failover.stop"),
            ("command = 'serve hunter2", "line 2"),
        ] {
            let text = build(options).unwrap_err().to_string();
            assert!(text.contains(error) && !text.contains("hunter2"), "{options}: {text}");
        }
        let config =
            build("command = 'serve hunter2'\nstop = 'halt hunter2'\nstop_timeout = 20").unwrap();
        assert_eq!(config.failover.stop_timeout, Duration::from_secs(20));
        assert!(config.options().all(|option| !option.value.contains("hunter2")));
    }

    #[test]
    fn failover_enables_the_state_that_it_needs() {
        let on = [("FAILOVER_ENABLED", "true"), ("FAILOVER_ROLE", "primary")];
        let on = on.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let config = Config::builder().environment(on).build().unwrap();
        assert!(config.state.enabled && config.failover.role == FailoverRole::Primary);
        let file = "[failover]\nenabled = true\n";
        assert!(Config::builder().file(file).build().unwrap().state.enabled);
        let file = format!("{file}[state]\nenabled = false\n");
        let error = Config::builder().file(&file).build().unwrap_err();
        assert!(error.to_string().contains("state.enabled"), "{error}");
    }
}
