//! Validation: checks that the options of a configuration are consistent with each other.

use std::net::SocketAddr;

use quorate_core::Durability;
use quorate_failover::HANDOVER;

use crate::config::Config;
#[cfg(feature = "tokio")]
use crate::derived::keyring::keyring_of_config;
use crate::error::ConfigError;
use crate::sections::cluster::{ClusterConfig, PlainGossip};
use crate::sections::failover::FailoverConfig;
use crate::sections::replication::ReplicationMode;
use crate::tokens::check_tokens;

impl Config {
    /// Validates the options again, after a change of the public fields.
    ///
    /// # Errors
    ///
    /// The first inconsistency, with its fix.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.state.enabled && self.cluster.enabled == Some(false) {
            return Err(ConfigError::ClusterOff);
        }
        self.cluster.check_zone()?;
        self.check_ephemeral()?;
        self.check_timing()?;
        self.check_membership()?;
        self.check_replication_mode()?;
        self.check_bootstrap()?;
        self.check_arbiter()?;
        self.check_store()?;
        self.check_health()?;
        self.limits.check()?;
        self.check_gossip_keys()?;
        check_tokens(self)?;
        self.check_tls()?;
        self.check_ports()?;
        self.check_published_address()
    }

    fn check_failover_stop(&self) -> Result<(), ConfigError> {
        let FailoverConfig { command, stop, stop_timeout, .. } = &self.failover;
        let problem = if command.is_none() && (stop.is_some() || *stop_timeout != HANDOVER) {
            "failover.stop and failover.stop_timeout apply to failover.command: set that, or remove them"
        } else if stop_timeout.is_zero() || stop_timeout.as_secs() > 3_600 {
            "failover.stop_timeout must be above zero, and at most 1 h"
        } else {
            return Ok(());
        };
        Err(ConfigError::Syntax(problem.to_owned()))
    }

    /// Checks elections, and the parts whose timing depends on them: failover, replication and the leader lease.
    fn check_timing(&self) -> Result<(), ConfigError> {
        self.election_config().validate()?;
        if self.failover.enabled {
            if !self.state.enabled {
                return Err(ConfigError::FailoverWithoutState);
            }
            self.failover_policy().check_with_elections(self.election_config().election_max)?;
        }
        self.check_failover_stop()?;
        self.replication_config().validate()?;
        let lease = self.lease();
        let timeout_min = self.election_config().election_min;
        if lease > timeout_min {
            return Err(ConfigError::LeaseTooLong { lease, timeout_min });
        }
        if self.election.drift > DRIFT_MAX {
            return Err(ConfigError::Drift(self.election.drift));
        }
        Ok(())
    }

    fn check_membership(&self) -> Result<(), ConfigError> {
        let max_voters = self.cluster.max_voters;
        if max_voters.is_multiple_of(2) || max_voters > 7 {
            return Err(ConfigError::MaxVoters(max_voters));
        }
        let ClusterConfig { stabilisation, replace_after, .. } = self.cluster;
        if stabilisation.is_zero() || replace_after < stabilisation {
            return Err(ConfigError::ReplacedTooSoon { stabilisation, replace_after });
        }
        // Port 0 is replaced by a free port before it is published.
        let bound = SocketAddr::new(self.cluster.address, self.cluster.port.max(1));
        self.membership_config(&bound.to_string()).validate()?;
        Ok(())
    }

    fn check_replication_mode(&self) -> Result<(), ConfigError> {
        let is_merged = self.replication.mode == ReplicationMode::MultiMaster;
        if is_merged && !cfg!(feature = "multi-master") {
            let key = "replication.mode".to_owned();
            let part = "feature `multi-master`".to_owned();
            return Err(ConfigError::NotInThisVersion { key, part });
        }
        Ok(())
    }

    const fn check_store(&self) -> Result<(), ConfigError> {
        if self.store.url.is_some() && self.store.uses.is_empty() {
            let fix = "say what `store.url` is for: peers, leader or failover";
            return Err(ConfigError::Missing { key: "store.uses", fix });
        }
        Ok(())
    }

    fn check_gossip_keys(&self) -> Result<(), ConfigError> {
        if !self.cluster.keyring.is_empty() && self.cluster.keyring_file.is_some() {
            return Err(ConfigError::TwoKeyrings);
        }
        #[cfg(feature = "tokio")]
        keyring_of_config(self)?;
        if self.cluster.plain != PlainGossip::Refused && !self.cluster.has_keyring() {
            return Err(ConfigError::PlainWithoutKeyring);
        }
        Ok(())
    }

    fn check_tls(&self) -> Result<(), ConfigError> {
        let ClusterConfig { tls_ca, tls_cert, tls_key, .. } = &self.cluster;
        let cluster = [
            ("cluster.tls_ca", tls_ca),
            ("cluster.tls_cert", tls_cert),
            ("cluster.tls_key", tls_key),
        ];
        let api = [("api.tls_cert", &self.api.tls_cert), ("api.tls_key", &self.api.tls_key)];
        for files in [&cluster[..], &api[..]] {
            let missing = files.iter().find(|(_, file)| file.is_none());
            let uses_tls = files.iter().any(|(_, file)| file.is_some());
            if uses_tls && let Some((key, _)) = missing {
                return Err(ConfigError::Missing { key, fix: "TLS needs all of its files" });
            }
        }
        Ok(())
    }

    fn check_bootstrap(&self) -> Result<(), ConfigError> {
        let ClusterConfig { join, witness, observer, max_voters, .. } = self.cluster;
        let is_alone = !self.finds_peers();
        if witness && is_alone {
            return Err(ConfigError::WitnessAlone);
        }
        if observer && (is_alone || witness) {
            return Err(ConfigError::ObserverVotes);
        }
        if join && is_alone {
            return Err(ConfigError::JoinAlone);
        }
        if join
            && let Some(min_nodes) = self.cluster.min_nodes
            && min_nodes != 1
        {
            return Err(ConfigError::JoinFounds { min_nodes });
        }
        let min_nodes = self.min_nodes();
        if min_nodes > max_voters || min_nodes == 0 {
            return Err(ConfigError::MinNodes { min_nodes, max_voters });
        }
        Ok(())
    }

    fn check_arbiter(&self) -> Result<(), ConfigError> {
        let missing = |key, fix| Err(ConfigError::Missing { key, fix });
        match (&self.arbiter.key, self.arbiter.seeds.is_empty()) {
            (None, false) => missing("arbiter.key", "name a key that only this arbiter uses"),
            (Some(_), true) => {
                missing("arbiter.seeds", "name cluster ports of the cluster that has the key")
            }
            (Some(_), false) if !self.cluster.witness => Err(ConfigError::ArbiterWithData),
            (Some(_), false) if self.node.data_dir.is_some() => {
                Err(ConfigError::ArbiterWithDataDir)
            }
            (Some(_), false) if self.replication.durability == Durability::Memory => {
                Err(ConfigError::ArbiterInMemory)
            }
            (None, true) | (Some(_), false) => Ok(()),
        }
    }

    /// Checks that the seeds can connect back to this node.
    fn check_published_address(&self) -> Result<(), ConfigError> {
        let address = self.cluster.address;
        // Names are not resolved here, so only addresses are checked.
        let mut seeds =
            self.cluster.seeds.iter().filter_map(|seed| seed.parse::<SocketAddr>().ok());
        let elsewhere = seeds.find(|seed| !seed.ip().is_loopback());
        if let Some(advertise) = &self.cluster.advertise {
            let published = advertise.parse::<SocketAddr>().map(|published| published.ip());
            let is_wrong = published.is_ok_and(|published| {
                published.is_unspecified() || published.is_loopback() && elsewhere.is_some()
            });
            let advertise = advertise.clone();
            return if is_wrong { Err(ConfigError::WrongAdvertise { advertise }) } else { Ok(()) };
        }
        if address.is_loopback()
            && let Some(seed) = elsewhere
        {
            return Err(ConfigError::SeedsElsewhere { seed, address });
        }
        Ok(())
    }
}

/// A clock that drifts more than this is broken.
const DRIFT_MAX: u32 = 500_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builder::ConfigBuilder;

    /// The error text for a file with this text.
    fn refused(text: &str) -> String {
        Config::builder().file(text).build().unwrap_err().to_string()
    }

    #[test]
    fn a_joining_node_creates_no_cluster() {
        let seeds = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"];
        let config = Config::builder().seeds(seeds).join();
        let first_members =
            |config: ConfigBuilder| config.build().unwrap().bootstrap_config().min_nodes;
        assert_eq!(first_members(config.clone()), 1);
        assert_eq!(first_members(config.clone().min_nodes(1)), 1);
        let error = config.min_nodes(3).build().unwrap_err().to_string();
        assert!(
            error.contains("cluster.min_nodes = 3") && error.contains("cluster.join"),
            "{error}"
        );
        let error = refused("[cluster]\njoin = true\n");
        assert!(error.contains("cluster.seeds"), "{error}");
    }

    #[test]
    fn environment_variables_set_their_options() {
        let build = |variables: &[(&str, &str)]| {
            let owned = variables.iter().map(|(name, text)| ((*name).into(), (*text).into()));
            Config::builder().environment(owned.collect::<Vec<(String, String)>>()).build()
        };
        let on = build(&[("REPLICATION_ENABLED", "true"), ("REPLICATION_MODE", "master_slave")]);
        assert!(on.unwrap().cluster_enabled(), "it needs the cluster");
        for off in ["", "false", "0", "no", "off"] {
            let config = build(&[("REPLICATION_ENABLED", off), ("FAILOVER_ENABLED", off)]);
            assert!(!config.unwrap().cluster_enabled(), "{off}");
        }
        match build(&[("REPLICATION_MODE", "Multi-Master")]) {
            Ok(config) => assert_eq!(config.replication.mode, ReplicationMode::MultiMaster),
            // Without the feature `multi-master`.
            Err(error) => assert!(matches!(error, ConfigError::NotInThisVersion { .. }), "{error}"),
        }
    }

    #[test]
    fn three_machines_are_set_up_in_code() {
        let config = Config::builder().bind("10.0.0.1:7946".parse().unwrap());
        let config = config.seeds(["10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"]);
        let error = config.clone().build().unwrap_err().to_string();
        assert!(error.contains("set cluster.insecure"), "{error}");
        assert!(config.clone().insecure().build().is_ok());
        let config = config.bind("0.0.0.0:7946".parse().unwrap()).insecure();
        let error = config.clone().build().unwrap_err().to_string();
        assert!(error.contains("set cluster.advertise"), "{error}");
        assert!(config.advertise("10.0.0.1:7946").build().is_ok());
    }

    #[test]
    fn the_cap_takes_a_size_as_people_write_it() {
        for (text, bytes) in [
            ("8GiB", 8 << 30),
            ("1.5 gib", 3 << 29),
            ("512Mi", 512 << 20),
            ("2 GB", 2_000_000_000),
            ("100M", 100_000_000),
            ("2097152", 2 << 20),
        ] {
            let config = Config::builder().flag("limits.state_bytes", text).build().unwrap();
            assert_eq!(config.limits.state_bytes, bytes, "{text}");
        }
    }

    #[test]
    fn every_source_refuses_the_ambiguous_unit_of_a_duration() {
        let variable = [("FAILOVER_RECOVERY_WAIT_TIME".to_owned(), "10M".to_owned())];
        for config in [
            Config::builder().file("cluster.replace_after = '10M'"),
            Config::builder().flag("cluster.replace_after", "10 M"),
            Config::builder().environment(variable),
            Config::builder().file("[health.checks.db]\nexec = 'true'\nevery = '10M'"),
        ] {
            let error = config.build().unwrap_err().to_string();
            assert!(error.contains("`m` for minutes"), "{error}");
        }
    }

    #[test]
    fn errors_name_existing_options() {
        for (text, part) in [
            ("[election]\ntimeout_min = '1ms'\n", "raise election.timeout_min to 150ms"),
            ("[election]\ntimeout_max = '151ms'\n", "raise election.timeout_max to 200ms"),
            ("[election]\nheartbeat = '0s'\n", "set election.heartbeat to 50ms"),
            ("[election]\nstabilisation = '1ms'\n", "raise election.stabilisation to 300ms"),
            ("[limits]\nstate_bytes = '9GiB'\n", "a size from 1MiB to 8GiB"),
            ("[limits]\nmemory_bytes = 512\n", "at least 64MiB, or 0 for no limit"),
            ("[limits]\nstate_bytes = 512\n", "a size from 1MiB to 8GiB"),
            ("[limits]\nstate_bytes = 'lots'\n", "a size, such as 2GiB"),
            ("[storage]\ncompact_bytes = 0\n", "`storage.compact_bytes` is zero"),
            (
                "[replication]\nsingle_copy_after = '0s'\n",
                "`replication.single_copy_after` is zero",
            ),
            ("[cluster]\nname = ''\n", "[cluster] name is empty"),
        ] {
            let error = refused(text);
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn members_are_not_replaced_at_once() {
        for (stabilisation, replace_after) in [("0s", "60s"), ("0s", "0s"), ("5s", "4s")] {
            let error = refused(&format!(
                "[cluster]\nstabilisation = '{stabilisation}'\nreplace_after = '{replace_after}'\n"
            ));
            assert!(error.contains("cluster.stabilisation <= cluster.replace_after"), "{error}");
        }
        let equal = "[cluster]\nstabilisation = '1s'\nreplace_after = '1s'\n";
        assert!(Config::builder().file(equal).build().is_ok());
    }

    #[test]
    fn an_open_api_needs_an_explicit_setting() {
        let error = refused("[api]\naddress = '10.0.0.1'\n");
        assert!(error.contains("set api.insecure"), "{error}");
        let error = refused("[api]\naddress = '0.0.0.0'\ninsecure = true\n");
        assert!(error.contains("set api.advertise"), "{error}");
        let open = "[api]\naddress = '0.0.0.0'\ninsecure = true\nadvertise = 'a.example:80'\n";
        assert!(Config::builder().file(open).build().is_ok());
    }

    #[test]
    fn a_port_with_encryption_may_be_open() {
        let tls = "tls_ca = 'ca'\ntls_cert = 'cert'\ntls_key = 'key'\n";
        let open = format!("[cluster]\naddress = '10.0.0.1'\n{tls}");
        let error = refused(&open);
        assert!(error.contains("cluster.keyring_file"), "gossip would be open: {error}");
        let config = Config::builder().file(&format!("{open}keyring_file = 'keys'\n"));
        assert!(config.build().is_ok());
        assert!(refused("[cluster]\ntls_ca = 'ca'\n").contains("cluster.tls_cert"));
        let open = "[api]\naddress = '10.0.0.1'\ntls_cert = 'cert'\ntls_key = 'key'\n";
        assert!(refused(open).contains("api.token"), "everybody could write");
        let config = Config::builder().file(&format!("{open}token = '{}'\n", "t".repeat(16)));
        assert!(config.build().is_ok());
        assert!(refused("[api]\ntls_key = 'key'\n").contains("api.tls_cert"));
    }

    #[test]
    fn a_loopback_api_address_is_not_published_to_other_machines() {
        let published = |config: ConfigBuilder, bound: &str| {
            config.build().unwrap().api_address(bound.parse().unwrap())
        };
        let here = Config::builder();
        assert_eq!(
            published(here.clone(), "127.0.0.1:80"),
            "127.0.0.1:80",
            "all are on one machine"
        );
        let apart = here.bind("10.0.0.1:7946".parse().unwrap()).insecure();
        assert_eq!(published(apart.clone(), "127.0.0.1:80"), "");
        assert_eq!(published(apart.clone(), "10.0.0.1:80"), "10.0.0.1:80");
        let proxied = apart.flag("api.advertise", "a.example:80");
        assert_eq!(published(proxied, "127.0.0.1:80"), "a.example:80");
        let below = Config::builder().flag("api.advertise", "http://10.0.0.1:3000/cluster/");
        assert_eq!(published(below, "127.0.0.1:80"), "10.0.0.1:3000/cluster");
    }

    #[test]
    fn a_node_that_others_cannot_answer_is_refused() {
        let seeds = |seeds: &[&str]| Config::builder().seeds(seeds.iter().copied());
        let config = seeds(&["127.0.0.1:7946", "10.0.0.2:7946"]);
        let error = config.clone().build().unwrap_err().to_string();
        assert!(
            ["10.0.0.2", "cluster.address", "cluster.advertise"]
                .iter()
                .all(|it| error.contains(it)),
            "{error}"
        );
        assert!(config.advertise("10.0.0.1:7946").build().is_ok(), "the seeds can connect back");
        let everywhere = || Config::builder().bind("0.0.0.0:7946".parse().unwrap()).insecure();
        for (advertise, seed, is_right) in [
            ("0.0.0.0:7946", "n2:7946", false),
            ("[::]:7946", "n2:7946", false),
            ("127.0.0.1:7946", "10.0.0.2:7946", false),
            ("[::1]:7946", "10.0.0.2:7946", false),
            ("127.0.0.1:7946", "127.0.0.1:7947", true),
            ("n1:7946", "10.0.0.2:7946", true),
            ("10.0.0.1:7946", "10.0.0.2:7946", true),
            ("[0.0.0.0]:7946", "n2:7946", false),
        ] {
            let built = everywhere().advertise(advertise).seeds([seed]).build();
            let error = built.err().map_or_else(String::new, |error| error.to_string());
            assert_eq!(error.contains("cluster.advertise"), !is_right, "{advertise}: {error}");
        }
        for (typed, used) in
            [("[10.0.0.1]:7946", "10.0.0.1:7946"), ("[fd00::1]:7946", "[fd00::1]:7946")]
        {
            let built = everywhere().advertise(typed).build().unwrap();
            assert_eq!(built.cluster.advertise.as_deref(), Some(used));
        }
        assert!(seeds(&["127.0.0.2:7946", "[::1]:7946", "b.example:7946"]).build().is_ok());
    }
}
