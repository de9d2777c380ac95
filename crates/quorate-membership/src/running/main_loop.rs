//! Drives the state machine: passes packets to it and performs its outputs.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootEpoch, Clock as _, Instant, NodeId, Outbox};
use quorate_tokio::internal::{EndGuard, MainLoop};
use quorate_tokio::{
    BootClock, PACKET_BYTES_MAX, Perform, Resolver, StateDir, Transport, TransportEvent,
    decode_packet, encode_packet,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::error::End;
use super::handle::{Gauges, Shared};
use super::member_snapshot::Members;
use super::saved_state::{Peers, save_peers};
use crate::io::{Channel, Event, Input, Output};
use crate::membership::Membership;
use crate::wire::packet::Packet;
use crate::wire::update::Incarnation;

/// Converts received packets into inputs of the state machine.
pub(super) async fn listen(mut events: mpsc::Receiver<TransportEvent>, shared: Arc<Shared>) {
    while let Some(event) = events.recv().await {
        let input = match event {
            TransportEvent::Datagram { from, bytes } => {
                read(&shared, from, Channel::Datagram, &bytes)
            }
            TransportEvent::StreamPacket { from, bytes } => {
                read(&shared, from, Channel::Stream, &bytes)
            }
            TransportEvent::StreamRefused { address } => Some(Input::Refused { address }),
            TransportEvent::Rejected { from, why } => {
                tracing::debug!(%from, why, "rejected a packet");
                None
            }
            _ => None,
        };
        if let Some(input) = input
            && shared.inputs.send(input).await.is_err()
        {
            return;
        }
    }
}

fn read(shared: &Shared, from: SocketAddr, over: Channel, bytes: &[u8]) -> Option<Input> {
    if let Some(&version) = bytes.first()
        && version != Packet::VERSION
    {
        return Some(Input::Unreadable { from, version });
    }
    match decode_packet(bytes) {
        Ok(packet) => Some(Input::Received { from, over, packet }),
        Err(error) => {
            shared.undecodable.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(%from, %error, "a packet could not be decoded");
            None
        }
    }
}

/// Runs the state machine until it is stopped or must end.
pub(super) async fn run(
    ending: EndGuard<End>,
    mut machine: Membership,
    mut performer: Performer,
    mut first: Outbox<Output>,
    mut main: MainLoop<Input, End>,
) {
    let shared = performer.shared.clone();
    let end = match performer.perform_all(BootClock.now(), &mut first) {
        Err(end) => end,
        Ok(()) => main.run(&mut machine, &mut performer).await.err().unwrap_or(End::Asked),
    };
    // Close the input queue, so that requests fail and the receiving task ends.
    drop(main.inputs);
    performer.publish(BootClock.now(), &machine);
    let Performer { transport, peer_saver, .. } = performer;
    if let Some(peer_saver) = peer_saver {
        peer_saver.finish(&machine).await;
    }
    shared.transport.lock().take();
    transport.close(Transport::CLOSE_MAX).await;
    ending.set(end);
}

/// Performs the outputs of the state machine.
pub(super) struct Performer {
    shared: Arc<Shared>,
    transport: Arc<Transport>,
    resolver: Resolver,
    /// The names whose last lookup failed, so that each outage is logged once.
    unresolved: Arc<Mutex<BTreeSet<String>>>,
    datagrams: bool,
    peer_saver: Option<PeerSaver>,
    /// The events of this turn. They are sent after the snapshot of the members is updated.
    pending: Vec<Event>,
    members: Members,
    own: Incarnation,
    /// When to update all members in the snapshot, for fields that change without an event.
    refresh_at: Instant,
    duplicate: Option<Duplicate>,
}

/// A later process with this node's ID, of which gossip has told.
struct Duplicate {
    boot: BootEpoch,
    heard_at: Instant,
}

impl Performer {
    pub(super) fn new(
        shared: Arc<Shared>,
        resolver: Resolver,
        datagrams: bool,
        peer_saver: Option<PeerSaver>,
    ) -> Self {
        let transport = shared.transport.lock().clone();
        let members = Members::clone(&shared.members.read());
        Self {
            transport: transport.expect("the transport is open until the end"),
            resolver,
            unresolved: Arc::default(),
            datagrams,
            peer_saver,
            pending: Vec::new(),
            members,
            own: Incarnation::default(),
            refresh_at: Instant::ZERO,
            duplicate: None,
            shared,
        }
    }

    /// Performs `outputs` in order, until one of them ends the membership.
    fn perform_all(&mut self, now: Instant, outputs: &mut Outbox<Output>) -> Result<(), End> {
        for output in outputs.drain() {
            self.perform(now, output)?;
        }
        Ok(())
    }

    fn send(&self, to: SocketAddr, over: Channel, packet: &Packet) {
        match encode_packet(packet) {
            Ok(bytes) if over == Channel::Datagram && self.datagrams => {
                self.transport.send_datagram(to, &bytes);
            }
            Ok(bytes) => self.transport.send_over_stream(to, &bytes),
            Err(error) => tracing::error!(%error, %to, "a packet could not be encoded"),
        }
    }

    fn resolve(&self, name: String) {
        let resolver = self.resolver.clone();
        let shared = self.shared.clone();
        let unresolved = Arc::clone(&self.unresolved);
        tokio::spawn(async move {
            let addresses = match resolver.resolve(&name).await {
                Ok(addresses) => {
                    unresolved.lock().remove(&name);
                    addresses
                }
                Err(error) => {
                    if unresolved.lock().insert(name.clone()) {
                        tracing::warn!(%name, %error, "a host name did not resolve; it will be looked up again");
                    }
                    Vec::new()
                }
            };
            // An error means that the membership has ended.
            let _ = shared.inputs.send(Input::Resolved { name, addresses }).await;
        });
    }

    /// Ends this process if a later one with its ID has stayed. One member may gossip about a duplicate that another has
    /// refused, so stopping at once could end both. Once the duplicate is declared dead, this node takes a higher epoch.
    fn yield_to_duplicate(&mut self, now: Instant, machine: &Membership) -> Result<(), End> {
        let Some(duplicate) = &self.duplicate else { return Ok(()) };
        if machine.own().incarnation.boot > duplicate.boot {
            self.duplicate = None;
        } else if now.since(duplicate.heard_at) >= machine.death_known_within() {
            return Err(End::DuplicateId);
        }
        Ok(())
    }

    /// Updates the snapshot and the metrics, then sends the events.
    fn publish(&mut self, now: Instant, machine: &Membership) {
        *self.shared.gauges.lock() = Gauges::of(machine);
        let mut changed: BTreeSet<NodeId> =
            self.pending.iter().filter_map(subject_of).cloned().collect();
        let own = machine.own().incarnation;
        if std::mem::replace(&mut self.own, own) != own {
            changed.insert(self.shared.me.clone());
        }
        let all = now >= self.refresh_at;
        if all {
            self.members = Members::of(machine);
            // Limits the share of time spent on updates in a large cluster.
            let pause = REFRESH_EACH * u32::try_from(self.members.iter().count()).unwrap_or(1_000);
            self.refresh_at = now + pause.max(REFRESH_MIN);
        }
        for id in &changed {
            self.members.refresh(machine, id);
        }
        if all || !changed.is_empty() {
            *self.shared.members.write() = Arc::new(self.members.clone());
        }
        if let Some(peer_saver) = &mut self.peer_saver {
            peer_saver.note(now, machine);
        }
        for event in self.pending.drain(..) {
            if event == Event::LeaveSpread && machine.is_leave_known() {
                self.shared.left.send_replace(true);
            }
            self.shared.events.send(event);
        }
    }
}

impl Perform<Membership> for Performer {
    type Error = End;

    fn perform(&mut self, now: Instant, output: Output) -> Result<(), End> {
        match output {
            Output::Send { to, over, packet } => self.send(to, over, &packet),
            Output::Resolve { name } => self.resolve(name),
            Output::Event(event) => {
                tracing::debug!(?event);
                let is_trusted = self.transport.trusts_packets();
                if is_trusted && let Event::DuplicateId { boot, .. } = event {
                    self.duplicate.get_or_insert(Duplicate { boot, heard_at: now });
                }
                let is_refused = matches!(event, Event::Refused { .. });
                self.pending.push(event);
                if is_trusted && is_refused {
                    return Err(End::DuplicateId);
                }
            }
        }
        Ok(())
    }

    fn turned(&mut self, now: Instant, machine: &Membership) -> Result<(), End> {
        self.publish(now, machine);
        self.yield_to_duplicate(now, machine)
    }
}

/// Saves the known peers in the data directory.
pub(super) struct PeerSaver {
    known: watch::Sender<Peers>,
    task: JoinHandle<()>,
    /// The version of the peer list that was saved last.
    noted: Option<u64>,
    /// When the list may be read again; reading it is O(members).
    next_at: Instant,
}

impl PeerSaver {
    pub(super) fn start(directory: StateDir, peers: Peers) -> Self {
        let (known, seen) = watch::channel(peers);
        let task = tokio::spawn(save_peers(directory, seen));
        Self { known, task, noted: None, next_at: Instant::ZERO }
    }

    fn note(&mut self, now: Instant, machine: &Membership) {
        let version = Some(machine.known_peers_version());
        if self.noted == version || now < self.next_at {
            return;
        }
        self.noted = version;
        self.next_at = now + NOTE_EVERY;
        let peers = machine.known_peers();
        let peers: Peers = peers.map(|(id, address)| (id.clone(), address.to_owned())).collect();
        self.known.send_if_modified(|known| {
            let changed = *known != peers;
            *known = peers;
            changed
        });
    }

    /// Saves the peers a last time and unlocks the data directory.
    async fn finish(mut self, machine: &Membership) {
        self.note(Instant::FAR, machine);
        drop(self.known);
        // An error is a panic, which the runtime has reported.
        let _ = self.task.await;
    }
}

/// The member that an event is about.
const fn subject_of(event: &Event) -> Option<&NodeId> {
    match event {
        Event::Joined { id }
        | Event::Updated { id }
        | Event::Unreachable { id }
        | Event::Reachable { id }
        | Event::Dead { id }
        | Event::Left { id }
        | Event::Collected { id }
        | Event::Restarted { id }
        | Event::ForeignCluster { id, .. } => Some(id),
        Event::Broadcast { .. }
        | Event::SeedListsDiffer { .. }
        | Event::ForeignName { .. }
        | Event::OtherVersion { .. }
        | Event::Refused { .. }
        | Event::DuplicateId { .. }
        | Event::ClockBehind { .. }
        | Event::LeaveSpread => None,
    }
}

/// The minimum time between two updates of all members, and the additional time per member.
const REFRESH_MIN: Duration = Duration::from_secs(1);
const REFRESH_EACH: Duration = Duration::from_millis(1);

/// The minimum time between two reads of the peer list.
const NOTE_EVERY: Duration = Duration::from_millis(500);

// Every packet of the state machine fits into a datagram, also when encrypted.
const _: () = assert!(Packet::BYTES_MAX <= PACKET_BYTES_MAX);
