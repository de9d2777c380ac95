//! The handle to a running membership.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use quorate_core::NodeId;
use quorate_tokio::internal::{Listeners, StopHandle};
use quorate_tokio::{Ended, Keyring, Transport, TransportStats};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::error::{End, LeaveError, RequestError};
use super::events::Events;
use super::member_snapshot::Members;
use crate::counters::Counters;
use crate::io::{Event, Input};
use crate::membership::Membership;
use crate::wire::packet::Broadcast;
use crate::wire::tags::Tags;

/// A running membership. Clones are handles to the same membership.
///
/// Dropping the last handle ends the membership like a crash: the other members find the node
/// unreachable, and later dead. Call [`leave`](Self::leave) to inform them first, from any tokio
/// runtime with time enabled.
#[derive(Debug, Clone)]
pub struct Running {
    pub(super) shared: Arc<Shared>,
    pub(super) stop: StopHandle,
}

impl Running {
    /// This node's ID.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.shared.me
    }

    /// The bound address.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.bound
    }

    /// The address that other nodes use, `host:port`.
    #[must_use]
    pub fn advertised(&self) -> &str {
        &self.shared.address
    }

    /// A snapshot of all members. Cheap: it is shared, and the call never waits.
    #[must_use]
    pub fn members(&self) -> Arc<Members> {
        self.shared.members.read().clone()
    }

    /// Subscribes to the events from now on. Each subscriber has its own queue of 1,024 events.
    #[must_use]
    pub fn events(&self) -> Events {
        Events(self.shared.events.subscribe())
    }

    /// Replaces this node's tags.
    ///
    /// # Errors
    ///
    /// [`RequestError`]; nothing has changed.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe: the tags are replaced or not.
    pub async fn set_tags(&self, tags: Tags) -> Result<(), RequestError> {
        tags.validate()?;
        self.request(Input::SetTags(tags)).await
    }

    /// Sends `payload` to all members, which report it as [`Event::Broadcast`] at most once.
    /// Members that join or are unreachable at the time may miss it. If this node crashes or leaves soon
    /// after, or sends hundreds at once, all members may miss it.
    ///
    /// # Errors
    ///
    /// [`RequestError`]; the message was not sent.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe: the message is sent or not.
    pub async fn broadcast(&self, payload: Vec<u8>) -> Result<(), RequestError> {
        if payload.len() > Broadcast::BYTES_MAX {
            return Err(RequestError::TooLong { bytes: payload.len() });
        }
        self.request(Input::Broadcast { payload }).await
    }

    /// Leaves the cluster: informs the other members, then ends after their acknowledgement or
    /// after `leave_timeout`. The port and the data directory are then free, so that the node can
    /// start again in this process.
    ///
    /// # Errors
    ///
    /// [`LeaveError`]. The membership has ended in either case.
    ///
    /// # Cancel safety
    ///
    /// After the future is dropped, the membership still runs and may be leaving. Call this method
    /// again.
    pub async fn leave(&self) -> Result<(), LeaveError> {
        let mut left = self.shared.left.subscribe();
        let requested = self.request(Input::Leave).await;
        let limit = self.shared.leave_timeout + LEAVE_SLACK;
        let acknowledged = requested.is_ok()
            && timeout(limit, left.wait_for(|left| *left)).await.is_ok_and(|waited| waited.is_ok());
        self.stop.stop();
        let end = self.ended().await;
        match (requested, acknowledged, end) {
            (Ok(()), true, _) => Ok(()),
            (Ok(()), false, End::Asked) => Err(LeaveError::NotSpread),
            _ => Err(LeaveError::Ended),
        }
    }

    /// Waits until the membership has ended, and returns the reason. This method is cancel safe.
    pub async fn ended(&self) -> End {
        self.shared.ended.wait().await
    }

    /// The keys, which can be changed while the membership runs; `None` if it was started without
    /// keys.
    #[must_use]
    pub fn keyring(&self) -> Option<&Keyring> {
        self.shared.keyring.as_ref()
    }

    /// The damaged files in the data directory that were ignored at the start: `node`, `peers`. The
    /// other members replace the lost information.
    #[must_use]
    pub fn damaged(&self) -> &[&'static str] {
        &self.shared.damaged
    }

    /// The current metrics. The round trips of single members are in [`members`](Self::members).
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        let Gauges { counters, health_multiplier, view_hash, live } = *self.shared.gauges.lock();
        let transfers = match &*self.shared.transport.lock() {
            Some(transport) => transport.stats(),
            None => TransportStats::default(),
        };
        let undecodable = self.shared.undecodable.load(Ordering::Relaxed);
        Metrics { counters, transfers, health_multiplier, view_hash, live, undecodable }
    }

    async fn request(&self, input: Input) -> Result<(), RequestError> {
        if self.shared.ended.is_set() {
            return Err(RequestError::Ended);
        }
        self.shared.inputs.send(input).await.map_err(|_| RequestError::Ended)
    }
}

/// The metrics of a running membership since its start.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// The protocol's counters.
    pub counters: Counters,
    /// Packets and bytes by channel, and rejected packets by reason. All zero after the end.
    pub transfers: TransportStats,
    /// Lifeguard's local health multiplier: the node's timeouts are longer by this factor while it
    /// misses expected packets. 1 is healthy, 8 is worst.
    pub health_multiplier: u32,
    /// Equal on two nodes exactly if their live members and incarnations are equal.
    pub view_hash: u64,
    /// The number of live members, including this node.
    pub live: usize,
    /// Packets with a valid frame or seal that could not be decoded.
    pub undecodable: u64,
}

/// The state shared by the handles and the tasks.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) me: NodeId,
    bound: SocketAddr,
    address: String,
    leave_timeout: Duration,
    damaged: Vec<&'static str>,
    pub(super) keyring: Option<Keyring>,
    pub(super) inputs: mpsc::Sender<Input>,
    pub(super) members: RwLock<Arc<Members>>,
    pub(super) gauges: Mutex<Gauges>,
    pub(super) undecodable: AtomicU64,
    pub(super) events: Listeners<Event>,
    /// `None` after the end.
    pub(super) transport: Mutex<Option<Arc<Transport>>>,
    /// Whether all contacted members acknowledged the leave.
    pub(super) left: watch::Sender<bool>,
    pub(super) ended: Ended<End>,
}

/// Current metrics of the state machine.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gauges {
    counters: Counters,
    health_multiplier: u32,
    view_hash: u64,
    live: usize,
}

impl Gauges {
    pub(super) fn of(machine: &Membership) -> Self {
        Self {
            counters: *machine.counters(),
            health_multiplier: machine.health_multiplier(),
            view_hash: machine.view_hash(),
            live: machine.live(),
        }
    }
}

impl Shared {
    pub(super) fn new(
        machine: &Membership,
        transport: Transport,
        inputs: mpsc::Sender<Input>,
        keyring: Option<Keyring>,
        address: String,
        leave_timeout: Duration,
        damaged: Vec<&'static str>,
    ) -> Arc<Self> {
        Arc::new(Self {
            me: machine.me().clone(),
            bound: transport.local_addr(),
            address,
            leave_timeout,
            damaged,
            keyring,
            inputs,
            members: RwLock::new(Arc::new(Members::of(machine))),
            gauges: Mutex::new(Gauges::of(machine)),
            undecodable: AtomicU64::new(0),
            events: Listeners::new(EVENTS_MAX),
            transport: Mutex::new(Some(Arc::new(transport))),
            left: watch::Sender::new(false),
            ended: Ended::new(),
        })
    }

    /// Reports the end to all handles.
    pub(super) fn finish(&self, end: End) {
        self.transport.lock().take();
        self.events.close();
        self.ended.set(end);
    }
}

/// The number of events that a subscriber may lag behind.
const EVENTS_MAX: usize = 1_024;

/// The additional time for a leave, beyond `leave_timeout` in the state machine.
const LEAVE_SLACK: Duration = Duration::from_secs(1);
