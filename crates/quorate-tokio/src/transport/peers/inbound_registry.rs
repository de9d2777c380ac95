//! The registry of incoming connections: one connection per node id.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Instant, NodeId};
use quorate_wire::Hello;
use tokio::sync::oneshot;

use super::duplicate_id::ProcessIdentity;

/// The open incoming connections by node id.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    entries: BTreeMap<NodeId, Entry>,
    next: u64,
}

#[derive(Debug)]
struct Entry {
    process: ProcessIdentity,
    /// When this process first connected.
    since: Instant,
    id: RegistrationId,
    /// Dropping the sender ends the connection.
    _alive: oneshot::Sender<()>,
}

/// The id of one registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RegistrationId(u64);

/// Why another process with the same node id is refused.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NameTaken {
    /// The process at this address keeps the id. The refused process must stop.
    EarlierKeepsId(String),
    /// A process with a higher boot epoch connected only recently. Other nodes may still refuse it,
    /// and then it stops itself.
    LaterTooRecent,
}

impl Registry {
    /// Registers the connection of the node that sent `hello`.
    ///
    /// - Higher boot epoch: a restarted node. It replaces the connection of its earlier process.
    ///   The caller has checked that the earlier process no longer answers.
    /// - Same epoch, other instance: a second process with the same id. The first one stays.
    /// - Same epoch and instance: the same process dialled again. The new connection replaces the
    ///   old one.
    ///
    /// Before the cluster is formed, the process with the lower boot epoch keeps the id: it started
    /// earlier. The later one is refused when it dials again.
    ///
    /// The returned receiver ends when another connection replaces this one.
    pub(crate) fn register(
        &mut self,
        hello: &Hello,
        now: Instant,
        is_formed: bool,
    ) -> Result<(RegistrationId, oneshot::Receiver<()>), NameTaken> {
        let mut since = now;
        if let Some(Entry { process, since: begun, .. }) = self.entries.get(&hello.node) {
            let same = hello.boot == process.boot && hello.instance == process.instance;
            let is_earlier = hello.boot < process.boot;
            if is_earlier && is_formed && now.since(*begun) < OWNS_ID_AFTER {
                return Err(NameTaken::LaterTooRecent);
            }
            if hello.boot <= process.boot && !same && (is_formed || !is_earlier) {
                return Err(NameTaken::EarlierKeepsId(process.address.clone()));
            }
            if same {
                since = *begun;
            }
        }
        self.next += 1;
        let id = RegistrationId(self.next);
        let (alive, replaced) = oneshot::channel();
        let boot = hello.boot;
        let instance = hello.instance;
        let address = hello.advertised.clone();
        let process = ProcessIdentity { boot, instance, address };
        let entry = Entry { process, since, id, _alive: alive };
        self.entries.insert(hello.node.clone(), entry);
        Ok((id, replaced))
    }

    /// The connected process of `node`.
    pub(crate) fn process(&self, node: &NodeId) -> Option<ProcessIdentity> {
        self.entries.get(node).map(|entry| entry.process.clone())
    }

    /// The connected nodes, with the addresses that they advertise.
    pub(crate) fn addresses(&self) -> Vec<(NodeId, String)> {
        let entries = self.entries.iter();
        entries.map(|(node, entry)| (node.clone(), entry.process.address.clone())).collect()
    }

    /// Whether the limit of `most` connections is reached and `node` has no connection that a new
    /// one would replace.
    pub(crate) fn is_full_for(&self, node: &NodeId, most: usize) -> bool {
        self.entries.len() >= most && !self.entries.contains_key(node)
    }

    /// Removes a connection that has ended, unless another one has replaced it.
    pub(crate) fn release(&mut self, node: &NodeId, id: RegistrationId) {
        if self.entries.get(node).is_some_and(|entry| entry.id == id) {
            self.entries.remove(node);
        }
    }
}

/// How long a process with a higher boot epoch must be connected until it owns the id. If its
/// earlier process is still alive, the nodes that know the earlier one refuse the later one within
/// this time.
const OWNS_ID_AFTER: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use oneshot::error::TryRecvError::{Closed, Empty};
    use quorate_core::{BootEpoch, ClusterId};
    use quorate_wire::Versions;

    use super::*;

    fn hello(boot: u64, instance: u64) -> Hello {
        Hello {
            versions: Versions::SUPPORTED,
            cluster_name: String::new(),
            cluster: ClusterId::NONE,
            node: NodeId::new("a").unwrap(),
            boot: BootEpoch(boot),
            disk: quorate_core::DiskId::NONE,
            lease: quorate_core::LeaseTiming::NONE,
            instance,
            advertised: format!("host:{instance}"),
            client: false,
            more: Bytes::new(),
        }
    }

    #[test]
    fn a_restart_or_a_second_dial_replaces_a_connection_and_a_duplicate_does_not() {
        let mut registry = Registry::default();
        let now = Instant::ZERO;
        let taken = || Err(NameTaken::EarlierKeepsId("host:1".to_owned()));
        let refused = |result: Result<(RegistrationId, _), NameTaken>| result.map(|(id, _)| id);
        let (first, mut first_replaced) = registry.register(&hello(3, 1), now, true).unwrap();
        assert_eq!(
            refused(registry.register(&hello(3, 2), now, true)),
            taken(),
            "a second process with the same boot epoch"
        );
        assert_eq!(first_replaced.try_recv(), Err(Empty));

        let (second, mut second_replaced) = registry.register(&hello(3, 1), now, true).unwrap();
        assert_eq!(first_replaced.try_recv(), Err(Closed));
        registry.release(&hello(3, 1).node, first);
        assert_eq!(
            second_replaced.try_recv(),
            Err(Empty),
            "a replaced registration releases nothing"
        );

        let (third, _replaced) = registry.register(&hello(4, 2), now, true).unwrap();
        assert_eq!(second_replaced.try_recv(), Err(Closed));
        registry.release(&hello(3, 1).node, second);
        assert!(registry.register(&hello(3, 1), now, true).is_err());
        registry.release(&hello(3, 1).node, third);
        assert!(registry.register(&hello(3, 1), now, true).is_ok());
    }

    #[test]
    fn an_earlier_process_must_stop_only_if_the_later_one_stayed_connected() {
        let mut registry = Registry::default();
        let begun = Instant::ZERO;
        let later = Instant::ZERO + OWNS_ID_AFTER;
        let _later = registry.register(&hello(4, 1), begun, true).unwrap();
        let mut earlier = |now| registry.register(&hello(3, 2), now, true).map(drop);
        assert_eq!(earlier(begun), Err(NameTaken::LaterTooRecent));
        assert_eq!(earlier(later), Err(NameTaken::EarlierKeepsId("host:1".to_owned())));
        // The same process dials again.
        let _again = registry.register(&hello(4, 1), later, true).unwrap();
        let mut earlier = |now| registry.register(&hello(3, 2), now, true).map(drop);
        assert_eq!(earlier(later), Err(NameTaken::EarlierKeepsId("host:1".to_owned())));
    }

    #[test]
    fn before_the_cluster_is_formed_the_earlier_process_keeps_the_id() {
        let mut registry = Registry::default();
        let (_, mut later) = registry.register(&hello(4, 2), Instant::ZERO, false).unwrap();
        assert!(registry.register(&hello(3, 1), Instant::ZERO, false).is_ok());
        assert_eq!(later.try_recv(), Err(Closed));
        let copy = registry.register(&hello(3, 3), Instant::ZERO, false).map(drop);
        assert_eq!(copy, Err(NameTaken::EarlierKeepsId("host:1".to_owned())));
    }
}
