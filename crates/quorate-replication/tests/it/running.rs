//! Real nodes on loopback, with sockets and journals. Each test waits for a condition, with a very
//! generous deadline.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    Applied, Change, DiskId, FixedMaster, LogView as _, MasterNomination, MasterSource, Member,
    MemberKind, NamedMaster, NodeId, RawStateMachine, RestoreError,
};
use quorate_replication::{
    Config, ConsistencyLevel, End, Options, ProposeError, ProposeRefused, ReadError, Replica,
    Replicated, ReplicationStartError, Running,
};

use crate::clocks::without_stalls;
use crate::loopback::own_address;
use crate::support::ledger::{Ledger, encode};

/// The deadline of every call. Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(60);

async fn patiently<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("within the test's deadline")
}

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

type Node = Running<Ledger>;

fn addresses(names: &[&str]) -> Vec<(NodeId, String)> {
    names.iter().map(|name| (id(name), own_address().to_string())).collect()
}

fn options(at: &(NodeId, String), members: &[(NodeId, String)], folder: &Path) -> Options {
    let options = Options::new("test", at.0.clone(), folder.join(at.0.as_str()));
    options.bind(at.1.parse().unwrap()).bootstrap(members.to_vec())
}

async fn start(
    members: &[(NodeId, String)],
    folder: &Path,
    source: impl Fn() -> Box<dyn MasterSource>,
) -> Vec<Node> {
    let mut nodes = Vec::new();
    for at in members {
        let started = Replicated::start(options(at, members, folder), Ledger::default(), source());
        nodes.push(patiently(started).await.unwrap());
    }
    nodes
}

async fn add(node: &Node, command: u64) -> Result<(), ProposeError> {
    patiently(node.propose(encode(&[command]), PATIENCE)).await.map(drop)
}

async fn commands(node: &Node) -> Result<Vec<u64>, ReadError> {
    patiently(node.read(|ledger| ledger.commands.clone(), PATIENCE)).await
}

async fn stop(nodes: Vec<Node>) {
    for node in nodes {
        assert_eq!(patiently(node.stop()).await, End::Asked);
    }
}

#[test]
fn writes_under_a_fixed_master_remain_under_named_masters() {
    without_stalls(async {
        let folder = tempfile::tempdir().unwrap();
        let members = addresses(&["a", "b", "c"]);
        let nodes = start(&members, folder.path(), || Box::new(FixedMaster::new(id("a")))).await;
        for node in &nodes {
            assert!(patiently(node.wait_for_leader(&id("a"))).await);
        }
        add(&nodes[0], 1).await.unwrap();
        assert_eq!(add(&nodes[1], 2).await, Err(ProposeRefused::NotLeading.into()));
        assert_eq!(commands(&nodes[2]).await, Err(ReadError::Refused));
        stop(nodes).await;

        let master = NamedMaster::new();
        let nodes = start(&members, folder.path(), || Box::new(master.clone())).await;
        for (epoch, owner) in [(1, 0), (2, 1), (3, 2), (4, 0)] {
            master.name(MasterNomination::new(epoch, members[owner].0.clone()));
            assert!(patiently(nodes[owner].wait_for_leader(&members[owner].0)).await);
            add(&nodes[owner], 10 + epoch).await.unwrap();
        }
        assert_eq!(commands(&nodes[0]).await, Ok(vec![1, 11, 12, 13, 14]));
        stop(nodes).await;
    });
}

#[test]
fn each_write_reaches_its_consistency_level() {
    without_stalls(async {
        use ConsistencyLevel::{Eventual, Quorum, Strong};
        let folder = tempfile::tempdir().unwrap();
        let members = addresses(&["a", "b", "c"]);
        let source = || -> Box<dyn MasterSource> { Box::new(FixedMaster::new(id("a"))) };
        let mut nodes = start(&members, folder.path(), source).await;
        let leader = nodes[0].clone();
        assert!(patiently(leader.wait_for_leader(&id("a"))).await);
        let write = |command, level| leader.write(encode(&[command]), level, PATIENCE);
        let strong = patiently(async {
            loop {
                match write(1, Strong).await {
                    // The nodes may not be connected yet.
                    Err(ProposeError::Unavailable { .. }) => {
                        tokio::time::sleep(Duration::from_millis(10)).await;
                    }
                    told => return told,
                }
            }
        });
        let strong = strong.await.unwrap();
        assert_eq!((strong.status.reached, strong.status.acked.len()), (Some(Strong), 3));
        assert!(strong.answer.is_some());
        let refused = nodes[1].write(encode(&[2]), Strong, PATIENCE).await;
        assert_eq!(refused, Err(ProposeRefused::NotLeading.into()));

        stop(vec![nodes.remove(2)]).await;
        let missing = patiently(async {
            loop {
                let soon = Duration::from_millis(20);
                let told = leader.write(encode(&[3]), Strong, soon).await;
                if let Err(ProposeError::Unavailable { missing }) = told {
                    return missing;
                }
            }
        });
        assert_eq!(missing.await, [id("c")]);
        let eventual = write(4, Eventual).await.unwrap();
        assert!(eventual.answer.is_none() && eventual.status.acked.contains(&id("a")));
        let quorum = write(5, Quorum).await.unwrap();
        assert_eq!(quorum.status.acked, [id("a"), id("b")]);
        let at = quorum.status.log_id;
        match leader.await_level(at, Strong, Duration::from_millis(20)).await {
            Err(ProposeError::Indeterminate { wanted: Strong, status }) => {
                assert_eq!((status.reached, status.missing), (Some(Quorum), vec![id("c")]));
            }
            other => panic!("{other:?}"),
        }
        let lag = |replicas: Vec<Replica>| replicas.last().unwrap().durable.lag.entries;
        assert!(lag(leader.replicas(PATIENCE).await.unwrap()) >= 2);
        assert_eq!(nodes[1].replicas(PATIENCE).await, Err(ReadError::Refused));

        let back = Replicated::start(
            options(&members[2], &members, folder.path()),
            Ledger::default(),
            source(),
        );
        nodes.push(patiently(back).await.unwrap());
        let status = leader.await_level(at, Strong, PATIENCE).await.unwrap();
        assert_eq!((status.reached, status.missing), (Some(Strong), vec![]));
        patiently(async { while lag(leader.replicas(PATIENCE).await.unwrap()) > 0 {} }).await;
        drop(leader);
        stop(nodes).await;
    });
}

#[test]
fn a_dead_master_is_replaced_and_returns_as_a_new_member() {
    without_stalls(async {
        let folder = tempfile::tempdir().unwrap();
        let members = addresses(&["a", "b", "c"]);
        let master = NamedMaster::new();
        master.name(MasterNomination::new(1, id("a")));
        let mut nodes = start(&members, folder.path(), || Box::new(master.clone())).await;
        assert!(patiently(nodes[0].wait_for_leader(&id("a"))).await);
        add(&nodes[0], 1).await.unwrap();
        stop(vec![nodes.remove(0)]).await;
        master.name(MasterNomination::new(2, id("b")));
        assert!(patiently(nodes[0].wait_for_leader(&id("b"))).await);
        add(&nodes[0], 2).await.unwrap();

        std::fs::remove_dir_all(folder.path().join("a")).unwrap();
        let remove = Change::Remove { id: id("a"), may_return: true };
        patiently(nodes[0].change(remove, PATIENCE)).await.unwrap();
        let empty = options(&members[0], &[], folder.path()).join(members.clone());
        let fresh =
            patiently(Replicated::start(empty, Ledger::default(), master.clone())).await.unwrap();
        let member = Member {
            kind: MemberKind::Learner,
            priority: Member::PRIORITY_DEFAULT,
            address: members[0].1.clone(),
            disk: fresh.disk(),
        };
        let witness = Member { kind: MemberKind::Witness, ..member.clone() };
        let refused = nodes[0].change(Change::Add { id: id("a"), member: witness }, PATIENCE).await;
        assert!(matches!(refused, Err(ProposeError::ChangeRefused(_))), "{refused:?}");
        let joins = Change::Add { id: id("a"), member };
        patiently(nodes[0].change(joins, PATIENCE)).await.unwrap();
        patiently(async {
            // Refused until it has caught up.
            let promote = || Change::Promote { ids: [id("a")].into() };
            while nodes[0].change(promote(), PATIENCE).await.is_err() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        master.name(MasterNomination::new(3, id("a")));
        assert!(patiently(fresh.wait_for_leader(&id("a"))).await);
        assert_eq!(commands(&fresh).await, Ok(vec![1, 2]));
        nodes.push(fresh);
        stop(nodes).await;
    });
}

/// The first configuration gives that name the only vote, on any disk.
#[test]
fn a_node_with_the_name_of_the_founder_leads_only_once_it_was_added() {
    without_stalls(async {
        let folder = tempfile::tempdir().unwrap();
        let members = addresses(&["a", "b"]);
        let master = NamedMaster::new();
        let join = async |at: usize| {
            let empty = options(&members[at], &[], folder.path()).join(members.clone());
            Replicated::start(empty, Ledger::default(), master.clone()).await.unwrap()
        };
        // A program may leave out the disk.
        let admit = async |leader: &Node, at: usize| {
            let (id, address) = members[at].clone();
            let kind = MemberKind::Learner;
            let member = Member { kind, priority: 1, address, disk: DiskId::NONE };
            leader.change(Change::Add { id: id.clone(), member }, PATIENCE).await.unwrap();
            let promote = || Change::Promote { ids: [id.clone()].into() };
            while leader.change(promote(), PATIENCE).await.is_err() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        master.name(MasterNomination::new(1, id("a")));
        let old = start(&members[..1], folder.path(), || Box::new(master.clone())).await;
        assert!(patiently(old[0].wait_for_leader(&id("a"))).await);
        add(&old[0], 1).await.unwrap();
        stop(old).await;

        // The directory of a node that was stopped when it had copied the founder's entries.
        let mark = folder.path().join("a/joining");
        std::fs::write(&mark, "").unwrap();
        let copy = join(0).await;
        assert_eq!(copy.watch(|node, _| Some(node.log().may_lead(&id("a")))).await, Some(false));
        stop(vec![copy]).await;
        std::fs::remove_file(&mark).unwrap();

        let a = join(0).await;
        assert!(patiently(a.wait_for_leader(&id("a"))).await);
        let b = join(1).await;
        assert!(folder.path().join("b/joining").exists());
        patiently(admit(&a, 1)).await;
        master.name(MasterNomination::new(1 << 20, id("b")));
        assert!(patiently(b.wait_for_leader(&id("b"))).await);
        assert_eq!(commands(&b).await, Ok(vec![1]));
        patiently(async {
            while folder.path().join("b/joining").exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        stop(vec![a, b]).await;
    });
}

#[tokio::test]
async fn a_data_directory_belongs_to_one_node_and_a_stopped_node_reports_its_end() {
    let folder = tempfile::tempdir().unwrap();
    let begin = |name: &str| {
        let options = Options::new("test", id(name), folder.path());
        let options = options.bootstrap([(id(name), "")]);
        Replicated::start(options, Ledger::default(), FixedMaster::new(id(name)))
    };
    let node = patiently(begin("a")).await.unwrap();
    assert!(matches!(patiently(begin("a")).await, Err(ReplicationStartError::DataDir(_))));
    assert!(patiently(node.wait_for_leader(&id("a"))).await);
    add(&node, 7).await.unwrap();
    let handle = node.clone();
    assert_eq!(patiently(node.stop()).await, End::Asked);
    assert_eq!(add(&handle, 8).await, Err(ProposeError::Ended));
    assert_eq!(commands(&handle).await, Err(ReadError::Ended));
    assert!(!patiently(handle.wait_for_leader(&id("a"))).await);
    let theirs = id("a");
    let other = patiently(begin("b")).await;
    assert!(
        matches!(other, Err(ReplicationStartError::OtherNode { theirs: found, .. }) if found == theirs)
    );
}

#[tokio::test]
async fn a_panic_in_a_read_reaches_only_its_caller() {
    let folder = tempfile::tempdir().unwrap();
    let options = Options::new("test", id("a"), folder.path()).bootstrap([(id("a"), "")]);
    let started = Replicated::start(options, Ledger::default(), FixedMaster::new(id("a")));
    let node = patiently(started).await.unwrap();
    assert!(patiently(node.wait_for_leader(&id("a"))).await);
    let handle = node.clone();
    let looks = async move { handle.read(|_| -> u64 { panic!("on purpose") }, PATIENCE).await };
    assert!(patiently(tokio::spawn(looks)).await.unwrap_err().is_panic());
    add(&node, 7).await.unwrap();
    assert_eq!(commands(&node).await, Ok(vec![7]));
    stop(vec![node]).await;
}

#[tokio::test]
async fn appends_larger_than_a_message_are_refused_at_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let members = addresses(&["a"]);
    let config = Config { command_bytes: 9 << 20, ..Config::default() };
    let options = options(&members[0], &members, folder.path()).config(config);
    let started = Replicated::start(options, Ledger::default(), FixedMaster::new(id("a"))).await;
    assert!(matches!(started, Err(ReplicationStartError::AppendTooLarge { .. })), "{started:?}");
}

#[test]
fn callers_learn_that_the_runtime_of_a_node_has_ended() {
    let folder = tempfile::tempdir().unwrap();
    let members = addresses(&["a"]);
    let its_own = tokio::runtime::Runtime::new().unwrap();
    let nodes =
        its_own.block_on(start(&members, folder.path(), || Box::new(FixedMaster::new(id("a")))));
    drop(its_own);
    let ended = async { patiently(nodes[0].ended()).await };
    assert_eq!(tokio::runtime::Runtime::new().unwrap().block_on(ended), End::RuntimeEnded);
}

/// Panics at its first command.
struct Fragile;

impl RawStateMachine for Fragile {
    fn apply(&mut self, _: Applied, _: &[u8]) -> Bytes {
        panic!("on purpose: a bug in a state machine");
    }

    fn snapshot(&self) -> Bytes {
        Bytes::new()
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }

    fn digest(&self) -> u64 {
        0
    }
}

#[tokio::test]
async fn a_panic_in_the_state_machine_ends_the_node() {
    let folder = tempfile::tempdir().unwrap();
    let members = addresses(&["a"]);
    let options = options(&members[0], &members, folder.path());
    let node = Replicated::start(options, Fragile, FixedMaster::new(id("a"))).await.unwrap();
    assert!(patiently(node.wait_for_leader(&id("a"))).await);
    assert_eq!(patiently(node.propose("x", PATIENCE)).await, Err(ProposeError::Ended));
    assert_eq!((patiently(node.ended()).await, node.leader()), (End::Panicked, None));
}

#[test]
fn members_that_have_both_moved_find_each_other_through_their_options() {
    without_stalls(async {
        let folder = tempfile::tempdir().unwrap();
        for members in [addresses(&["a", "b"]), addresses(&["a", "b"])] {
            let nodes =
                start(&members, folder.path(), || Box::new(FixedMaster::new(id("a")))).await;
            assert!(patiently(nodes[0].wait_for_leader(&id("a"))).await);
            add(&nodes[0], 1).await.unwrap();
            stop(nodes).await;
        }
    });
}

#[test]
fn a_first_member_that_starts_late_can_be_the_master() {
    without_stalls(async {
        let folder = tempfile::tempdir().unwrap();
        let members = addresses(&["a", "b", "c"]);
        let begin = async |at: usize, master| {
            let options = options(&members[at], &members, folder.path());
            Replicated::start(options, Ledger::default(), FixedMaster::new(id(master)))
                .await
                .unwrap()
        };
        let nodes = vec![begin(0, "a").await, begin(1, "a").await];
        assert!(patiently(nodes[0].wait_for_leader(&id("a"))).await);
        add(&nodes[0], 1).await.unwrap();
        stop(nodes).await;
        // At first, `c` meets only one of the two.
        let _b = begin(1, "c").await;
        let c = begin(2, "c").await;
        patiently(async {
            while !folder.path().join("c/origin").exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        let _a = begin(0, "c").await;
        assert!(patiently(c.wait_for_leader(&id("c"))).await);
        assert_eq!(commands(&c).await, Ok(vec![1]));
    });
}
