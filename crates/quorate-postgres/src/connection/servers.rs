//! The servers in the address of a database, one by one: the library would give up all if the first one is silent.

use tokio_postgres::Config;
use tokio_postgres::config::Host;

/// An address for each server of `config`.
pub(super) fn servers(config: &Config) -> Vec<Config> {
    let count = config.get_hosts().len().max(config.get_hostaddrs().len());
    (0..count).map(|at| only(config, at)).collect()
}

/// The same address, with the server at place `at` alone.
fn only(config: &Config, at: usize) -> Config {
    let mut one = Config::new();
    match config.get_hosts().get(at) {
        Some(Host::Tcp(host)) => drop(one.host(host)),
        #[cfg(unix)]
        Some(Host::Unix(path)) => drop(one.host_path(path)),
        None => {}
    }
    let ports = config.get_ports();
    config.get_hostaddrs().get(at).map(|address| one.hostaddr(*address));
    ports.get(at).or_else(|| ports.first()).map(|port| one.port(*port));
    config.get_user().map(|user| one.user(user));
    config.get_password().map(|password| one.password(password));
    config.get_dbname().map(|name| one.dbname(name));
    config.get_options().map(|options| one.options(options));
    config.get_application_name().map(|name| one.application_name(name));
    config.get_connect_timeout().map(|time| one.connect_timeout(*time));
    config.get_tcp_user_timeout().map(|time| one.tcp_user_timeout(*time));
    config.get_keepalives_interval().map(|time| one.keepalives_interval(time));
    config.get_keepalives_retries().map(|count| one.keepalives_retries(count));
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
