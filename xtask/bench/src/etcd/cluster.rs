//! Three etcd processes.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate_tests::{free_port, now};
use tempfile::TempDir;

use super::EtcdConnection;

/// An etcd cluster. Dropping it kills the processes and removes their data.
#[derive(Debug)]
pub(crate) struct EtcdCluster {
    members: Vec<Member>,
    pub(crate) version: String,
    binary: PathBuf,
    /// Flags that differ from the defaults.
    flags: &'static [&'static str],
    /// All members with their peer addresses, for `--initial-cluster`.
    names: String,
    directory: TempDir,
}

/// A process with its name, its peer address and its client address.
#[derive(Debug)]
struct Member {
    place: [String; 3],
    process: Child,
}

impl Member {
    fn api(&self) -> &str {
        &self.place[2]
    }

    fn end(&mut self) {
        // An error means that the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.end();
    }
}

impl EtcdCluster {
    /// Starts three members on 127.0.0.1 and waits until they agree on a leader.
    pub(crate) async fn start(
        binary: &Path,
        flags: &'static [&'static str],
    ) -> Result<Self, String> {
        let directory = tempfile::Builder::new().prefix("etcd-").tempdir();
        let directory = directory.map_err(|error| error.to_string())?;
        let places: Vec<[String; 3]> = (1..=3)
            .map(|n| {
                let address = || format!("127.0.0.1:{}", free_port());
                [format!("e{n}"), address(), address()]
            })
            .collect();
        let names: Vec<String> =
            places.iter().map(|[name, peer, _]| format!("{name}=http://{peer}")).collect();
        let names = names.join(",");
        let binary = binary.to_owned();
        let members = Vec::new();
        let version = String::new();
        let mut cluster = Self { members, version, binary, flags, names, directory };
        for place in places {
            let process = cluster.process(&place).map_err(|error| format!("etcd: {error}"))?;
            cluster.members.push(Member { place, process });
        }
        let leader = cluster.wait_ready().await?;
        let mut connection = EtcdConnection::open(cluster.members[leader].api()).await?;
        cluster.version = connection.status().await?.version;
        Ok(cluster)
    }

    fn process(&self, place: &[String; 3]) -> io::Result<Child> {
        let [name, peer, api] = place;
        let directory = self.directory.path().join(name);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.directory.path().join(format!("{name}.log")))?;
        let peer = format!("http://{peer}");
        let client = format!("http://{api}");
        Command::new(&self.binary)
            .args(self.flags)
            .args(["--name", name, "--data-dir"])
            .arg(directory)
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--initial-cluster", &self.names, "--initial-cluster-state", "new"])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
    }

    /// Kills a member with SIGKILL.
    pub(crate) fn kill(&mut self, member: usize) {
        self.members[member].end();
    }

    /// Restarts a killed member with its data.
    pub(crate) fn start_member(&mut self, member: usize) -> Result<(), String> {
        let process = self.process(&self.members[member].place);
        self.members[member].process = process.map_err(|error| format!("etcd: {error}"))?;
        Ok(())
    }

    /// Waits until all members agree on a leader, and returns its position.
    pub(crate) async fn wait_ready(&self) -> Result<usize, String> {
        let end = now() + FORM_MAX;
        loop {
            match self.leader().await {
                Ok(leader) => return Ok(leader),
                Err(why) if now() >= end => return Err(format!("etcd forms no cluster: {why}")),
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// The position of the leader in [`addresses`](Self::addresses), if all members agree.
    async fn leader(&self) -> Result<usize, String> {
        let mut leads = Vec::new();
        for member in &self.members {
            let status = EtcdConnection::open(member.api()).await?.status().await?;
            let own = status.header.map_or(0, |header| header.member_id);
            leads.push((own, status.leader));
        }
        let (_, leader) = leads.first().copied().unwrap_or_default();
        let agreed = leader != 0 && leads.iter().all(|(_, theirs)| *theirs == leader);
        match leads.iter().position(|(own, _)| *own == leader) {
            Some(place) if agreed => Ok(place),
            _ => Err("its members do not agree on a leader".to_owned()),
        }
    }

    /// The highest term on any member.
    pub(crate) async fn term(&self) -> Result<u64, String> {
        let mut term = 0;
        for member in &self.members {
            term = term.max(EtcdConnection::open(member.api()).await?.status().await?.term);
        }
        Ok(term)
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.members.iter().map(|member| member.api().to_owned()).collect()
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|member| member.process.id()).collect()
    }
}

/// How long the cluster may take to elect a leader. Long enough for slow machines.
const FORM_MAX: Duration = Duration::from_secs(60);
