//! The state that all handlers share.

use std::ops::Deref;
use std::sync::Arc;

use quorate::internal::{request_bytes_max, set_api_served};
use quorate::{ApiConfig, Node, Secret};
use tokio::sync::Semaphore;

use crate::http::meta::Meta;
use crate::http::responder::Responder;
use crate::metrics::Metrics;
use crate::metrics::event_buffer::Events;
use crate::metrics::load_history::History;

/// The state that all handlers share. Each request clones it several times.
#[derive(Clone)]
pub(crate) struct App(Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) node: Node,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) events: Arc<Events>,
    pub(crate) history: Arc<History>,
    /// The address of this API, as `host:port` with an optional path. Empty if it is unknown.
    pub(crate) address: String,
    /// The free memory for request bodies, in KiB.
    pub(crate) bodies: Arc<Semaphore>,
    /// Admits one uploaded backup at a time.
    pub(crate) uploads: Semaphore,
    /// Admits the requests that can occupy a connection for long: streams, and waits for locks.
    pub(crate) waits: Arc<Semaphore>,
}

impl Deref for App {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Responder for App {
    fn config(&self) -> &ApiConfig {
        &self.node.config().api
    }

    fn client_token(&self) -> Option<&Secret> {
        self.node.config().cluster.client_token.as_ref()
    }

    fn meta(&self) -> Meta {
        Meta::of(self)
    }

    fn bodies(&self) -> &Semaphore {
        &self.bodies
    }
}

impl App {
    /// Must be called on a tokio runtime: it starts tasks that record the events and the load of the node.
    pub(crate) fn new(node: Node, address: String, waits_max: usize) -> Self {
        set_api_served(&node);
        let metrics = Arc::new(Metrics::new(&node));
        tokio::spawn(metrics.clone().count_leaders(node.events()));
        let events = Arc::new(Events::new(&node));
        tokio::spawn(events.clone().keep(node.events()));
        let history = Arc::new(History::default());
        tokio::spawn(history.clone().record(node.clone()));
        let bodies = Arc::new(Semaphore::new(request_bytes_max(node.config()) >> 10));
        let uploads = Semaphore::new(1);
        let waits = Arc::new(Semaphore::new(waits_max));
        Self(Arc::new(Shared { node, metrics, events, history, address, bodies, uploads, waits }))
    }
}
