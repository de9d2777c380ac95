//! The three processes.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate_client::Client;
use tokio::time::{Instant, sleep};

use crate::ports::Ports;
use crate::{node, platform};

/// The longest wait for any step. It is reached only if the cluster does not work.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Member>,
    /// Keeps the ports of a node reserved while it is down.
    _ports: Ports,
    folder: PathBuf,
    timing: String,
    is_kept: bool,
}

pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) address: SocketAddr,
    api: SocketAddr,
    process: Option<Child>,
}

impl Cluster {
    pub(crate) fn new(timing: &str) -> io::Result<Self> {
        let mut ports = Ports::claim()?;
        let folder = std::env::temp_dir().join(format!("quorate-demo-{}", std::process::id()));
        std::fs::create_dir(&folder)?;
        let mut nodes = Vec::new();
        for number in 1..=3 {
            let id = format!("n{number}");
            nodes.push(Member { id, address: ports.take()?, api: ports.take()?, process: None });
        }
        Ok(Self { nodes, _ports: ports, folder, timing: timing.to_owned(), is_kept: false })
    }

    pub(crate) fn start(&mut self, node: usize) -> Result<(), String> {
        let seeds: Vec<String> = self.nodes.iter().map(|node| node.address.to_string()).collect();
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        let member = &mut self.nodes[node];
        let log = self.folder.join(format!("{}.log", member.id));
        let log = File::options().append(true).create(true).open(log);
        let process = Command::new(program)
            .args([node::ARGUMENT, &member.id])
            .arg(self.folder.join(&member.id))
            .args([member.address.to_string(), member.api.to_string(), self.timing.clone()])
            .args(seeds)
            .stdin(platform::node_input())
            // A node that is kept must not keep a pipe of the demo open.
            .stdout(Stdio::null())
            .stderr(log.map_err(|error| error.to_string())?)
            .spawn();
        member.process = Some(process.map_err(|error| error.to_string())?);
        Ok(())
    }

    /// Ends the process of `node` with SIGKILL.
    pub(crate) fn kill(&mut self, node: usize) {
        if let Some(mut process) = self.nodes[node].process.take() {
            // An error means that the process has ended already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Asks the process of `node` to stop, and waits for its end.
    pub(crate) fn stop(&mut self, node: usize) -> Result<(), String> {
        let Some(mut process) = self.nodes[node].process.take() else { return Ok(()) };
        let asked = platform::ask_to_stop(&mut process);
        let ended = asked.and_then(|()| process.wait());
        ended.map(drop).map_err(|error| error.to_string())
    }

    /// Waits until all running nodes are ready.
    pub(crate) async fn ready(&self, client: &Client) -> Result<(), String> {
        for Member { id, process, .. } in &self.nodes {
            let Some(process) = process else { continue };
            let key = node::ready(id);
            let process = process.id().to_string();
            until(id, async || read(client, &key).await.filter(|ready| *ready == process)).await?;
        }
        Ok(())
    }

    /// Waits until a running node other than `old` has written its name under `key`.
    pub(crate) async fn named(
        &self,
        client: &Client,
        key: &str,
        old: &str,
    ) -> Result<usize, String> {
        until(key, async || {
            let name = read(client, key).await?;
            let node = self.nodes.iter().position(|node| node.id == name && node.id != old)?;
            self.nodes[node].process.is_some().then_some(node)
        })
        .await
    }

    /// The logs of the nodes, for the report of a failure.
    pub(crate) fn logs(&self) -> String {
        let log = |node: &Member| {
            let text = std::fs::read_to_string(self.folder.join(format!("{}.log", node.id)));
            format!("{}: {}", node.id, text.unwrap_or_default().trim_end())
        };
        self.nodes.iter().map(log).collect::<Vec<_>>().join("\n")
    }

    /// Leaves the processes running, and says where they are.
    pub(crate) fn keep(&mut self) -> String {
        self.is_kept = true;
        let dashboards = self.nodes.iter().map(|node| format!("  http://{}\n", node.api));
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let ids: Vec<String> = processes.map(|process| process.id().to_string()).collect();
        format!(
            "\nThe cluster keeps running. Its dashboards:\n{}\nIts data is in {}\nStop it with: {}",
            dashboards.collect::<String>(),
            self.folder.display(),
            platform::stop_command(&ids)
        )
    }

    /// Ends all processes and deletes their data.
    pub(crate) fn end(&mut self) {
        for node in 0..self.nodes.len() {
            self.kill(node);
        }
        if let Err(error) = std::fs::remove_dir_all(&self.folder) {
            eprintln!("{} is still there: {error}", self.folder.display());
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !self.is_kept && self.folder.exists() {
            self.end();
        }
    }
}

/// The text under `key`.
pub(crate) async fn read(client: &Client, key: &str) -> Option<String> {
    let item = client.get(key.to_owned()).await.ok()??;
    Some(String::from_utf8_lossy(&item.value).into_owned())
}

/// Waits until `look` finds something.
pub(crate) async fn until<T>(
    what: &str,
    mut look: impl AsyncFnMut() -> Option<T>,
) -> Result<T, String> {
    let end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        if let Some(found) = look().await {
            return Ok(found);
        }
        sleep(Duration::from_millis(5)).await;
    }
    Err(format!("no sign of {what} after {} s", PATIENCE.as_secs()))
}
