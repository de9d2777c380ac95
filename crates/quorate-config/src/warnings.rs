//! Warnings about settings that are valid, but probably a mistake.

use crate::config::Config;
#[cfg(feature = "health")]
use crate::derived::health_checks::configured_checks;
use crate::sources::layers::Origin;
use crate::tokens::shared_tokens;

impl Config {
    /// Warnings about settings that are valid, but probably a mistake. Each one names the fix.
    /// `NodeBuilder::start` logs them.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        let set =
            |name: &str| self.layers.origin(name).is_some_and(|origin| origin != Origin::Preset);
        let mut notes = Vec::new();
        let mut note = |text: &str| notes.push(text.to_owned());
        let cluster = &self.cluster;
        let has_failover = self.failover.enabled;
        if !self.finds_peers() && self.min_nodes() > 1 {
            note(
                "no seeds are set, so this node waits until another node finds it: set cluster.seeds, or \
                 set cluster.min_nodes to 1 for a cluster of this node alone",
            );
        }
        let is_elsewhere = |seed: &String| {
            let host = seed.rsplit_once(':').map_or(seed.as_str(), |(host, _)| host);
            let is_address = seed.parse::<std::net::SocketAddr>().is_ok();
            !is_address && !host.eq_ignore_ascii_case("localhost")
        };
        let published = cluster.advertise.as_deref().map(str::parse::<std::net::SocketAddr>);
        let is_hidden = match published {
            Some(published) => published.is_ok_and(|published| published.ip().is_loopback()),
            None => cluster.address.is_loopback(),
        };
        if is_hidden && cluster.seeds.iter().any(is_elsewhere) {
            note(
                "other machines cannot reach this node at 127.0.0.1: set cluster.address, or cluster.advertise \
                 if it is set, to an address or a host name of this machine",
            );
        }
        let failover =
            ["role", "command", "failure_threshold", "health_check_interval", "recovery_wait_time"];
        let is_set = failover.iter().any(|option| set(&format!("failover.{option}")));
        if !has_failover && (is_set || set("failover.auto_failover_enabled")) {
            note("failover is off, so its settings have no effect: set failover.enabled");
        }
        #[cfg(feature = "health")]
        if let Ok(checks) = configured_checks(self) {
            let checks_primary = checks.iter().any(|check| check.settings().primary_only);
            if checks_primary && !has_failover {
                note(
                    "failover is off, so a check with `primary_only` never runs: set failover.enabled",
                );
            }
            if !checks_primary && self.failover.command.is_some() {
                note(
                    "no check is marked as one of failover.command: give the check of that program \
                     `critical = true` and `primary_only = true`, so that it applies only while the program runs",
                );
            }
        }
        if self.health.enabled == Some(true) && self.health.checks.is_empty() {
            note(
                "health.enabled watches only the nodes, because no checks are set: name your services in \
                 health.checks",
            );
        }
        notes.extend(shared_tokens(self));
        notes
    }
}
