//! A Redis master with two replicas.

use std::io;
use std::path::Path;
use std::process::Command;

use quorate_tests::{Daemon, free_port};
use tempfile::TempDir;

/// When Redis writes to the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writes {
    /// Never.
    Nothing,
    /// Before every answer, on master and replicas: `appendfsync always`.
    Always,
}

/// Three Redis processes. Dropping the group kills them and removes their data.
#[derive(Debug)]
pub(crate) struct RedisGroup {
    /// The master first.
    nodes: Vec<Daemon>,
    master: String,
    directory: TempDir,
}

impl RedisGroup {
    /// Starts the group on 127.0.0.1. Returns before the replicas are connected.
    pub(crate) fn start(binary: &Path, writes: Writes) -> io::Result<Self> {
        let directory = tempfile::Builder::new().prefix("redis-").tempdir()?;
        let port = free_port().to_string();
        let master = format!("127.0.0.1:{port}");
        let mut group = Self { nodes: Vec::new(), master, directory };
        for n in 0..3 {
            let own = if n == 0 { port.clone() } else { free_port().to_string() };
            let place = group.directory.path().join(format!("r{n}"));
            std::fs::create_dir(&place)?;
            let place = place.display().to_string();
            let mut flags = vec!["--bind", "127.0.0.1", "--port", &own, "--dir", &place];
            // No periodic snapshots, because they would write to the disk during the measurements.
            // No sync delay, so that the replicas connect a few seconds earlier.
            flags.extend(["--save", "", "--repl-diskless-sync-delay", "0"]);
            flags.extend(match writes {
                Writes::Nothing => ["--appendonly", "no"].as_slice(),
                Writes::Always => &["--appendonly", "yes", "--appendfsync", "always"],
            });
            if n > 0 {
                flags.extend(["--replicaof", "127.0.0.1", &port]);
            }
            let flags: Vec<String> = flags.into_iter().map(str::to_owned).collect();
            let log = group.directory.path().join(format!("r{n}.log"));
            group.nodes.push(Daemon::start(binary, &flags, &log, None)?);
        }
        Ok(group)
    }

    /// The address of the master.
    pub(crate) fn master(&self) -> &str {
        &self.master
    }

    /// The process ids, the master first.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Daemon::pid).collect()
    }

    pub(crate) fn log(&self) -> String {
        self.nodes.iter().map(Daemon::log).collect()
    }
}

/// The version, such as `7.0.15`.
pub(crate) fn version(binary: &Path) -> String {
    let said = Command::new(binary).arg("--version").output().map(|output| output.stdout);
    let said = String::from_utf8_lossy(&said.unwrap_or_default()).into_owned();
    said.split_whitespace().find_map(|word| word.strip_prefix("v=")).unwrap_or("").to_owned()
}
