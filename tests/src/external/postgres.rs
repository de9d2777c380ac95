//! PostgreSQL, its standbys and PgBouncer.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::clock::{PATIENCE, wait_until};
use crate::external::server::Server;

/// A program of the PostgreSQL in the directory `PGBIN`, or else of the newest installed one.
#[must_use]
pub fn postgres_program(name: &str) -> PathBuf {
    if let Some(directory) = std::env::var_os("PGBIN") {
        return Path::new(&directory).join(name);
    }
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let newest = versions.map(|version| version.path()).max();
    newest.unwrap_or_else(|| "/usr/lib/postgresql/any".into()).join("bin").join(name)
}

/// A PostgreSQL with an empty database, not started yet; `None` if it is not installed.
///
/// # Panics
///
/// If the system does not permit it.
#[must_use]
pub fn postgres() -> Option<Server> {
    let server = Server::of(&postgres_program("postgres"))?;
    let initdb = postgres_program("initdb");
    server.prepare(&format!("{} -D DIR/data -U postgres -A trust --no-sync", initdb.display()));
    Some(server)
}

/// Starts a server of [`postgres`] without a password.
pub fn start_postgres(server: &mut Server) {
    start_postgres_with(server, "-c fsync=off");
}

/// As [`start_postgres`], with these `flags` instead of `-c fsync=off`.
pub fn start_postgres_with(server: &mut Server, flags: &str) {
    let program = postgres_program("postgres");
    let options = "-c listen_addresses=127.0.0.1 -c unix_socket_directories=";
    server.start(&format!("{} -D DIR/data -p PORT {options} {flags}", program.display()), &[]);
}

/// Replaces the data of the stopped `server` with a copy of the PostgreSQL at `primary_port`, and starts it as its standby.
///
/// # Panics
///
/// If the system does not permit it.
pub fn start_standby(server: &mut Server, primary_port: u16) {
    fs::remove_dir_all(server.path("data")).expect("the directory is writable");
    let program = postgres_program("pg_basebackup");
    let source = format!("-h 127.0.0.1 -p {primary_port} -U postgres");
    server.prepare(&format!("{} {source} -D DIR/data -R -N -c fast", program.display()));
    start_postgres(server);
    wait_for_postgres(server);
}

/// Makes a standby the primary, and waits until it accepts writes.
pub fn promote_standby(server: &Server) {
    server.prepare(&format!("{} promote -w -D DIR/data", postgres_program("pg_ctl").display()));
}

/// Waits until a PostgreSQL accepts connections.
///
/// # Panics
///
/// If it never does.
pub fn wait_for_postgres(server: &Server) {
    let mut probe = Command::new(postgres_program("pg_isready"));
    probe.args(["-q", "-h", "127.0.0.1", "-U", "postgres", "-p", &server.port.to_string()]);
    let is_ready = || probe.status().is_ok_and(|status| status.success()).then_some(());
    assert!(wait_until(PATIENCE, is_ready).is_some(), "{}", server.log());
}

/// Starts a PgBouncer in transaction mode for the PostgreSQL at `port`; `None` if it is not installed.
#[must_use]
pub fn pgbouncer(port: u16) -> Option<Server> {
    pgbouncer_with(port, "")
}

/// As [`pgbouncer`], with one more `setting`.
///
/// # Panics
///
/// If the system does not permit it.
#[must_use]
pub fn pgbouncer_with(port: u16, setting: &str) -> Option<Server> {
    let mut server = Server::of(Path::new("/usr/sbin/pgbouncer"))?;
    let settings = format!(
        "[databases]\n* = host=127.0.0.1 port={port} user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
         listen_port = {}\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\nmax_client_conn = 1000\n\
         {setting}\n",
        server.port
    );
    fs::write(server.path("pgbouncer.ini"), settings).expect("the directory is writable");
    server.start("/usr/sbin/pgbouncer DIR/pgbouncer.ini", &[]);
    let listens =
        wait_until(PATIENCE, || std::net::TcpStream::connect(("127.0.0.1", server.port)).ok());
    assert!(listens.is_some(), "{}", server.log());
    Some(server)
}
