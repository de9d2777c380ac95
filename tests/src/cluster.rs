//! A cluster of real `quorated` processes on loopback.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use crate::client::Client;
use crate::clock::{PATIENCE, wait_until};
use crate::network::Network;
use crate::ports::free_port;
use crate::process::Daemon;
use crate::programs::binary;

/// The options of a cluster.
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// The number of nodes.
    pub nodes: usize,
    /// The timing preset. It is `wan` by default, so that a pause of a second changes neither the
    /// leader nor the primary. With `None`, `file` or the default of `quorated` applies.
    pub preset: Option<String>,
    /// The text of a configuration file for all nodes, in place of `--min-nodes`.
    pub file: Option<String>,
    /// The cluster's name.
    pub name: String,
    /// Additional flags for every node.
    pub flags: Vec<String>,
    /// Environment variables for every node.
    pub variables: Vec<(String, String)>,
    /// A command that prepares the process and then executes its arguments, such as `setpriv`.
    pub launcher: Vec<String>,
    /// A `ulimit` for each node; see [`Daemon::start`].
    pub limit: Option<String>,
    /// The `quorated` to run; by default that of [`binary`].
    pub binary: Option<PathBuf>,
    /// The seed of a [`Network`] between the nodes. With `None` they connect directly.
    pub network: Option<u64>,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            nodes: 3,
            preset: Some("wan".into()),
            file: None,
            name: "test".into(),
            flags: Vec::new(),
            variables: Vec::new(),
            launcher: Vec::new(),
            limit: None,
            binary: None,
            network: None,
        }
    }
}

impl ClusterOptions {
    /// The default options, with this number of nodes.
    #[must_use]
    pub fn of(nodes: usize) -> Self {
        Self { nodes, ..Self::default() }
    }

    /// The same options with another timing preset. Short timeouts suit only tests that expect
    /// elections at any moment.
    #[must_use]
    pub fn with_preset(self, preset: &str) -> Self {
        Self { preset: Some(preset.to_owned()), ..self }
    }

    /// The same options with these additional flags for every node.
    #[must_use]
    pub fn with_flags(self, flags: &[&str]) -> Self {
        Self { flags: flags.iter().map(ToString::to_string).collect(), ..self }
    }
}

/// A node: its addresses, its directory, and its process while it runs.
#[derive(Debug)]
struct NodeSlot {
    id: String,
    /// The address to which the cluster port is bound.
    cluster: String,
    /// The address that the other nodes use.
    advertised: String,
    api: String,
    directory: PathBuf,
    daemon: Option<Daemon>,
}

/// A cluster of real processes. Dropping it kills them and removes their data directories.
#[derive(Debug)]
pub struct Cluster {
    options: ClusterOptions,
    slots: Vec<NodeSlot>,
    seeds: String,
    network: Option<Network>,
    directory: TempDir,
}

impl Cluster {
    /// Starts all nodes, and returns before they have formed a cluster.
    pub fn start(options: ClusterOptions) -> io::Result<Self> {
        let mut cluster = Self::prepare(options)?;
        for node in 0..cluster.slots.len() {
            cluster.start_node(node)?;
        }
        Ok(cluster)
    }

    /// Chooses ports and data directories, without starting a node.
    pub fn prepare(options: ClusterOptions) -> io::Result<Self> {
        let directory = tempfile::Builder::new().prefix("quorate-").tempdir()?;
        let network = options.network.map(Network::new).transpose()?;
        let mut cluster =
            Self { options, slots: Vec::new(), seeds: String::new(), network, directory };
        for _ in 0..cluster.options.nodes {
            cluster.add_node()?;
        }
        let seeds: Vec<&str> = cluster.slots.iter().map(|slot| slot.advertised.as_str()).collect();
        cluster.seeds = seeds.join(",");
        if let Some(text) = &cluster.options.file {
            std::fs::write(cluster.config_file(), text)?;
        }
        Ok(cluster)
    }

    /// The same cluster, whose nodes will start without seeds.
    #[must_use]
    pub fn without_seeds(mut self) -> Self {
        self.seeds.clear();
        self
    }

    /// The network between the nodes.
    ///
    /// # Panics
    ///
    /// Without [`ClusterOptions::network`].
    #[must_use]
    pub const fn network(&self) -> &Network {
        self.network.as_ref().expect("the options ask for one")
    }

    /// Changes the cluster port of a stopped node, and returns the old address. The seed lists keep
    /// the old address, and so does the network.
    pub fn move_node(&mut self, node: usize) -> io::Result<String> {
        let slot = &mut self.slots[node];
        let old = slot.advertised.clone();
        (slot.cluster, slot.advertised) = port(self.network.as_ref(), &slot.id)?;
        Ok(old)
    }

    /// Adds a stopped node with the same seeds, and returns its number. The node itself is not a
    /// seed.
    pub fn add_node(&mut self) -> io::Result<usize> {
        let id = format!("n{}", self.slots.len() + 1);
        let (cluster, advertised) = port(self.network.as_ref(), &id)?;
        let api = format!("127.0.0.1:{}", free_port());
        let directory = self.directory.path().join(&id);
        self.slots.push(NodeSlot { id, cluster, advertised, api, directory, daemon: None });
        Ok(self.slots.len() - 1)
    }

    /// The flags of a node.
    #[must_use]
    pub fn flags(&self, node: usize) -> Vec<String> {
        let slot = &self.slots[node];
        let directory = slot.directory.display().to_string();
        let min_nodes = self.options.nodes.to_string();
        let pairs = [
            ("--node-id", slot.id.as_str()),
            ("--cluster-name", &self.options.name),
            ("--data-dir", &directory),
            ("--bind", &slot.cluster),
            ("--advertise", &slot.advertised),
            ("--api-bind", &slot.api),
        ];
        let file = self.options.file.as_ref().map(|_| self.config_file().display().to_string());
        let size = match &file {
            Some(file) => ("--config", file.as_str()),
            None => ("--min-nodes", min_nodes.as_str()),
        };
        let preset = self.options.preset.as_deref().map(|preset| ("--preset", preset));
        // Without seeds, a single node creates a cluster at once.
        let seeds = (self.slots.len() > 1 && !self.seeds.is_empty())
            .then_some(("--seeds", self.seeds.as_str()));
        let pairs = pairs.into_iter().chain([size]).chain(preset).chain(seeds);
        let pairs = pairs.flat_map(|(name, value)| [name.into(), value.into()]);
        pairs.chain(self.options.flags.iter().cloned()).collect()
    }

    /// Sets the `quorated` for future starts; `None` for that of [`binary`].
    pub fn install(&mut self, binary: Option<PathBuf>) {
        self.options.binary = binary;
    }

    /// Starts a stopped node.
    pub fn start_node(&mut self, node: usize) -> io::Result<()> {
        self.start_node_with(node, &[])
    }

    /// Starts a node with additional flags. They replace flags with the same name.
    pub fn start_node_with(&mut self, node: usize, flags: &[String]) -> io::Result<()> {
        let mut all = self.flags(node);
        for pair in flags.chunks(2) {
            match all.iter().position(|flag| *flag == pair[0]) {
                Some(at) => all[at + 1].clone_from(&pair[1]),
                None => all.extend_from_slice(pair),
            }
        }
        let command = [self.command(), all].concat();
        let program = Path::new(&command[0]);
        let limit = self.options.limit.as_deref();
        let daemon = Daemon::start(program, &command[1..], &self.log_file(node), limit)?;
        self.slots[node].daemon = Some(daemon);
        Ok(())
    }

    /// The command that starts a node, without its flags.
    fn command(&self) -> Vec<String> {
        let mut command = self.options.launcher.clone();
        if !self.options.variables.is_empty() {
            let variables = self.options.variables.iter();
            command.push("env".to_owned());
            command.extend(variables.map(|(name, value)| format!("{name}={value}")));
        }
        let program = self.options.binary.clone().unwrap_or_else(binary);
        command.push(program.display().to_string());
        command
    }

    fn config_file(&self) -> PathBuf {
        self.directory.path().join("quorate.toml")
    }

    fn log_file(&self, node: usize) -> PathBuf {
        self.directory.path().join(format!("{}.log", self.slots[node].id))
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, node: usize) {
        if let Some(mut daemon) = self.slots[node].daemon.take() {
            daemon.kill();
        }
    }

    /// The process of a node, if the node was started and not killed.
    pub fn daemon(&mut self, node: usize) -> Option<&mut Daemon> {
        self.slots[node].daemon.as_mut()
    }

    /// The process ids of the running nodes.
    #[must_use]
    pub fn pids(&self) -> Vec<u32> {
        self.slots.iter().filter_map(|slot| slot.daemon.as_ref()).map(Daemon::pid).collect()
    }

    /// The number of nodes, running or not.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether the cluster has no node.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// The running nodes.
    #[must_use]
    pub fn running(&self) -> Vec<usize> {
        (0..self.len()).filter(|node| self.slots[*node].daemon.is_some()).collect()
    }

    /// The id of a node.
    #[must_use]
    pub fn id(&self, node: usize) -> &str {
        &self.slots[node].id
    }

    /// The cluster port of a node, `host:port`, as the other nodes reach it.
    #[must_use]
    pub fn cluster_address(&self, node: usize) -> &str {
        &self.slots[node].advertised
    }

    /// The HTTP API of a node, `host:port`.
    #[must_use]
    pub fn api_address(&self, node: usize) -> &str {
        &self.slots[node].api
    }

    /// The data directory of a node.
    #[must_use]
    pub fn data_dir(&self, node: usize) -> &Path {
        &self.slots[node].directory
    }

    /// The log of a node, from all its starts.
    #[must_use]
    pub fn log(&self, node: usize) -> String {
        std::fs::read_to_string(self.log_file(node)).unwrap_or_default()
    }

    /// A new client of a node.
    #[must_use]
    pub fn client(&self, node: usize) -> Client {
        Client::new(&self.slots[node].api)
    }

    /// Waits until every running node is ready and reports the same leader, and returns that
    /// leader.
    pub fn wait_ready(&self, deadline: Duration) -> Option<usize> {
        let clients: Vec<Client> =
            self.running().into_iter().map(|node| self.client(node)).collect();
        wait_until(deadline, || {
            let leaders: Vec<String> = clients.iter().map(Client::leader).collect::<Option<_>>()?;
            let first = leaders.first()?;
            let agreed = leaders.iter().all(|leader| leader == first);
            let ready = agreed && clients.iter().all(|client| client.probe("/readyz"));
            if ready { self.slots.iter().position(|slot| slot.id == *first) } else { None }
        })
    }

    /// Like [`Self::wait_ready`], for tests.
    ///
    /// # Panics
    ///
    /// With the logs, if the nodes are not ready within [`PATIENCE`].
    #[track_caller]
    pub fn ready(&self) -> usize {
        let Some(leader) = self.wait_ready(PATIENCE) else { panic!("not ready\n{}", self.logs()) };
        leader
    }

    /// Polls `condition` until it returns a value.
    ///
    /// # Panics
    ///
    /// With the logs, if there is no value within [`PATIENCE`].
    #[track_caller]
    pub fn until<T>(&self, condition: impl FnMut() -> Option<T>) -> T {
        let Some(value) = wait_until(PATIENCE, condition) else { panic!("{}", self.logs()) };
        value
    }

    /// The last 40 lines of every log, for the message of a failed test.
    #[must_use]
    pub fn logs(&self) -> String {
        let mut text = String::new();
        for node in 0..self.len() {
            let log = self.log(node);
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(40)..].join("\n");
            text.push_str(&format!("--- {} ---\n{tail}\n", self.id(node)));
        }
        text
    }

    /// Leaves the processes running and their directories in place, for manual inspection. Returns
    /// the common directory.
    pub fn keep(mut self) -> PathBuf {
        for slot in &mut self.slots {
            if let Some(daemon) = slot.daemon.take() {
                std::mem::forget(daemon);
            }
        }
        self.directory.keep()
    }
}

/// A free address for `node` to bind, and the address to advertise. Only a [`Network`] makes them
/// differ.
fn port(network: Option<&Network>, node: &str) -> io::Result<(String, String)> {
    let bound = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let advertised = network.map_or(Ok(bound), |network| network.attach(node, bound))?;
    Ok((bound.to_string(), advertised.to_string()))
}
