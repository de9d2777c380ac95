//! Multi-master data: registers, counters and sets that every data node writes at once.
//!
//! It has its own journal and loop. It uses the connections and the members of the node, and never
//! waits for the leader.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::{BufMut as _, Bytes, BytesMut};
use parking_lot::Mutex;
use quorate_config::Config;
use quorate_core::{Lane, MemberKind, NodeId};
use quorate_machine::NodeStatus;
use quorate_multi_master::{End, Link, Merged, MultiMaster};
use quorate_tokio::TransportEvent;
use tokio::sync::{mpsc, watch};

use super::network::Network;
use crate::runtime::error::StopReason;

/// The first byte of messages between masters. No encoded `PeerMessage` begins with it, because
/// the encoding numbers the variants from 0.
const MARK: u8 = 0xff;

/// The response to a master that was removed. If it was down then, no leader sends it that log entry any more.
const REMOVED: &[u8] = &[MARK];

/// Where a node keeps its multi-master data, which may be opened and closed while the node runs.
pub(crate) struct MergedSlot(Mutex<Slot>);

struct Slot {
    data: Option<Arc<MergedData>>,
    /// Tracked even without data, because the transport reports each connection only once.
    connected: BTreeSet<NodeId>,
}

impl MergedSlot {
    pub(crate) fn new(data: Option<MergedData>) -> Self {
        Self(Mutex::new(Slot { data: data.map(Arc::new), connected: BTreeSet::new() }))
    }

    pub(crate) fn get(&self) -> Option<Arc<MergedData>> {
        self.0.lock().data.clone()
    }

    pub(crate) fn insert(&self, data: MergedData) {
        let mut slot = self.0.lock();
        data.set_connected(&slot.connected);
        slot.data = Some(Arc::new(data));
    }

    /// Stops the data, and waits until its directory is unlocked.
    pub(crate) async fn close(&self) {
        let data = self.0.lock().data.take();
        if let Some(data) = data {
            data.merged.clone().stop().await;
        }
    }

    /// Takes the messages of other masters, and notes the connections. Returns all other events.
    pub(crate) fn hear(&self, event: TransportEvent) -> Option<TransportEvent> {
        match event {
            TransportEvent::Message { from, disk, bytes, room } if bytes.first() == Some(&MARK) => {
                let Some(data) = self.get() else {
                    // The other masters keep trying until this node has opened its data.
                    return Some(TransportEvent::Message { from, disk, bytes, room });
                };
                if bytes == REMOVED {
                    data.note_removal();
                } else {
                    // A removed master may still have the only copy of a write.
                    data.tell_if_removed(&from);
                    data.link.offer(from, &bytes[1..], room);
                }
                return None;
            }
            TransportEvent::Connected { ref peer, .. } => {
                self.change_connected(|connected| connected.insert(peer.clone()));
            }
            TransportEvent::Lost { ref peer, .. } => {
                self.change_connected(|connected| connected.remove(peer));
            }
            _ => {}
        }
        Some(event)
    }

    /// `change` returns whether it has changed anything.
    fn change_connected(&self, change: impl FnOnce(&mut BTreeSet<NodeId>) -> bool) {
        let mut slot = self.0.lock();
        if change(&mut slot.connected)
            && let Some(data) = &slot.data
        {
            data.set_connected(&slot.connected);
        }
    }
}

/// The multi-master data of a node.
pub(crate) struct MergedData {
    merged: Merged,
    link: Arc<Link>,
    has_returned: AtomicBool,
    peers: watch::Sender<Peers>,
    /// Sends the messages, once the node has bound its port.
    network: Arc<OnceLock<Weak<Network>>>,
}

/// The data nodes of the cluster, and the connected nodes.
#[derive(Debug, Clone, Default, PartialEq)]
struct Peers {
    /// Empty if this node was removed; `None` until the configuration is known.
    masters: Option<BTreeSet<NodeId>>,
    connected: BTreeSet<NodeId>,
    removed: Vec<NodeId>,
    has_leader: bool,
    /// Whether a member has said that this node was removed. A leader's log overrules that.
    is_told_removed: bool,
}

impl Peers {
    fn current_masters(&self) -> Option<BTreeSet<NodeId>> {
        if self.is_told_removed { Some(BTreeSet::new()) } else { self.masters.clone() }
    }
}

impl MergedData {
    pub(crate) const fn merged(&self) -> &Merged {
        &self.merged
    }

    /// Whether this master has yet to catch up for the first time since its start. It may then serve very old values.
    ///
    /// Later partitions don't count, because all masters are behind when one heals. A node that starts during a partition
    /// has caught up only once it `has_found_cluster`.
    pub(crate) fn is_returning(&self, has_found_cluster: bool) -> bool {
        if self.has_returned.load(Ordering::Relaxed) {
            return false;
        }
        let has_caught_up = self.merged.has_caught_up();
        self.has_returned.fetch_or(has_caught_up && has_found_cluster, Ordering::Relaxed);
        !has_caught_up
    }

    /// Where the journal is; `None` if the node has no data directory.
    pub(crate) fn directory(config: &Config) -> Option<PathBuf> {
        let simulated = || quorate_tokio::internal::simulated_disk().map(|_| PathBuf::new());
        Some(config.node.data_dir.clone().or_else(simulated)?.join("merged"))
    }

    /// Opens the journal in `data_dir`.
    pub(crate) async fn start(
        data_dir: PathBuf,
        me: &NodeId,
    ) -> Result<Self, quorate_multi_master::MultiMasterStartError> {
        let network = Arc::new(OnceLock::<Weak<Network>>::new());
        let sender = Arc::clone(&network);
        let send = move |to: &NodeId, message: Bytes| {
            if let Some(network) = sender.get().and_then(Weak::upgrade) {
                let mut marked = BytesMut::with_capacity(message.len() + 1);
                marked.put_u8(MARK);
                marked.put(message);
                // A lost message is noticed and repaired.
                let _ = network.transport().send(to, Lane::CatchUp, marked.freeze());
            }
        };
        let (merged, link) = MultiMaster::start_over(me.clone(), data_dir, send).await?;
        let (peers, changes) = watch::channel(Peers::default());
        let link = Arc::new(link);
        tokio::spawn(follow(changes, Arc::clone(&link)));
        Ok(Self { merged, link, has_returned: AtomicBool::new(false), peers, network })
    }

    /// Sends over the transport of `network` from now on.
    pub(crate) fn attach(&self, network: &Arc<Network>) {
        // It is set once.
        let _ = self.network.set(Arc::downgrade(network));
    }

    /// Stops the node if the multi-master data fails, because it would otherwise serve stale reads until its next start.
    pub(crate) fn stop_node_on_failure(&self, stop_sender: mpsc::Sender<StopReason>) {
        let merged = self.merged.clone();
        tokio::spawn(async move {
            let end = tokio::select! {
                biased;
                () = stop_sender.closed() => return,
                end = merged.ended() => end,
            };
            let reason = match end {
                End::Disk(why) => StopReason::Storage(format!("multi-master data: {why}")),
                End::Panicked => StopReason::Panicked,
                _ => return,
            };
            // An error means that the node is already stopping.
            let _ = stop_sender.try_send(reason);
        });
    }

    /// Tells `peer` if it was removed. A node that was removed itself gets no more log entries, so it can't know.
    fn tell_if_removed(&self, peer: &NodeId) {
        let is_removed = {
            let peers = self.peers.borrow();
            peers.removed.contains(peer)
                && peers.current_masters().is_some_and(|masters| !masters.is_empty())
        };
        if is_removed && let Some(network) = self.network.get().and_then(Weak::upgrade) {
            // If this is lost, the peer's next message gets the same response.
            let _ = network.transport().send(peer, Lane::CatchUp, Bytes::from_static(REMOVED));
        }
    }

    fn note_removal(&self) {
        self.peers.send_if_modified(|peers| {
            let is_new = !peers.has_leader && !peers.is_told_removed;
            peers.is_told_removed |= is_new;
            is_new
        });
    }

    fn set_connected(&self, connected: &BTreeSet<NodeId>) {
        self.peers.send_if_modified(|peers| {
            let is_new = peers.connected != *connected;
            peers.connected.clone_from(connected);
            is_new
        });
    }

    /// Updates the masters. A node that is not a member yet, or that was replaced and will return, keeps its
    /// last list.
    pub(crate) fn members(&self, status: &NodeStatus) {
        let NodeStatus { node: me, configuration, another_disk, leader, .. } = status;
        // A node that has lost its disk replays old configurations, and may be the only member in one of them.
        if another_disk.contains_key(me) {
            return;
        }
        let is_removed = configuration.removed.contains(me);
        if configuration.member(me).is_none() && !is_removed {
            return;
        }
        let stores_data = |id: &&NodeId| {
            !is_removed
                && configuration.member(id).is_some_and(|member| member.kind != MemberKind::Witness)
        };
        let masters: BTreeSet<NodeId> = configuration.ids().filter(stores_data).cloned().collect();
        self.peers.send_if_modified(|peers| {
            let before = peers.current_masters();
            peers.masters = Some(masters);
            peers.removed.clone_from(&configuration.removed);
            peers.has_leader = leader.is_some();
            peers.is_told_removed &= !peers.has_leader;
            peers.current_masters() != before
        });
    }
}

/// Passes the changes of the peers on, so that the node never waits for the masters.
async fn follow(mut changes: watch::Receiver<Peers>, link: Arc<Link>) {
    let mut known = Peers::default();
    while changes.changed().await.is_ok() {
        let peers = changes.borrow_and_update().clone();
        if let Some(masters) = peers.current_masters()
            && Some(&masters) != known.current_masters().as_ref()
        {
            if masters.is_empty() {
                link.removed().await;
            } else {
                link.masters(masters).await;
            }
        }
        for peer in known.connected.difference(&peers.connected) {
            link.lost(peer.clone()).await;
        }
        for peer in peers.connected.difference(&known.connected) {
            link.connected(peer.clone()).await;
        }
        known = peers;
    }
}
