//! The section `[api]`: the address, tokens and TLS files of the HTTP API.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::secret::Secret;

/// The HTTP API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ApiConfig {
    /// The address to bind. Default 127.0.0.1.
    pub address: IpAddr,
    /// The port to bind. Default 8080.
    pub port: u16,
    /// `host:port` under which clients reach it, perhaps with a path; absent: the bound address.
    pub advertise: Option<String>,
    /// Allow an API that is reachable from outside without encryption. Every client that reaches it
    /// can change everything.
    pub insecure: bool,
    /// The token that every request must carry, except for probes; absent: no request needs one,
    /// unless `cluster.client_token` is set without `insecure`.
    pub token: Option<Secret>,
    /// A second token, which permits only reads.
    pub read_token: Option<Secret>,
    /// A token that opens only `/metrics`.
    pub metrics_token: Option<Secret>,
    /// The previous `token`, which works too until all its holders have the new one.
    pub old_token: Option<Secret>,
    /// The same for `read_token`.
    pub old_read_token: Option<Secret>,
    /// The same for `metrics_token`.
    pub old_metrics_token: Option<Secret>,
    /// How long the API accepts new connections after SIGTERM, while `/readyz` reports 503: the time
    /// that load balancers need to notice it. Default 0 s.
    #[serde(with = "humantime_serde")]
    pub drain_grace: Duration,
    /// PEM file with the certificate of the API. With `tls_key` the API uses HTTPS only. Changed
    /// files count for new connections.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of `tls_cert`.
    pub tls_key: Option<PathBuf>,
}

impl Default for ApiConfig {
    fn default() -> Self {
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        Self {
            address,
            port: 8080,
            advertise: None,
            insecure: false,
            token: None,
            read_token: None,
            metrics_token: None,
            old_token: None,
            old_read_token: None,
            old_metrics_token: None,
            drain_grace: Duration::ZERO,
            tls_cert: None,
            tls_key: None,
        }
    }
}
