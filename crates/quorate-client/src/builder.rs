//! [`ClientBuilder`]: the options of a client, and its first connection.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::ClusterId;
use quorate_dist_state::internal::{Backend, LinkProfile, Process, ShutdownSteps};
use quorate_wire::{CLIENT_VERSIONS, ClientHello, ClientToken};
use tokio::time::Instant;

use crate::client::Client;
use crate::connection::hang_detection::SWITCH_MAX;
use crate::error::Unreachable;
use crate::link::Remote;
use crate::reconnect::Reconnector;

/// Builds a [`Client`].
#[derive(Debug, Clone)]
#[must_use]
pub struct ClientBuilder {
    cluster_name: String,
    token: ClientToken,
    tls_ca: Option<PathBuf>,
    wait: Duration,
}

impl ClientBuilder {
    pub(crate) fn new() -> Self {
        let cluster_name = "quorate".to_owned();
        Self { cluster_name, token: ClientToken::default(), tls_ca: None, wait: WAIT }
    }

    /// The name of the cluster, as in the option `cluster.name` of its nodes. Default `quorate`.
    pub fn cluster_name(mut self, name: impl Into<String>) -> Self {
        self.cluster_name = name.into();
        self
    }

    /// The token in the option `cluster.client_token` of the nodes. Without [`tls_ca`](Self::tls_ca)
    /// it is sent in plain text.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.token = ClientToken::new(token);
        self
    }

    /// Uses TLS, and accepts the nodes that have a certificate from a CA in this PEM file: the
    /// option `cluster.tls_ca` of the nodes. The client also needs a [`token`](Self::token). The file
    /// is read for each connection.
    pub fn tls_ca(mut self, file: impl Into<PathBuf>) -> Self {
        let file = file.into();
        // The program may change its working directory later.
        self.tls_ca = Some(std::path::absolute(&file).unwrap_or(file));
        self
    }

    /// How long [`connect`](Self::connect) tries to reach a node. Default 5 s.
    pub const fn connect_within(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Connects to one of the nodes, by default within 5 s. `addresses` lists their cluster ports as `host:port`. This is cancel
    /// safe.
    ///
    /// # Errors
    ///
    /// [`Unreachable`]. The call fails at once if every node refuses this client permanently.
    ///
    /// # Panics
    ///
    /// Without any address, or outside of a tokio runtime with time and network.
    pub async fn connect<A: Into<String>>(
        self,
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Client, Unreachable> {
        let addresses: Vec<String> = addresses.into_iter().map(Into::into).collect();
        assert!(!addresses.is_empty(), "a client needs the address of a node");
        let hello = ClientHello {
            versions: CLIENT_VERSIONS,
            cluster_name: self.cluster_name,
            cluster: ClusterId::NONE,
            token: self.token,
            more: Bytes::new(),
        };
        let shutdown = ShutdownSteps::default();
        let reconnector = Reconnector::new(addresses, hello, self.tls_ca, shutdown.clone());
        let profile = LinkProfile {
            election_max: SWITCH_MAX,
            ends_lock_waits: true,
            ..LinkProfile::default()
        };
        let process = Process::new(shutdown, reconnector.clone(), profile);
        reconnector.connection(Instant::now() + self.wait).await?;
        let link = Remote::new(reconnector);
        let shared = Arc::new(link.clone());
        Ok(Client::new(Backend::new(shared.clone(), Some(shared), process).into_state(), link))
    }
}

/// How long a client tries to connect at first.
const WAIT: Duration = Duration::from_secs(5);
