//! Loads the keys and certificates of a node, and binds its cluster port.

use std::time::Duration;

use quorate_config::Config;
use quorate_config::internal::TokenKind;
use quorate_core::Identity;
use quorate_tls::PeerTls;
use quorate_tokio::{ClientAccess, Transport, TransportConfig, TransportEvent, TransportLimits};
use quorate_wire::CLIENT_VERSIONS;
use tokio::sync::mpsc;

use super::memory_limit::request_bytes_max;
use super::threads::Threads;
use crate::runtime::driver::start_error::StartError;
use crate::runtime::inner::Keyring;

/// What protects the cluster port: the gossip keys and the TLS certificate.
pub(super) struct Credentials {
    pub(super) keyring: Option<Keyring>,
    pub(super) tls: Option<PeerTls>,
}

impl Credentials {
    pub(super) fn load(config: &Config) -> Result<Self, StartError> {
        Ok(Self { keyring: Keyring::of(config)?, tls: peer_tls(config)? })
    }
}

/// The bound cluster port. If the start fails, the fields are dropped in this order.
pub(super) struct ClusterPort {
    pub(super) events: mpsc::Receiver<TransportEvent>,
    pub(super) transport: Transport,
    /// `None` if the node runs on the program's runtime.
    pub(super) threads: Option<Threads>,
    pub(super) credentials: Credentials,
}

impl ClusterPort {
    /// Binds the port. With `own_thread`, it first starts the node's thread, so that the sockets belong to that runtime.
    pub(super) async fn bind(
        config: &Config,
        identity: &Identity,
        credentials: Credentials,
        own_thread: bool,
        seed: u64,
    ) -> Result<Self, StartError> {
        let threads = if own_thread { Threads::start().map_err(StartError::Thread)? } else { None };
        let binding = Transport::bind(TransportConfig {
            bind: config.cluster_bind(),
            advertise: config.cluster.advertise.clone().unwrap_or_default(),
            me: identity.node.clone(),
            boot: identity.boot,
            disk: identity.disk,
            lease: identity.lease,
            cluster_name: config.cluster.name.clone(),
            cluster: identity.cluster,
            keyring: credentials.keyring.as_ref().map(Keyring::ring),
            tls: credentials.tls.clone(),
            datagrams: true,
            messages: true,
            clients: client_access(config),
            limits: transport_limits(config),
            seed,
        });
        let (transport, events) = match &threads {
            Some(threads) => {
                let task = threads.node.handle().spawn(binding);
                task.await.map_err(|error| StartError::Thread(error.into()))??
            }
            None => binding.await?,
        };
        Ok(Self { events, transport, threads, credentials })
    }
}

/// Fits the queues for received messages into the node's memory. The answers to forwarded reads pass through them.
fn transport_limits(config: &Config) -> TransportLimits {
    let defaults = TransportLimits::default();
    let bytes = request_bytes_max(config);
    let events_bytes_max = defaults.events_bytes_max.min(bytes);
    TransportLimits { clients_bytes_max: bytes, events_bytes_max, ..defaults }
}

/// Closes `transport` if a step of the start has failed, so that the port is free when the caller sees the error.
pub(super) async fn close_on_error<T, E>(
    transport: &Transport,
    step: Result<T, E>,
) -> Result<T, E> {
    if step.is_err() {
        transport.close(Duration::ZERO).await;
    }
    step
}

/// The certificate of this node, if TLS is configured.
fn peer_tls(config: &Config) -> Result<Option<PeerTls>, StartError> {
    let Some(ca) = &config.cluster.tls_ca else { return Ok(None) };
    let Some(certificate) = &config.cluster.tls_cert else { return Ok(None) };
    let Some(key) = &config.cluster.tls_key else { return Ok(None) };
    Ok(Some(PeerTls::load(ca, certificate, key)?))
}

/// How remote clients may use the cluster port; `None` if the shared state is disabled.
fn client_access(config: &Config) -> Option<ClientAccess> {
    let tokens = TokenKind::Client.accepted(config).collect();
    config.state.enabled.then_some(ClientAccess { versions: CLIENT_VERSIONS, tokens })
}
