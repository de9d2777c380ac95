//! The state that all handlers share.

use std::ops::Deref;
use std::sync::Arc;

use quorate::internal::{request_bytes_max, set_api_served};
use quorate::{Config, Node};
use tokio::sync::Semaphore;

use crate::http::meta::Meta;
use crate::http::responder::Responder;
use crate::memory_budget::MemoryBudget;
use crate::metrics::Recorder;
use crate::metrics::event_buffer::Events;
use crate::metrics::load_history::History;

/// The state that all handlers share. Each request clones it several times.
#[derive(Clone)]
pub(crate) struct App(Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) node: Node,
    pub(crate) metrics: Arc<Recorder>,
    pub(crate) events: Arc<Events>,
    pub(crate) history: Arc<History>,
    /// The address of this API, as `host:port` with an optional path. Empty if it is unknown.
    pub(crate) address: String,
    pub(crate) memory: MemoryBudget,
    /// Admits one backup at a time, in either direction, because each can take as much memory as the state.
    pub(crate) backups: Arc<Semaphore>,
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
    fn config(&self) -> &Config {
        self.node.config()
    }

    fn meta(&self) -> Meta {
        Meta::of(self)
    }

    fn memory(&self) -> &MemoryBudget {
        &self.memory
    }
}

impl App {
    /// Must be called on a tokio runtime: it starts tasks that record the events and the load of the node.
    pub(crate) fn new(node: Node, address: String, waits_max: usize) -> Self {
        set_api_served(&node);
        let metrics = Recorder::of(&node);
        let events = Arc::new(Events::new(&node));
        tokio::spawn(events.clone().keep(node.events()));
        let history = Arc::new(History::default());
        tokio::spawn(history.clone().record(node.clone()));
        let memory = MemoryBudget::new(request_bytes_max(node.config()));
        let backups = Arc::new(Semaphore::new(1));
        let waits = Arc::new(Semaphore::new(waits_max));
        Self(Arc::new(Shared { node, metrics, events, history, address, memory, backups, waits }))
    }
}
