//! Builder for a configuration in code, combined with a file, the environment and flags.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use quorate_failover::{FailoverPolicy, FailoverRole};
use quorate_replication::ConsistencyLevel;
use toml::Value;

use crate::config::Config;
use crate::error::ConfigError;
use crate::missing_options::ProgramDefaults;
use crate::sections::election::Timing;
use crate::sections::ha::Preset;
use crate::sections::replication::ReplicationMode;
use crate::sources::layers::{Layers, Origin};

/// Collects settings; [`build`](Self::build) checks them.
///
/// Precedence, lowest first: default, preset, builder, file, environment, flag. The order of the calls does
/// not matter.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct ConfigBuilder {
    layers: Layers,
    program_defaults: ProgramDefaults,
    error: Option<ConfigError>,
}

impl Config {
    /// Starts from the defaults: everything disabled.
    pub fn builder() -> ConfigBuilder {
        ConfigBuilder::default()
    }
}

impl ConfigBuilder {
    fn with(mut self, name: &str, value: Value) -> Self {
        let result = self.layers.set(name, value, Origin::Builder);
        self.keep(result);
        self
    }

    fn keep(&mut self, result: Result<(), ConfigError>) {
        if let Err(error) = result {
            self.error.get_or_insert(error);
        }
    }

    /// The permanent node id, 1 to 64 characters of `[A-Za-z0-9._-]`.
    pub fn node_id(self, id: impl fmt::Display) -> Self {
        self.with("node.id", Value::String(id.to_string()))
    }

    /// The directory of the journal and snapshots; one per node.
    pub fn data_dir(self, directory: impl AsRef<Path>) -> Self {
        self.with("node.data_dir", path(directory))
    }

    /// Sets several options at once, for a number of nodes. Each other setting overrides the preset.
    pub fn preset(self, preset: Preset) -> Self {
        self.with("ha.preset", Value::String(preset.name().to_owned()))
    }

    /// Enables the shared state, and with it the cluster.
    pub fn enable_state(self) -> Self {
        self.with("state.enabled", Value::Boolean(true))
    }

    /// Enables failover, and with it the shared state.
    pub fn enable_failover(self) -> Self {
        self.enable_state().with("failover.enabled", Value::Boolean(true))
    }

    /// The part that this node takes in failover. Default secondary.
    pub fn failover_role(self, role: FailoverRole) -> Self {
        let name = match role {
            FailoverRole::Primary => "primary",
            FailoverRole::Standby => "standby",
            _ => "secondary",
        };
        self.with("failover.role", Value::String(name.to_owned()))
    }

    /// When the role of the primary moves. Give all nodes the same policy.
    pub fn failover_policy(self, policy: FailoverPolicy) -> Self {
        let FailoverPolicy {
            auto_failover_enabled,
            failure_threshold,
            health_check_interval,
            recovery_wait_time,
        } = policy;
        self.with("failover.auto_failover_enabled", Value::Boolean(auto_failover_enabled))
            .with("failover.failure_threshold", Value::Integer(failure_threshold.into()))
            .with("failover.health_check_interval", time(health_check_interval))
            .with("failover.recovery_wait_time", time(recovery_wait_time))
    }

    /// How the data is replicated, and the default consistency level of writes. Enables the shared state.
    pub fn replication(self, mode: ReplicationMode, consistency: ConsistencyLevel) -> Self {
        self.enable_state()
            .with("replication.mode", Value::String(mode.to_string()))
            .with("replication.consistency", Value::String(consistency.to_string()))
    }

    /// Enables the cluster.
    pub fn enable_cluster(self) -> Self {
        self.with("cluster.enabled", Value::Boolean(true))
    }

    /// The name of the cluster; nodes with another name are refused. Default `quorate`. Beyond loopback, a new
    /// node needs it unless it has gossip keys.
    pub fn cluster_name(self, name: impl Into<String>) -> Self {
        self.with("cluster.name", Value::String(name.into()))
    }

    /// The failure domain of this node, such as its availability zone, region or rack. If all nodes have one, the voters
    /// are spread so that the cluster survives the loss of a zone.
    pub fn zone(self, zone: impl Into<String>) -> Self {
        self.with("cluster.zone", Value::String(zone.into()))
    }

    /// The address and port of the cluster port. Default `127.0.0.1:7946`; port 0 picks a free one.
    pub fn bind(self, address: std::net::SocketAddr) -> Self {
        self.with("cluster.address", Value::String(address.ip().to_string()))
            .with("cluster.port", Value::Integer(address.port().into()))
    }

    /// The address and port of the HTTP API, which the crate `quorate-api` serves. Default `127.0.0.1:8080`; port
    /// 0 picks a free one.
    pub fn api_bind(self, address: std::net::SocketAddr) -> Self {
        self.with("api.address", Value::String(address.ip().to_string()))
            .with("api.port", Value::Integer(address.port().into()))
    }

    /// `host:port` under which clients reach the HTTP API, with its path if your server nests it under one.
    pub fn api_advertise(self, address: impl Into<String>) -> Self {
        self.with("api.advertise", Value::String(address.into()))
    }

    /// The token that every request to the HTTP API must carry, except for probes.
    pub fn api_token(self, token: impl Into<String>) -> Self {
        self.with("api.token", Value::String(token.into()))
    }

    /// A second token for the HTTP API, which permits only reads.
    pub fn api_read_token(self, token: impl Into<String>) -> Self {
        self.with("api.read_token", Value::String(token.into()))
    }

    /// Serves the HTTP API over TLS, with the certificate and key in these PEM files.
    pub fn api_tls(self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Self {
        self.with("api.tls_cert", path(certificate)).with("api.tls_key", path(key))
    }

    /// How long a stopping service still accepts connections while its readiness probe fails, so that load balancers
    /// can take it out first.
    pub fn drain_grace(self, grace: Duration) -> Self {
        self.with("api.drain_grace", time(grace))
    }

    /// The secret that remote clients must present, 16 to 256 bytes. Give all nodes the same one.
    pub fn client_token(self, token: impl Into<String>) -> Self {
        self.with("cluster.client_token", Value::String(token.into()))
    }

    /// Uses TLS on the cluster port. The PEM files hold the cluster's certificate authority, and the certificate and key
    /// of this node.
    pub fn tls(
        self,
        ca: impl AsRef<Path>,
        certificate: impl AsRef<Path>,
        key: impl AsRef<Path>,
    ) -> Self {
        self.with("cluster.tls_ca", path(ca))
            .with("cluster.tls_cert", path(certificate))
            .with("cluster.tls_key", path(key))
    }

    /// `host:port` under which peers reach this node. Default: the bound address.
    pub fn advertise(self, address: impl Into<String>) -> Self {
        self.with("cluster.advertise", Value::String(address.into()))
    }

    /// Allows a cluster port that is reachable from outside without encryption. Use it only in a
    /// network where you trust every host.
    pub fn insecure(self) -> Self {
        self.with("cluster.insecure", Value::Boolean(true))
    }

    /// `host:port` of nodes through which this node finds the cluster; the same list everywhere.
    /// With two or more seeds a new cluster waits for three nodes, unless
    /// [`min_nodes`](Self::min_nodes) is set.
    pub fn seeds<S: Into<String>>(self, seeds: impl IntoIterator<Item = S>) -> Self {
        let seeds = seeds.into_iter().map(|seed| Value::String(seed.into())).collect();
        self.with("cluster.seeds", Value::Array(seeds))
    }

    /// How many nodes create the cluster together. With 1 and no seeds, a node with an empty data
    /// directory creates a new cluster at once, even if its old cluster still exists. Beyond loopback,
    /// it does that only if you set 1 here.
    pub fn min_nodes(self, nodes: u32) -> Self {
        self.with("cluster.min_nodes", Value::Integer(nodes.into()))
    }

    /// Joins an existing cluster, and creates one only through `init`. Needs [`seeds`](Self::seeds).
    pub fn join(self) -> Self {
        self.with("cluster.join", Value::Boolean(true))
    }

    /// Makes this node ephemeral, like a pod of a Kubernetes Deployment: it starts with an empty directory, and hands over
    /// its vote and leaves the cluster when it stops. Needs [`seeds`](Self::seeds) or peer discovery.
    ///
    /// The data lives only as long as some node runs.
    /// [`ephemeral.md`](REPOSITORY/blob/HEAD/docs/operations/ephemeral.md) lists the limits.
    pub fn ephemeral(self) -> Self {
        self.with("cluster.ephemeral", Value::Boolean(true))
    }

    /// The election timing: a faster one detects the loss of a leader sooner, but tolerates less
    /// delay. Default `lan`.
    pub fn timing(self, timing: Timing) -> Self {
        self.with("election.timing", Value::String(timing.name().to_owned()))
    }

    /// Priority as leader, 0 to 255; a voter with a higher one campaigns earlier. Default 100.
    pub fn priority(self, priority: u8) -> Self {
        self.with("election.priority", Value::Integer(priority.into()))
    }

    /// Sets any option by its full name, as in `.option("cluster.stabilisation", "1s")`. Like the other setters, it
    /// yields to the [file](Self::file) and the [environment](Self::environment).
    /// [`options.md`](REPOSITORY/blob/HEAD/docs/reference/options.md) lists
    /// the options.
    pub fn option(mut self, name: &str, text: &str) -> Self {
        let result = self.layers.set_by_flag(name, text, Origin::Builder);
        self.keep(result);
        self
    }

    /// Adds the settings of a TOML file.
    pub fn file(mut self, text: &str) -> Self {
        let result = self.layers.file(text);
        self.keep(result);
        self
    }

    /// Adds environment variables; unknown ones are ignored.
    pub fn environment(mut self, variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let result = self.layers.environment(variables);
        self.keep(result);
        self
    }

    /// Adds a flag from the command line, which overrides all other sources. For a value that your code chooses, use
    /// [`option`](Self::option). `name` is the full name of an option, or a flag of `quorated`, such as `node_id`.
    pub fn flag(mut self, name: &str, text: &str) -> Self {
        let result = self.layers.set_by_flag(name, text, Origin::Flag);
        self.keep(result);
        self
    }

    /// Checks all settings together.
    ///
    /// # Errors
    ///
    /// The first problem; its text names the fix.
    pub fn build(self) -> Result<Config, ConfigError> {
        let built = match self.error {
            Some(error) => Err(error),
            None => Config::from_layers(self.layers, self.program_defaults),
        };
        built.map_err(shortened)
    }
}

/// Cuts the middle out of an error that quotes a large input. Its end names the option or the fix.
fn shortened(error: ConfigError) -> ConfigError {
    const CHARACTERS_MAX: usize = 4_000;
    const KEPT: usize = 200;
    let text = error.to_string();
    let length = text.chars().count();
    if length <= CHARACTERS_MAX {
        return error;
    }
    let end: String = text.chars().skip(length - KEPT).collect();
    ConfigError::Syntax(format!("{text:.KEPT$} … {end}"))
}

/// Adds the defaults of a program that starts nodes for its own users.
pub fn with_program_defaults(builder: ConfigBuilder, defaults: ProgramDefaults) -> ConfigBuilder {
    ConfigBuilder { program_defaults: defaults, ..builder }
}

fn path(path: impl AsRef<Path>) -> Value {
    Value::String(path.as_ref().display().to_string())
}

fn time(time: Duration) -> Value {
    Value::String(format!("{}ms", time.as_millis()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_in_code_yields_to_the_operator_but_a_flag_does_not() {
        const NAME: &str = "cluster.stabilisation";
        let seconds =
            |config: ConfigBuilder| config.build().unwrap().cluster.stabilisation.as_secs();
        let file = Config::builder().file("[cluster]\nstabilisation = \"7s\"");
        let variable = ("QUORATE__CLUSTER__STABILISATION".to_owned(), "9s".to_owned());
        let environment = Config::builder().environment([variable]);
        assert_eq!(seconds(Config::builder().option(NAME, "1s")), 1);
        assert_eq!(seconds(file.option(NAME, "1s")), 7);
        assert_eq!(seconds(environment.clone().option(NAME, "1s")), 9);
        assert_eq!(seconds(environment.flag(NAME, "1s")), 1);

        let typo = Config::builder().option("cluster.stabilisatio", "1s").build().unwrap_err();
        assert!(typo.to_string().contains(NAME), "{typo}");
    }

    #[test]
    fn each_setter_for_security_and_shutdown_sets_its_option() {
        let config = Config::builder()
            .api_token("the-token-that-writes")
            .api_read_token("the-token-that-reads")
            .client_token("the-token-of-clients")
            .api_advertise("shop:80/cluster")
            .api_tls("api.pem", "api.key")
            .tls("ca.pem", "node.pem", "node.key")
            .drain_grace(Duration::from_millis(1_500));
        let Config { api, cluster, .. } = config.build().unwrap();
        let tokens = [api.token, api.read_token, cluster.client_token]
            .map(|it| it.unwrap().reveal().to_owned());
        assert_eq!(
            tokens,
            ["the-token-that-writes", "the-token-that-reads", "the-token-of-clients"]
        );
        let files = [api.tls_cert, api.tls_key, cluster.tls_ca, cluster.tls_cert, cluster.tls_key];
        assert_eq!(
            files,
            ["api.pem", "api.key", "ca.pem", "node.pem", "node.key"].map(|it| Some(it.into()))
        );
        assert_eq!(
            (api.advertise.as_deref(), api.drain_grace.as_millis()),
            (Some("shop:80/cluster"), 1_500)
        );
    }
}
