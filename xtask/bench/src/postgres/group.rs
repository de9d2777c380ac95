//! A PostgreSQL primary with two standbys.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use quorate_tests::{Daemon, free_port, now};
use tempfile::TempDir;
use tokio::time::sleep;
use tokio_postgres::Client;

use super::client::{TABLE, USER, connect, failed};
use crate::load::Copies;
use crate::programs::{by_version, directory_with};

/// Three PostgreSQL servers. Dropping the group stops them and removes their data.
pub(crate) struct PostgresGroup {
    /// A connection to the primary, to change settings.
    client: Client,
    port: u16,
    /// The primary first.
    servers: Vec<Server>,
    _site: Site,
}

/// The directory of the programs, if PostgreSQL is installed. On Debian it is not in the PATH.
pub(crate) fn directory() -> Option<PathBuf> {
    let debian = by_version(Path::new("/usr/lib/postgresql"), "bin");
    directory_with(&["postgres", "initdb", "pg_basebackup"], &debian)
}

impl PostgresGroup {
    /// Starts a primary for `clients` clients, copies its data twice, and starts the copies as
    /// standbys. Returns before the standbys are connected.
    pub(crate) async fn start(programs: &Path, clients: usize) -> Result<Self, String> {
        let site = Site::new(programs)?;
        let data = site.data(0);
        let initdb = ["-D", &data, "-U", USER, "-A", "trust", "-E", "UTF8", "--locale=C", "-N"];
        site.run("initdb", &initdb).await?;
        let port = free_port();
        let mut servers = vec![site.serve(0, port, clients)?];
        let client = first_client(port, &mut servers[0]).await?;
        client.batch_execute(TABLE).await.map_err(|error| failed(&error))?;
        for n in 1..=2 {
            let data = site.data(n);
            let slot = name(n);
            let primary = format!("host=127.0.0.1 port={port} user={USER}");
            // The slot keeps the log for a paused standby.
            let copy = ["-D", &data, "-d", &primary, "-R", "-C", "-S", &slot, "-c", "fast", "-N"];
            site.run("pg_basebackup", &copy).await?;
            servers.push(site.serve(n, free_port(), clients)?);
        }
        Ok(Self { client, port, servers, _site: site })
    }

    /// Makes commits wait for `copies`, including the primary, with quorum-based replication.
    pub(crate) async fn wait_for(&self, copies: Copies) -> Result<(), String> {
        let wanted = match copies.replicas() {
            0 => String::new(),
            replicas => format!("ANY {replicas} ({}, {})", name(1), name(2)),
        };
        let alter = format!("ALTER SYSTEM SET synchronous_standby_names = '{wanted}'");
        for command in [alter.as_str(), "SELECT pg_reload_conf()"] {
            self.client.batch_execute(command).await.map_err(|error| failed(&error))?;
        }
        let end = now() + START_MAX;
        loop {
            let row = self.client.query_one("SHOW synchronous_standby_names", &[]).await;
            let shown: String = row.map_err(|error| failed(&error))?.get(0);
            if shown == wanted {
                return Ok(());
            }
            if now() >= end {
                return Err(format!("PostgreSQL does not apply the setting `{wanted}`"));
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// The version, such as `15.14`.
    pub(crate) async fn version(&self) -> Result<String, String> {
        let row = self.client.query_one("SHOW server_version", &[]).await;
        let said: String = row.map_err(|error| failed(&error))?.get(0);
        // Debian appends the name of its package.
        Ok(said.split_whitespace().next().unwrap_or_default().to_owned())
    }

    /// The port of the primary.
    pub(crate) const fn port(&self) -> u16 {
        self.port
    }

    /// The process ids, the primary first.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(|server| server.0.pid()).collect()
    }

    /// The log of all three servers. They share one file.
    pub(crate) fn log(&self) -> String {
        self.servers[0].0.log()
    }
}

/// Connects as soon as the server accepts connections.
async fn first_client(port: u16, server: &mut Server) -> Result<Client, String> {
    let end = now() + START_MAX;
    loop {
        match connect(port).await {
            Ok(client) => return Ok(client),
            Err(why) if now() >= end || !server.0.is_running() => {
                return Err(format!("{why}\n{}", server.0.log()));
            }
            Err(_) => sleep(POLL_EVERY).await,
        }
    }
}

/// A server with its processes.
#[derive(Debug)]
struct Server(Daemon);

impl Drop for Server {
    fn drop(&mut self) {
        // SIGQUIT stops the server at once. After SIGKILL its shared memory would remain.
        if self.0.signal("QUIT").is_ok() {
            self.0.wait_exit(END_MAX);
        }
    }
}

/// The programs, the data and the user of the servers.
#[derive(Debug)]
struct Site {
    programs: PathBuf,
    directory: TempDir,
    /// A command prefix that switches the user, if necessary.
    prefix: Vec<String>,
}

impl Site {
    fn new(programs: &Path) -> Result<Self, String> {
        let directory = tempfile::Builder::new().prefix("postgres-").tempdir();
        let directory = directory.map_err(|error| error.to_string())?;
        let programs = programs.to_owned();
        let prefix = Vec::new();
        let mut site = Self { programs, directory, prefix };
        // The owner of the new directory shows whether this process runs as root. PostgreSQL
        // refuses to run as root, or in a directory that it cannot read.
        if site.directory.path().metadata().is_ok_and(|directory| directory.uid() == 0) {
            let place = site.directory.path().display().to_string();
            let mut chown = Command::new("chown");
            let owned = chown.args([OWNER, &place]).status();
            if !owned.is_ok_and(|status| status.success()) {
                return Err(format!(
                    "PostgreSQL refuses to run as root, and there is no user `{OWNER}`"
                ));
            }
            let user = format!("--reuid={OWNER}");
            let group = format!("--regid={OWNER}");
            let chdir = format!("--chdir={place}");
            let prefix = ["env", &chdir, "setpriv", &user, &group, "--clear-groups"];
            site.prefix = prefix.map(str::to_owned).to_vec();
        }
        Ok(site)
    }

    fn data(&self, n: usize) -> String {
        self.directory.path().join(name(n)).display().to_string()
    }

    fn start(&self, program: &str, arguments: &[&str]) -> Result<Daemon, String> {
        let path = self.programs.join(program).display().to_string();
        let mut words = self.prefix.iter().cloned().chain([path]);
        let first = words.next().unwrap_or_default();
        let words: Vec<String> = words.chain(arguments.iter().map(|&it| it.to_owned())).collect();
        let log = self.directory.path().join(format!("{program}.log"));
        Daemon::start(Path::new(&first), &words, &log, None)
            .map_err(|error| format!("{program}: {error}"))
    }

    /// Runs a program to its end.
    async fn run(&self, program: &str, arguments: &[&str]) -> Result<(), String> {
        let mut running = self.start(program, arguments)?;
        let end = now() + START_MAX;
        while running.is_running() && now() < end {
            sleep(POLL_EVERY).await;
        }
        match running.wait_exit(Duration::ZERO) {
            Some(status) if status.success() => Ok(()),
            _ => Err(format!("{program} failed\n{}", running.log())),
        }
    }

    fn serve(&self, n: usize, port: u16, clients: usize) -> Result<Server, String> {
        let settings = [
            "listen_addresses=127.0.0.1".to_owned(),
            "unix_socket_directories=".to_owned(),
            format!("port={port}"),
            format!("cluster_name={}", name(n)),
            format!("max_connections={}", clients + SPARE_CONNECTIONS),
        ];
        let data = self.data(n);
        let mut arguments = vec!["-D", &data];
        arguments.extend(settings.iter().flat_map(|setting| ["-c", setting]));
        self.start("postgres", &arguments).map(Server)
    }
}

/// The name of server `n`, with which the primary identifies a standby.
fn name(n: usize) -> String {
    format!("p{n}")
}

/// The user of the server on Debian and other systems.
const OWNER: &str = "postgres";
/// Additional connections for settings, standbys and clients that are disconnecting.
const SPARE_CONNECTIONS: usize = 100;
/// How long a server may take to start. Long enough for slow machines.
const START_MAX: Duration = Duration::from_secs(60);
const END_MAX: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(10);
