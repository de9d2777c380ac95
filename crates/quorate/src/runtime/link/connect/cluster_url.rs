//! [`ClusterUrl`]: parses `quorate://TOKEN@host:port,host:port/CLUSTER?tls_ca=FILE`.

use std::fs::File;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use quorate_client::Client;
use quorate_dist_state::{Error, ErrorKind};

/// It has no `Debug`, because the token is a secret.
pub(super) struct ClusterUrl {
    token: Option<String>,
    /// Never empty.
    addresses: Vec<String>,
    cluster_name: Option<String>,
    tls_ca: Option<String>,
}

impl ClusterUrl {
    pub(super) fn parse(after_scheme: &str) -> Result<Self, &'static str> {
        let (rest, query) = after_scheme.split_once('?').unwrap_or((after_scheme, ""));
        // The token comes off before the path, because tokens in base64 contain slashes.
        let (token, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (addresses, path) = rest.split_once('/').unwrap_or((rest, ""));
        Ok(Self {
            tls_ca: parse_query(query)?,
            token: decode(token)?,
            addresses: addresses.split(',').map(parse_address).collect::<Result<_, _>>()?,
            cluster_name: decode(path.trim_end_matches('/'))?,
        })
    }

    pub(super) async fn connect(self, wait: Option<Duration>) -> Result<Client, Error> {
        let mut builder = Client::builder();
        if let Some(wait) = wait {
            builder = builder.connect_within(wait);
        }
        if let Some(token) = self.token {
            builder = builder.token(token);
        }
        if let Some(name) = self.cluster_name {
            builder = builder.cluster_name(name);
        }
        if let Some(file) = self.tls_ca {
            // The client would keep trying, because it expects the file to be replaced at times.
            if let Err(error) = File::open(&file) {
                let why = format!("cannot read the file that `tls_ca` names: {error}");
                return Err(Error::new(ErrorKind::Rejected, why));
            }
            builder = builder.tls_ca(file);
        }
        Ok(builder.connect(self.addresses).await?)
    }
}

/// Requires the port, so that a token without its `@` is not taken for a host, looked up and logged.
fn parse_address(text: &str) -> Result<String, &'static str> {
    let address = text.trim();
    match address.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => {
            Ok(address.to_owned())
        }
        _ => Err("the URL must list each node as `host:port`, as in `quorate://a:7946,b:7946`"),
    }
}

fn is_host(text: &str) -> bool {
    let is_ipv6 = text.starts_with('[') && text.ends_with(']');
    is_ipv6 || !(text.is_empty() || text.contains(':'))
}

/// Returns the file of `tls_ca`. Anything else is an error, because ignoring a typo would send the token without TLS.
fn parse_query(query: &str) -> Result<Option<String>, &'static str> {
    if query.is_empty() {
        return Ok(None);
    }
    match query.strip_prefix("tls_ca=") {
        Some("") => Err("`tls_ca` in the URL is empty: name the PEM file of the cluster's CA"),
        Some(file) if !file.contains('&') => decode(file),
        _ => Err(
            "a `quorate://` URL has only the parameter `tls_ca=FILE`; write `%3F` for a `?` in the token",
        ),
    }
}

/// Returns `None` for a part that the URL leaves out.
fn decode(part: &str) -> Result<Option<String>, &'static str> {
    if part.is_empty() {
        return Ok(None);
    }
    match percent_decode_str(part).decode_utf8() {
        Ok(text) => Ok(Some(text.into_owned())),
        Err(_) => Err("the URL has an escape that is not UTF-8: write `%25` for a `%`"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_is_found_and_decoded() {
        let url =
            ClusterUrl::parse("a/b+c@d%3F==@n1:7946, [::1]:7000/shop/?tls_ca=/me@home/my%20ca.pem");
        let url = url.unwrap();
        assert_eq!(url.token.as_deref(), Some("a/b+c@d?=="));
        assert_eq!(url.addresses, ["n1:7946", "[::1]:7000"]);
        assert_eq!(url.cluster_name.as_deref(), Some("shop"));
        assert_eq!(url.tls_ca.as_deref(), Some("/me@home/my ca.pem"));
    }

    #[test]
    fn only_the_addresses_are_required() {
        for text in ["n1:7946", "n1:7946/", "@n1:7946?"] {
            let url = ClusterUrl::parse(text).unwrap();
            assert_eq!(url.addresses, ["n1:7946"]);
            assert_eq!([url.token, url.cluster_name, url.tls_ca], [None, None, None]);
        }
    }

    #[test]
    fn a_mistake_is_refused_with_its_fix() {
        for (text, fix) in [
            ("", "host:port"),
            ("secret", "host:port"),
            ("secret:n1:7946", "host:port"),
            ("n1:7946,n2", "host:port"),
            ("n1:70000", "host:port"),
            ("n1:7946?tlsca=ca.pem", "tls_ca=FILE"),
            ("n1:7946?tls_ca=ca.pem&token=secret", "tls_ca=FILE"),
            ("n1:7946?tls_ca=", "PEM file"),
            ("sec?ret@n1:7946", "%3F"),
            ("sec%ffret@n1:7946", "%25"),
        ] {
            let error = ClusterUrl::parse(text).err().unwrap_or("accepted");
            assert!(error.contains(fix), "{text}: {error}");
        }
    }
}
