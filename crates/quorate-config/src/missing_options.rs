//! The options that a node needs beyond loopback. They are reported together, so that one edit fixes them all.

use std::path::PathBuf;

use crate::config::Config;
use crate::error::ConfigError;
use crate::sections::api::ApiConfig;
use crate::sections::cluster::{ClusterConfig, PlainGossip};
use crate::sources::layers::Origin;

/// What a program such as the Python managers assumes where its user has set nothing.
#[derive(Debug, Clone, Default)]
pub struct ProgramDefaults {
    /// The data directory unless `node.data_dir` is set. It depends on the working directory.
    pub data_dir: Option<PathBuf>,
    /// Whether the user has asked for a cluster of one node, in another way than with `cluster.min_nodes`.
    pub is_standalone: bool,
}

/// What a program has plugged in that takes the place of an option.
#[derive(Debug, Clone, Copy, Default)]
pub struct PluggedIn {
    /// A disk, in place of the data directory.
    pub has_disk: bool,
    /// The first members, in place of seeds.
    pub has_initial_members: bool,
}

/// Checks that a node would not have to guess its cluster if its data directory were empty.
pub fn check_new_node(config: &Config, plugged_in: PluggedIn) -> Result<(), ConfigError> {
    refuse(config, missing_for_new_node(config, plugged_in))
}

/// Lets the default of `cluster.name` count as chosen, for a network that no other cluster can reach.
#[expect(clippy::missing_panics_doc, reason = "the option exists, and takes any text")]
pub fn accept_cluster_name(config: &mut Config) {
    let name = config.cluster.name.clone().into();
    config.layers.set("cluster.name", name, Origin::Builder).expect("the option takes any text");
}

impl Config {
    /// Checks that each port beyond loopback is protected, and has an address to publish.
    pub(crate) fn check_ports(&self) -> Result<(), ConfigError> {
        let mut missing = missing_for_cluster_port(self);
        missing.extend(missing_for_api(&self.api));
        if !missing.is_empty() {
            // Only the start knows whether the directory is empty, and this error keeps the node from getting there.
            missing.extend(missing_for_new_node(self, PluggedIn::default()));
        }
        refuse(self, missing)
    }
}

/// Something that is missing.
struct Missing {
    /// The problem and its fix, in the names of options.
    text: String,
    /// The methods of `ConfigBuilder` for that fix.
    setters: &'static str,
}

fn refuse(config: &Config, missing: Vec<Missing>) -> Result<(), ConfigError> {
    if missing.is_empty() {
        return Ok(());
    }
    let addresses = ["cluster.address", "api.address"];
    let is_in_code = addresses.iter().any(|name| config.origin(name) == Some(Origin::Builder));
    let spelled = |Missing { text, setters }| {
        if is_in_code { format!("{text} (in code: {setters})") } else { text }
    };
    Err(ConfigError::Incomplete { missing: missing.into_iter().map(spelled).collect() })
}

fn missing_for_cluster_port(config: &Config) -> Vec<Missing> {
    let ClusterConfig { address, insecure, advertise, tls_ca, .. } = &config.cluster;
    let mut missing = Vec::new();
    let is_protected = tls_ca.is_some() && config.cluster.has_keyring();
    if !address.is_loopback() && !insecure && !is_protected {
        missing.push(Missing {
            text: format!(
                "cluster.address {address} is reachable from outside, which needs encrypted gossip \
                 (cluster.keyring_file) and TLS (cluster.tls_ca, cluster.tls_cert, cluster.tls_key): set them, or set \
                 cluster.insecure = true to accept an open port in a network that you trust"
            ),
            setters: "`.tls(..)` and `.option(..)`, or `.insecure()`",
        });
    }
    if address.is_unspecified() && advertise.is_none() {
        missing.push(Missing {
            text: format!(
                "peers cannot connect to cluster.address {address}: set cluster.advertise to the host:port at which \
                 they reach this node"
            ),
            setters: "`.advertise(..)`",
        });
    }
    missing
}

fn missing_for_api(api: &ApiConfig) -> Vec<Missing> {
    let ApiConfig { address, insecure, advertise, tls_cert, token, .. } = api;
    let mut missing = Vec::new();
    let is_protected = tls_cert.is_some() && token.is_some();
    if !address.is_loopback() && !insecure && !is_protected {
        missing.push(Missing {
            text: format!(
                "api.address {address} is reachable from outside, which needs TLS (api.tls_cert, api.tls_key) and \
                 api.token: set them, bind to 127.0.0.1, or set api.insecure = true to accept an open port in a \
                 network that you trust"
            ),
            setters: "`.api_tls(..)` and `.api_token(..)`, or `.option(..)`",
        });
    }
    if address.is_unspecified() && advertise.is_none() {
        missing.push(Missing {
            text: format!(
                "clients cannot connect to api.address {address}: set api.advertise to the host:port at which they \
                 reach the API of this node"
            ),
            setters: "`.api_advertise(..)`",
        });
    }
    missing
}

fn missing_for_new_node(config: &Config, plugged_in: PluggedIn) -> Vec<Missing> {
    if config.cluster.address.is_loopback() {
        return Vec::new();
    }
    let peers = missing_peers(config).filter(|_| !plugged_in.has_initial_members);
    let data_dir = missing_data_dir(config).filter(|_| !plugged_in.has_disk);
    let feature = (!config.cluster_enabled()).then(|| Missing {
        text: "nothing is enabled: set state.enabled = true".to_owned(),
        setters: "`.enable_state()`",
    });
    [missing_name(config), peers, data_dir, feature].into_iter().flatten().collect()
}

fn missing_name(config: &Config) -> Option<Missing> {
    let cluster = &config.cluster;
    let default = ClusterConfig::default().name;
    // A program may also have changed the public field.
    let is_named = config.origin("cluster.name").is_some() || cluster.name != default;
    let is_separated = cluster.has_keyring() && cluster.plain == PlainGossip::Refused;
    (!is_named && !is_separated).then(|| Missing {
        text: format!(
            "a new node without gossip keys would join any unnamed cluster that reaches its address: set cluster.name \
             to a name of this cluster alone, or to `{default}` if it joins an existing cluster that has no name"
        ),
        setters: "`.cluster_name(..)`",
    })
}

fn missing_peers(config: &Config) -> Option<Missing> {
    if config.finds_peers() {
        return None;
    }
    let text =
        "a new node needs a way to find its peers: set cluster.seeds to the nodes of the cluster";
    if config.cluster.ephemeral {
        let setters = "`.seeds(..)`, or `NodeBuilder::peers`";
        return Some(Missing { text: text.to_owned(), setters });
    }
    let is_alone = match config.cluster.min_nodes {
        Some(min_nodes) => min_nodes == 1,
        None => config.program_defaults.is_standalone,
    };
    (!is_alone).then(|| Missing {
        text: format!("{text}, or set cluster.min_nodes = 1 for a cluster of this node alone"),
        setters: "`.seeds(..)` or `NodeBuilder::peers`, or `.min_nodes(1)`",
    })
}

fn missing_data_dir(config: &Config) -> Option<Missing> {
    let is_default = config.origin("node.data_dir").is_none()
        && config.node.data_dir == config.program_defaults.data_dir;
    // An ephemeral node may lose its directory, and an arbiter has none.
    if !is_default || config.cluster.ephemeral || config.arbiter.key.is_some() {
        return None;
    }
    let text = match &config.node.data_dir {
        None => "node.data_dir is not set: give this node a directory of its own".to_owned(),
        Some(default) => format!(
            "a new node doesn't use the default directory {}, which changes with the working directory: set \
             node.data_dir to an absolute path, which must lead to its data if this node has run before",
            default.display()
        ),
    };
    Some(Missing { text, setters: "`.data_dir(..)`" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builder::{ConfigBuilder, with_program_defaults};

    const NAME: &str = "set cluster.name";
    const PEERS: &str = "set cluster.seeds";
    const DIRECTORY: &str = "node.data_dir";

    /// The fixes that a new node is told, of those above.
    fn fixes(config: ConfigBuilder, plugged_in: PluggedIn) -> Vec<&'static str> {
        let refused = check_new_node(&config.build().unwrap(), plugged_in).err();
        let text = refused.map_or_default(|error| error.to_string());
        [NAME, PEERS, DIRECTORY].into_iter().filter(|fix| text.contains(fix)).collect()
    }

    fn open(options: &str) -> ConfigBuilder {
        Config::builder().file("bind = '10.0.0.1'\ninsecure-cluster = true").file(options)
    }

    #[test]
    fn a_new_node_is_told_exactly_what_it_lacks() {
        for (options, expected) in [
            ("", &[NAME, PEERS, DIRECTORY][..]),
            ("cluster.name = 'quorate'", &[PEERS, DIRECTORY]),
            ("cluster.keyring_file = 'keys'", &[PEERS, DIRECTORY]),
            ("cluster = { keyring_file = 'keys', plain = 'accepted' }", &[NAME, PEERS, DIRECTORY]),
            ("seeds = '10.0.0.2'", &[NAME, DIRECTORY]),
            ("store.uses = 'peers'", &[NAME, DIRECTORY]),
            ("min_nodes = 1", &[NAME, DIRECTORY]),
            ("min_nodes = 2", &[NAME, PEERS, DIRECTORY]),
            ("preset = 'full_ha'", &[NAME, PEERS, DIRECTORY]),
            ("data_dir = 'data'", &[NAME, PEERS]),
            ("ephemeral = true\nmin_nodes = 1", &[NAME, PEERS]),
            (
                "witness = true\nseeds = '10.0.0.2'\narbiter = { key = 'k', seeds = '10.0.0.3' }",
                &[NAME],
            ),
            ("cluster.address = '127.0.0.1'", &[]),
        ] {
            assert_eq!(fixes(open(options), PluggedIn::default()), expected, "{options}");
        }
        let plugged_in = PluggedIn { has_disk: true, has_initial_members: true };
        assert_eq!(fixes(open(""), plugged_in), [NAME]);
    }

    #[test]
    fn a_program_may_stand_alone_but_its_default_directory_is_not_set() {
        let defaults = ProgramDefaults { data_dir: Some("here/7946".into()), is_standalone: true };
        let program = |options| with_program_defaults(open(options), defaults.clone());
        assert_eq!(program("").build().unwrap().node.data_dir, Some("here/7946".into()));
        for (options, expected) in [
            ("", &[NAME, DIRECTORY][..]),
            ("data_dir = 'here/7946'", &[NAME]),
            ("preset = 'full_ha'", &[NAME, PEERS, DIRECTORY]),
        ] {
            assert_eq!(fixes(program(options), PluggedIn::default()), expected, "{options}");
        }
    }

    #[test]
    fn one_error_lists_the_ports_and_the_needs_of_a_new_node() {
        let everywhere = "0.0.0.0:7946".parse().unwrap();
        let in_code = Config::builder().bind(everywhere).api_bind(everywhere);
        let in_code = in_code.build().unwrap_err().to_string();
        let in_file = Config::builder().file("bind = '0.0.0.0'\napi-bind = '0.0.0.0'");
        let in_file = in_file.build().unwrap_err().to_string();
        for (option, setter) in [
            ("cluster.insecure", ".insecure()"),
            ("cluster.advertise", ".advertise("),
            ("api.insecure", ".api_token("),
            ("api.advertise", ".api_advertise("),
            ("or to `quorate`", ".cluster_name("),
            ("cluster.min_nodes = 1", ".min_nodes(1)"),
            ("node.data_dir", ".data_dir("),
        ] {
            assert!(in_code.contains(option) && in_code.contains(setter), "{in_code}");
            assert!(in_file.contains(option) && !in_file.contains(setter), "{in_file}");
        }
        // Unlike the setter, the flag `bind` enables the state.
        assert!(in_code.contains("state.enabled") && !in_file.contains("state.enabled"));
    }
}
