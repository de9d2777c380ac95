//! The addresses that a node binds and advertises.

use std::net::SocketAddr;

use crate::config::Config;

impl Config {
    /// The address to bind the cluster port to.
    #[must_use]
    pub const fn cluster_bind(&self) -> SocketAddr {
        SocketAddr::new(self.cluster.address, self.cluster.port)
    }

    /// The address to bind the API to.
    #[must_use]
    pub const fn api_bind(&self) -> SocketAddr {
        SocketAddr::new(self.api.address, self.api.port)
    }

    /// The API address to publish, if the API listens on `bound`; empty if only this machine can
    /// reach it.
    #[must_use]
    pub fn api_address(&self, bound: SocketAddr) -> String {
        let is_hidden = bound.ip().is_loopback() && !self.cluster.address.is_loopback();
        let bound = if is_hidden { String::new() } else { bound.to_string() };
        self.api.advertise.clone().unwrap_or(bound)
    }
}
