//! Host names in `cluster.address` and `api.address`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs as _, UdpSocket};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use toml::Value;

use super::layers::Layers;
use crate::error::ConfigError;

impl Layers {
    /// Replaces a host name in `SECTION.address` by an address of this machine. Peers and clients get the
    /// name, unless `SECTION.advertise` is set. `look_up` returns the address to bind for a name.
    pub(crate) fn resolve_address(
        &mut self,
        section: &str,
        port: u16,
        look_up: impl Fn(&str) -> IpAddr,
    ) -> Result<(), ConfigError> {
        let address = format!("{section}.address");
        let port_name = format!("{section}.port");
        let advertise = format!("{section}.advertise");
        let Some((Value::String(text), origin)) = self.get(&address) else { return Ok(()) };
        let text = text.trim().trim_start_matches('[').trim_end_matches(']').to_owned();
        if text.parse::<IpAddr>().is_ok() {
            return self.set(&address, text.into(), origin);
        }
        if text.eq_ignore_ascii_case("localhost") {
            return self.set(&address, Ipv4Addr::LOCALHOST.to_string().into(), origin);
        }
        if !is_host_name(&text) {
            let wanted = format!("an IP address or a host name; the port belongs to `{port_name}`");
            return Err(ConfigError::WrongValue { key: address, value: text, wanted });
        }
        let port = match self.get(&port_name) {
            Some((Value::Integer(port), _)) => *port,
            _ => port.into(),
        };
        // The system chooses port 0 later, so it cannot be published.
        if self.get(&advertise).is_none() && port != 0 {
            self.set(&advertise, format!("{text}:{port}").into(), origin)?;
        }
        self.set(&address, look_up(&text).to_string().into(), origin)
    }
}

fn is_host_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    // A name that looks like an address is a mistyped address.
    let is_number = text.chars().all(|c| c.is_ascii_digit() || c == '.');
    !is_number && text.len() < 254 && text.chars().all(is_allowed)
}

/// The address to bind for a host name.
pub(crate) fn address_to_bind(host: &str) -> IpAddr {
    local_address(&addresses_of(host), |address| UdpSocket::bind((address, 0)).is_ok())
}

/// The addresses of a host name; none if the lookup fails or takes too long.
fn addresses_of(host: &str) -> Vec<IpAddr> {
    let (found, addresses) = mpsc::channel();
    let name = host.to_owned();
    // A lookup cannot be cancelled, so it runs on a thread of its own.
    let look_up = move || {
        let all = (name, 0).to_socket_addrs().map(|all| all.map(|it| it.ip()).collect());
        // An error means that the caller has stopped waiting.
        let _ = found.send(all.unwrap_or_default());
    };
    let started = thread::Builder::new().name("quorate-lookup".into()).spawn(look_up);
    if started.is_err() {
        return Vec::new();
    }
    addresses.recv_timeout(LOOKUP_MAX).unwrap_or_default()
}

/// The address to bind for a name with these addresses: one of this machine, or else all of them. IPv4 takes
/// precedence, because nodes with different versions of IP cannot reach one another.
///
/// Some systems give their own name a loopback address, which other machines cannot reach.
fn local_address(addresses: &[IpAddr], can_bind: impl Fn(IpAddr) -> bool) -> IpAddr {
    let is_v6 = !addresses.is_empty() && addresses.iter().all(IpAddr::is_ipv6);
    let is_local = |address: &&IpAddr| {
        address.is_ipv6() == is_v6 && !address.is_loopback() && can_bind(**address)
    };
    let all = if is_v6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    addresses.iter().find(is_local).copied().unwrap_or(all)
}

/// How long a lookup may delay the start.
const LOOKUP_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sources::layers::Origin;

    /// The address and the advertised address for a text in `cluster.address`.
    fn resolved(text: &str, addresses: &[&str]) -> Result<(String, Option<String>), ConfigError> {
        let mut layers = Layers::default();
        layers.set_text("cluster.address", text, Origin::File)?;
        let found = addresses.iter().map(|address| address.parse().expect("an address"));
        let found: Vec<IpAddr> = found.collect();
        let can_bind = |it: IpAddr| it.is_loopback() || it == Ipv4Addr::new(192, 0, 2, 7);
        layers.resolve_address("cluster", 7946, |_| local_address(&found, can_bind))?;
        let get = |name| Some(layers.get(name)?.0.as_str()?.to_owned());
        Ok((get("cluster.address").expect("it was set"), get("cluster.advertise")))
    }

    #[test]
    fn a_host_name_is_advertised_and_bound_here() {
        let named = Some("us-east:7946".to_owned());
        // Other machines cannot reach the loopback address that some systems give to their own name. The last
        // address belongs to another machine.
        for addresses in [&[][..], &["127.0.1.1"], &["192.0.2.1"]] {
            assert_eq!(resolved("us-east", addresses), Ok(("0.0.0.0".to_owned(), named.clone())));
        }
        let found = ["127.0.1.1", "192.0.2.1", "192.0.2.7"];
        assert_eq!(resolved("us-east", &found), Ok(("192.0.2.7".to_owned(), named.clone())));
        assert_eq!(resolved("us-east", &["2001:db8::1"]), Ok(("::".to_owned(), named)));
        assert_eq!(resolved("localhost", &[]), Ok(("127.0.0.1".to_owned(), None)));
        assert_eq!(resolved("[::1]", &[]), Ok(("::1".to_owned(), None)));
        for wrong in ["10.0.0.1:7946", "10.0.0", "us east"] {
            let error = resolved(wrong, &[]).unwrap_err().to_string();
            assert!(error.contains(wrong) && error.contains("cluster.port"), "{error}");
        }
    }
}
