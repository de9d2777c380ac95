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
        match health_check_interval {
            None => policy.for_elections(election_max),
            Some(_) => policy,
        }
    }
}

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
