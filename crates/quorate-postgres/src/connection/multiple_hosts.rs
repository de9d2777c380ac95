//! Splits a configuration with several hosts or addresses, so that each gets its own connection timeout. `tokio-postgres` would give
//! up on all of them if the first one doesn't respond.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::timeout;
use tokio_postgres::Config;
use tokio_postgres::config::Host;

/// A configuration for each server of `config`.
pub(super) fn servers(config: &Config) -> Vec<Config> {
    let count = config.get_hosts().len().max(config.get_hostaddrs().len());
    (0..count).map(|at| only(config, at)).collect()
}

/// A configuration for each address of the only host of `server`. If the name can't be resolved, connecting says why.
pub(super) async fn at_each_address(server: Config, within: Duration) -> Vec<Config> {
    let addresses = match (server.get_hosts(), server.get_hostaddrs()) {
        ([Host::Tcp(host)], []) => timeout(within, lookup_host((host.clone(), 0))).await,
        _ => return vec![server],
    };
    let Ok(Ok(addresses)) = addresses else { return vec![server] };
    let at = |address: SocketAddr| {
        let mut one = server.clone();
        one.hostaddr(address.ip());
        one
    };
    addresses.map(at).collect()
}

/// A copy of `config` that names only the server at index `at`.
fn only(config: &Config, at: usize) -> Config {
    let mut one = Config::new();
    match config.get_hosts().get(at) {
        Some(Host::Tcp(host)) => {
            one.host(host);
        }
        #[cfg(unix)]
        Some(Host::Unix(path)) => {
            one.host_path(path);
        }
        None => {}
    }
    let ports = config.get_ports();
    if let Some(address) = config.get_hostaddrs().get(at) {
        one.hostaddr(*address);
    }
    if let Some(port) = ports.get(at).or_else(|| ports.first()) {
        one.port(*port);
    }
    if let Some(user) = config.get_user() {
        one.user(user);
    }
    if let Some(password) = config.get_password() {
        one.password(password);
    }
    if let Some(name) = config.get_dbname() {
        one.dbname(name);
    }
    if let Some(options) = config.get_options() {
        one.options(options);
    }
    if let Some(name) = config.get_application_name() {
        one.application_name(name);
    }
    if let Some(time) = config.get_connect_timeout() {
        one.connect_timeout(*time);
    }
    if let Some(time) = config.get_tcp_user_timeout() {
        one.tcp_user_timeout(*time);
    }
    if let Some(time) = config.get_keepalives_interval() {
        one.keepalives_interval(time);
    }
    if let Some(count) = config.get_keepalives_retries() {
        one.keepalives_retries(count);
    }
    one.keepalives(config.get_keepalives())
        .keepalives_idle(config.get_keepalives_idle())
        .ssl_mode(config.get_ssl_mode())
        .ssl_negotiation(config.get_ssl_negotiation())
        .channel_binding(config.get_channel_binding())
        .target_session_attrs(config.get_target_session_attrs());
    one
}

/// The only server of `config`, for an error: ` at db:5432`.
pub(super) fn name(config: &Config) -> String {
    let port = config.get_ports().first().map_or_else(String::new, |port| format!(":{port}"));
    match config.get_hosts().first() {
        Some(Host::Tcp(host)) => format!(" at {host}{port}"),
        #[cfg(unix)]
        Some(Host::Unix(path)) => format!(" at {}", path.display()),
        None => {
            config.get_hostaddrs().first().map_or_else(String::new, |it| format!(" at {it}{port}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_address_of_a_name_is_a_server_that_keeps_the_name_for_tls() {
        let config: Config = "host=localhost".parse().unwrap();
        let servers = at_each_address(config.clone(), Duration::from_secs(60)).await;
        assert!(!servers.is_empty());
        for server in servers {
            assert_eq!(server.get_hosts(), config.get_hosts());
            assert!(matches!(server.get_hostaddrs(), [address] if address.is_loopback()));
        }
    }
}
