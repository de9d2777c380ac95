//! `haproxy.cfg`, which sends requests to the primary.

use std::time::Duration;

use quorate::Config;

use super::record::{API_PORT, Machine, Record};

/// `configs` has the options of the machines, and `port` is that of the service.
pub(super) fn text(record: &Record, port: u16, configs: &[Config]) -> String {
    let server = |machine| server(machine, port);
    let mut servers: String = record.data_machines().map(server).collect();
    servers += "  server quorate:wait 127.0.0.1:8099\n";
    let mut resolvers = "";
    let named: Vec<_> = record.data_machines().filter(|it| it.address.ip().is_none()).collect();
    if !named.is_empty() {
        resolvers = RESOLVERS;
        servers += OTHER_NAMES;
        servers.extend(named.into_iter().map(|machine| servers_without_dns(machine, port)));
    }
    let interval = configs.iter().map(check_interval).max().unwrap_or_default();
    include_str!("files/haproxy.cfg")
        .replace("{{resolvers}}\n", resolvers)
        .replace("{{interval}}", &format!("{}ms", interval.as_millis()))
        .replace("{{servers}}\n", &servers)
}

/// HAProxy must also connect within this time, which takes two round trips with TLS. It is a little shorter than the
/// interval in which the primary renews its lease, so that a silent node is down before the lease ends. By default, it is
/// also shorter than the 500 ms after which a program is stopped in a planned move.
fn check_interval(config: &Config) -> Duration {
    let interval = config.failover_policy().health_check_interval * 4 / 5;
    interval.clamp(Duration::from_millis(250), Duration::from_secs(1))
}

/// The port follows the last colon, so an IPv6 address has no brackets here.
fn server(Machine { name, address, .. }: &Machine, port: u16) -> String {
    // Many services listen only on IPv4.
    let lookup = match address.ip() {
        Some(_) => "",
        None => " resolvers system resolve-prefer ipv4 init-addr none",
    };
    format!("  server {name} {address}:{port} port {API_PORT} check{lookup}\n")
}

/// HAProxy disables a server with `resolvers` if DNS doesn't know its name, even if `/etc/hosts` does.
///
/// These servers come after the one that waits, so that the retries pause even while two entries of a machine are up.
fn servers_without_dns(Machine { name, address, .. }: &Machine, port: u16) -> String {
    let server = |family| {
        format!(
            "  server {name}:{family} {family}@{address}:{port} port {API_PORT} check init-addr libc,none\n  \
             use-server {name}:{family} unless {{ srv_is_up({name}) }}\n"
        )
    };
    ["ipv4", "ipv6"].map(server).concat()
}

/// It continues the section `global`.
const RESOLVERS: &str = "  # A silent name server must not hold up the start for long.
  setenv RES_OPTIONS 'timeout:1 attempts:1'

# Follows names that resolve late or change.
resolvers system
  parse-resolv-conf
  # The last address stays in use while the name server is down.
  hold timeout 1d
  hold refused 1d
  hold other 1d
";

const OTHER_NAMES: &str = "  # For names that only /etc/hosts or a search domain resolves. HAProxy looks those up once, when it starts.\n";
