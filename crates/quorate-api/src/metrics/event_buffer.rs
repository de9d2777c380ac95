//! The latest events of this node, as the API shows them.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::response::sse::Event;
use parking_lot::Mutex;
use quorate::Node;
use quorate::internal::boot;
use quorate::status::{MemberEvent, NodeEvent};
use quorate_core::{millis, since_1970};
use quorate_machine::TransferReason;
use serde_json::{Value, json};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;
use tracing::Level;

/// The latest events of a node, numbered from 1.
#[derive(Debug)]
pub(crate) struct Events {
    /// The prefix of all event ids: node id and boot number. Ids of another node or an earlier boot
    /// have another prefix.
    boot_prefix: String,
    buffer: Mutex<VecDeque<Value>>,
    /// The number of the newest event.
    newest: watch::Sender<u64>,
}

/// How many events are stored for clients that reconnect.
const BUFFERED_EVENTS_MAX: usize = 1_024;

impl Events {
    pub(crate) fn new(node: &Node) -> Self {
        let boot_prefix = format!("{}-{}-", node.id(), boot(node));
        Self { boot_prefix, buffer: Mutex::default(), newest: watch::Sender::new(0) }
    }

    /// Stores the events of the node until the node has stopped.
    pub(crate) async fn keep(self: Arc<Self>, mut events: Receiver<NodeEvent>) {
        loop {
            let event = match events.recv().await {
                Ok(event) => to_json(&event),
                Err(RecvError::Lagged(count)) => Some(missed(count)),
                Err(RecvError::Closed) => return,
            };
            if let Some(event) = event {
                self.push(event);
            }
        }
    }

    fn push(&self, mut event: Value) {
        event["time_ms"] = wall_clock_ms().into();
        let mut buffer = self.buffer.lock();
        buffer.push_back(event);
        if buffer.len() > BUFFERED_EVENTS_MAX {
            buffer.pop_front();
        }
        self.newest.send_modify(|newest| *newest += 1);
    }

    /// Calls `read` with the stored events, the oldest one first.
    pub(crate) fn stored<T>(&self, read: impl FnOnce(&VecDeque<Value>) -> T) -> T {
        read(&self.buffer.lock())
    }

    /// Subscribes to the number of the newest event.
    pub(crate) fn newest(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// The number of the event `id`; `None` if it is from another node or boot.
    pub(crate) fn number(&self, id: &str) -> Option<u64> {
        let number = id.strip_prefix(&self.boot_prefix)?.parse().ok()?;
        (number <= *self.newest.borrow()).then_some(number)
    }

    /// The event after number `seen`, and its own number.
    pub(crate) fn next(&self, seen: u64) -> Option<(u64, Event)> {
        let buffer = self.buffer.lock();
        let before = *self.newest.borrow() - buffer.len() as u64;
        if seen < before {
            let missed = missed(before - seen).to_string();
            return Some((before, self.event_with_id(before).data(missed)));
        }
        let event = buffer.get(usize::try_from(seen - before).ok()?)?;
        Some((seen + 1, self.event_with_id(seen + 1).data(event.to_string())))
    }

    /// An event without data. Browsers remember its id, and resume after it.
    pub(crate) fn event_with_id(&self, number: u64) -> Event {
        Event::default().id(format!("{}{number}", self.boot_prefix))
    }
}

/// Reports that this client has missed events, and how many if that is known.
pub(crate) fn missed(events: impl Into<Option<u64>>) -> Value {
    json!({ "type": "missed", "text": "earlier events are missing", "events": events.into() })
}

pub(crate) fn wall_clock_ms() -> u64 {
    millis(since_1970())
}

/// An event as the API shows it; `None` for events that are only logged and counted.
fn to_json(event: &NodeEvent) -> Option<Value> {
    let mut json = fields(event)?;
    let about = event.describe();
    json["type"] = about.name.into();
    json["is_problem"] = (about.level <= Level::WARN).into();
    // The dashboard and `quoratectl events` show only events that have a text.
    json["text"] = (about.level <= Level::INFO).then_some(about.text).into();
    Some(json)
}

/// The fields that are specific to the kind of an event.
fn fields(event: &NodeEvent) -> Option<Value> {
    Some(match event {
        NodeEvent::PrimaryChanged { from, to, reason } => {
            json!({ "from": from, "to": to, "reason": reason })
        }
        NodeEvent::CheckChanged { check, status, detail } => {
            json!({ "check": check, "status": status, "detail": detail })
        }
        NodeEvent::BecameLeader { term } => json!({ "term": term.0 }),
        NodeEvent::BecameFollower { term, leader } => json!({ "term": term.0, "leader": leader }),
        NodeEvent::TransferStarted { to, why } => {
            let why = match why {
                TransferReason::Asked => "asked",
                TransferReason::Stopping => "stopping",
                TransferReason::Preferred => "preferred",
                TransferReason::Moved => "moved",
                TransferReason::Unwell => "unwell",
            };
            json!({ "to": to, "why": why })
        }
        NodeEvent::TransferCompleted { to, term } => json!({ "to": to, "term": term.0 }),
        NodeEvent::TransferFailed { to } => json!({ "to": to }),
        NodeEvent::DowntimeCounted { downtime } => json!({ "downtime_ms": millis(*downtime) }),
        NodeEvent::QuorumLost | NodeEvent::QuorumRegained | NodeEvent::StateDamaged => json!({}),
        NodeEvent::Founded { cluster } => json!({ "cluster_id": cluster.to_string() }),
        NodeEvent::TwoClusters { ours, theirs } => {
            json!({ "ours": ours.to_string(), "theirs": theirs.to_string() })
        }
        NodeEvent::OlderRelease { peer, .. } => json!({ "node_id": peer }),
        NodeEvent::AnotherDisk { peer, named, disk } => {
            let disks = json!({ "named": named.to_string(), "disk": disk.to_string() });
            json!({ "node_id": peer, "disks": disks })
        }
        NodeEvent::RestoredFromOldCopy { witness, leaves } => {
            json!({ "known_by": witness, "leaves": leaves })
        }
        NodeEvent::Diverged { at, leaves } => json!({ "index": at.0, "leaves": leaves }),
        NodeEvent::StatesDiffer { peer, at } => json!({ "node_id": peer, "index": at.0 }),
        NodeEvent::Distrusted { peer, why } => json!({ "node_id": peer, "why": why.to_string() }),
        NodeEvent::Rejected { id, writes } | NodeEvent::RejectedForgotten { id, writes } => {
            json!({ "id": id.to_string(), "writes": writes })
        }
        NodeEvent::OtherStateMachine { peer, theirs, ours } => {
            json!({ "node_id": peer, "theirs": theirs, "ours": ours })
        }
        NodeEvent::Installed { last } => json!({ "index": last.index.0 }),
        NodeEvent::Compacted { index } => json!({ "index": index.0 }),
        // A node of another cluster is only logged, like all packets from outside.
        NodeEvent::Member(MemberEvent::ForeignCluster { .. }) => return None,
        NodeEvent::Member(_) => json!({ "node_id": event.node()? }),
        _ => return None,
    })
}
