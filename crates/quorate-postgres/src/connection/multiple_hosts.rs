//! Splits a configuration with several hosts, so that each gets its own connection timeout. `tokio-postgres` would give
//! up on all of them if the first one doesn't respond.

use tokio_postgres::Config;
use tokio_postgres::config::Host;

/// A configuration for each server of `config`.
pub(super) fn servers(config: &Config) -> Vec<Config> {
    let count = config.get_hosts().len().max(config.get_hostaddrs().len());
    (0..count).map(|at| only(config, at)).collect()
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
