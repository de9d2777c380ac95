//! The HTTP server, which listens on the address in the `api` options from before the node starts until it stops.
//!
//! `accept_loop` accepts connections, `middleware` checks each request, and `gate` authenticates and logs it on its way
//! to the routes. This file binds the port and drains the server at shutdown.

mod accept_loop;
mod audit;
mod auth;
mod backup_upload;
mod connection_limit;
mod during_startup;
pub(crate) mod error;
mod gate;
mod header_checks;
mod idle_tracking;
pub(crate) mod job_server;
pub(crate) mod middleware;
mod oversized_head;
mod platform;
mod unmet_demands;
mod write_timeout;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use quorate::internal::{
    LoadProgress, claim_drain_grace, hold_port, ipv4_instead, set_api_certificate,
    with_api_address, with_load_progress,
};
use quorate::{Config, Node, NodeBuilder};
use quorate_tls::ServerTls;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use self::connection_limit::connections_max;
use self::during_startup::Started;
use self::error::ApiStartError;
use self::middleware::Api;
use crate::app::App;

/// Starts a node and serves its API at `api.address` and `api.port`: dashboard, metrics, probes, and the routes
/// of `quoratectl`.
///
/// When the node shuts down, the API keeps accepting connections for `api.drain_grace`, so that load balancers notice
/// the shutdown. It then gives open requests up to 15 s to finish.
///
/// Dropping the future has the same effect as it has for [`NodeBuilder::start`].
///
/// # Errors
///
/// Returns a [`ApiStartError`] whose message says how to fix the problem. Nothing is left running.
///
/// # Panics
///
/// In the same cases as [`NodeBuilder::start`].
pub async fn start<S>(node: NodeBuilder<S>) -> Result<Node<S>, ApiStartError> {
    Server::bind(node.config()).await?.start(node).await
}

/// The API of a node that has not started yet. It answers probes, and other requests wait. Use [`start`]
/// unless you need to do something between binding the port and starting the node.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    tls: Option<ServerTls>,
    drain_max: Duration,
    /// The API, once the node has started. Dropping the sender ends the server.
    started: watch::Sender<Option<Api>>,
    progress: LoadProgress,
    closing: watch::Sender<bool>,
    /// Completes when the port is closed. Its sender is only dropped, so the result is always an error.
    unbound: oneshot::Receiver<()>,
    serving: JoinHandle<()>,
}

impl Server {
    /// Binds the port, and answers probes from now on.
    ///
    /// # Errors
    ///
    /// Returns [`ApiStartError::Bind`] if the port cannot be bound, or [`ApiStartError::Tls`] if the certificate cannot be
    /// used.
    ///
    /// # Panics
    ///
    /// Panics if called outside a tokio runtime with time and I/O enabled.
    pub async fn bind(config: &Config) -> Result<Self, ApiStartError> {
        let (listener, address, tls) = bind(config).await?;
        Ok(Self::serve(listener, address, tls, connections_max(config)))
    }

    /// Not async, or the caller's crate would compile the whole HTTP server again.
    fn serve(
        listener: TcpListener,
        address: SocketAddr,
        tls: Option<ServerTls>,
        connections_max: usize,
    ) -> Self {
        let (started, api) = watch::channel(None);
        let progress = LoadProgress::default();
        let is_started = Started { api, progress: progress.clone() };
        let (closing, closed) = watch::channel(false);
        let (bound, unbound) = oneshot::channel();
        let serving =
            tokio::spawn(run(listener, bound, is_started, tls.clone(), connections_max, closed));
        Self { address, tls, drain_max: DRAIN_MAX, started, progress, closing, unbound, serving }
    }

    /// The address that the server listens on.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets how long a stopping node lets open requests finish. The default is 15 s.
    #[must_use]
    pub const fn drain_max(mut self, wait: Duration) -> Self {
        self.drain_max = wait;
        self
    }

    /// Starts the node, and serves its API until it stops.
    ///
    /// Errors, panics and cancel safety are those of [`NodeBuilder::start`]. Its error is wrapped in
    /// [`ApiStartError::Node`].
    pub async fn start<S>(self, node: NodeBuilder<S>) -> Result<Node<S>, ApiStartError> {
        let published = node.config().api_address(self.address);
        let node = with_load_progress(with_api_address(node, published), self.progress.clone());
        let node = match node.start().await {
            Ok(node) => node,
            Err(error) => {
                self.closing.send_replace(true);
                let _ = self.unbound.await;
                return Err(error.into());
            }
        };
        self.attach(node.untyped());
        Ok(node)
    }

    /// Serves the API of `node` until that stops.
    fn attach(self, node: Node) {
        if let Some(tls) = &self.tls {
            set_api_certificate(&node, tls.clone());
        }
        let advertised = node.config().api.advertise.clone();
        let address = advertised.unwrap_or_else(|| self.address.to_string());
        // The other connections are left for probes and short requests.
        let waits_max = connections_max(node.config()) / 4 * 3;
        let api = Api::new(App::new(node.clone(), address, waits_max));
        self.started.send_replace(Some(api));
        let port = hold_port(&node);
        tokio::spawn(self.end_with(node, port));
    }

    /// Ends the server when the node stops. The node answers the open requests first.
    async fn end_with(self, node: Node, mut port: watch::Receiver<bool>) {
        let grace = claim_drain_grace(&node);
        let delay = node.state().lifecycle().delay_stop(grace.saturating_add(self.drain_max));
        let drained = async {
            node.stopping().await;
            // Load balancers still send requests until they have read `/readyz` again.
            sleep(grace).await;
        };
        tokio::select! {
            biased;
            () = drained => {}
            _ = port.wait_for(|must_close| *must_close) => {}
            _ = node.stopped() => {}
        }
        self.closing.send_replace(true);
        let _ = self.unbound.await;
        drop(port);
        let mut serving = self.serving;
        if timeout(self.drain_max, &mut serving).await.is_err() {
            serving.abort();
        }
        drop(delay);
    }
}

/// Loads the certificate and binds the port of `config`. Also returns the bound address.
async fn bind(
    config: &Config,
) -> Result<(TcpListener, SocketAddr, Option<ServerTls>), ApiStartError> {
    let tls = match (&config.api.tls_cert, &config.api.tls_key) {
        (Some(certificate), Some(key)) => Some(ServerTls::load(certificate, key)?),
        _ => None,
    };
    let address = config.api_bind();
    let cannot_bind = |source| ApiStartError::Bind { address, source };
    let listener = listen(address).await.map_err(cannot_bind)?;
    quorate_core::descriptors::note(&listener);
    let address = listener.local_addr().map_err(cannot_bind)?;
    Ok((listener, address, tls))
}

/// Serves connections until `closed` becomes true, and reloads the certificate meanwhile.
async fn run(
    listener: TcpListener,
    bound: oneshot::Sender<()>,
    api: impl accept_loop::Answer,
    tls: Option<ServerTls>,
    connections_max: usize,
    mut closed: watch::Receiver<bool>,
) {
    let stop = async move {
        // An error means that the node did not start.
        let _ = closed.wait_for(|closed| *closed).await;
    };
    let server = accept_loop::serve((listener, bound), api, tls.clone(), connections_max, stop);
    match tls {
        None => server.await,
        Some(tls) => tokio::select! {
            biased;
            () = server => {}
            () = tls.follow_files() => {}
        },
    }
}

async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    match TcpListener::bind(address).await {
        Err(error) if let Some(other) = ipv4_instead(address, &error) => {
            TcpListener::bind(other).await
        }
        bound => bound,
    }
}

/// The default time that open requests get to finish at shutdown.
const DRAIN_MAX: Duration = Duration::from_secs(15);
