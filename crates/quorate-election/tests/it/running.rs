//! Runs real nodes on loopback. Each test waits for a condition, with a generous time limit.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use quorate_core::NodeId;
use quorate_election::{Config, Election, ElectionStartError, End, Leader, Options};
use tokio::sync::broadcast::error::RecvError;

use crate::clocks::without_stalls;
use crate::loopback::own_address;

/// Only a failing test waits this long.
const WAIT_MAX: Duration = Duration::from_secs(60);

async fn within_limit<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future).await.expect("within the time limit of the test")
}

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

/// The address of each voter.
pub(crate) fn addresses(names: &[&str]) -> Vec<(NodeId, String)> {
    names.iter().map(|name| (id(name), own_address().to_string())).collect()
}

pub(crate) fn options(
    at: &(NodeId, String),
    voters: &[(NodeId, String)],
    data_dir: &Path,
) -> Options {
    let options = Options::new("test", at.0.clone(), data_dir.join(at.0.as_str()));
    options.bind(at.1.parse().unwrap()).voters(voters.to_vec())
}

/// Waits for a leader that satisfies `wanted`.
pub(crate) async fn wait_for_leader(node: &Election, wanted: impl Fn(&Leader) -> bool) -> Leader {
    within_limit(async {
        let mut known = node.leader();
        loop {
            match known {
                Some(leader) if wanted(&leader) => return leader,
                _ => known = node.changed(known.as_ref()).await.unwrap(),
            }
        }
    })
    .await
}

#[test]
fn another_voter_leads_when_the_leader_stops() {
    without_stalls(async {
        let data_dir = tempfile::tempdir().unwrap();
        let voters = addresses(&["a", "b", "c"]);
        let mut nodes = Vec::new();
        for at in &voters {
            nodes.push(Election::start(options(at, &voters, data_dir.path())).await.unwrap());
        }
        let mut last = wait_for_leader(&nodes[0], |_| true).await;
        for _ in 0..3 {
            for node in &nodes {
                wait_for_leader(node, |leader| leader.term >= last.term).await;
            }
            last = wait_for_leader(&nodes[0], |leader| leader.term >= last.term).await;
            let place = nodes.iter().position(|node| *node.id() == last.node).unwrap();
            let leader = nodes.remove(place);
            assert_eq!(within_limit(leader.stop()).await, End::Asked);
            let next = wait_for_leader(&nodes[0], |leader| leader.term > last.term).await;
            assert_ne!(next.node, last.node);
            let at = voters.iter().find(|(id, _)| *id == last.node).unwrap();
            let again = options(at, &voters, data_dir.path());
            nodes.push(within_limit(Election::start(again)).await.unwrap());
            last = next;
        }
        for node in nodes {
            within_limit(node.stop()).await;
        }
    });
}

#[test]
fn the_highest_priority_leads_and_can_transfer_leadership() {
    without_stalls(async {
        let data_dir = tempfile::tempdir().unwrap();
        let voters = addresses(&["a", "b", "c"]);
        let config = Config { stabilisation: Duration::from_millis(300), ..Config::lan() };
        let begin = |at| {
            let options = options(at, &voters, data_dir.path()).priority(&id("c"), 200);
            Election::start(options.config(config.clone()))
        };
        let a = begin(&voters[0]).await.unwrap();
        let b = begin(&voters[1]).await.unwrap();
        wait_for_leader(&a, |_| true).await;
        let c = begin(&voters[2]).await.unwrap();
        wait_for_leader(&a, |leader| leader.node == id("c")).await;
        assert!(a.leads().is_some() || !a.transfer_leadership(&id("b"), WAIT_MAX).await);
        let given = async {
            // On a slow disk the transfer may fail.
            while !c.transfer_leadership(&id("b"), Duration::from_secs(2)).await {
                wait_for_leader(&c, |leader| leader.node == id("c")).await;
            }
        };
        within_limit(given).await;
        for node in [a, b, c] {
            within_limit(node.stop()).await;
        }
    });
}

#[test]
fn a_node_does_not_start_with_an_unreadable_vote() {
    without_stalls(async {
        let data_dir = tempfile::tempdir().unwrap();
        let voters = addresses(&["a"]);
        let begin = |name: &str| {
            let options = Options::new("test", id(name), data_dir.path());
            Election::start(options.voters([(id(name), voters[0].1.clone())]))
        };
        let node = begin("a").await.unwrap();
        let first = wait_for_leader(&node, |_| true).await;
        assert_eq!(node.leads(), Some(first.term));
        let mut events = node.events();
        assert!(matches!(begin("a").await, Err(ElectionStartError::DataDir(_))));
        let handle = node.clone();
        within_limit(node.stop()).await;
        assert_eq!((handle.leader(), handle.changed(None).await), (None, Err(End::Asked)));
        while events.recv().await != Err(RecvError::Closed) {}
        let again = begin("a").await.unwrap();
        assert!(
            wait_for_leader(&again, |_| true).await.term > first.term,
            "the node has voted in the first term"
        );
        within_limit(again.stop()).await;
        assert!(matches!(begin("b").await, Err(ElectionStartError::OtherNode { .. })));
        std::fs::write(data_dir.path().join("ballot"), b"noise").unwrap();
        assert!(matches!(begin("a").await, Err(ElectionStartError::Damaged { .. })));
        let stranger = Options::new("test", id("a"), data_dir.path());
        assert!(matches!(Election::start(stranger).await, Err(ElectionStartError::NoVoter { .. })));
    });
}

/// Long enough for empty voters to meet and to elect a leader.
const CHANCE: Duration = Duration::from_secs(5);

async fn start(at: usize, voters: &[(NodeId, String)], data_dir: &Path) -> Election {
    Election::start(options(&voters[at], voters, data_dir)).await.unwrap()
}

#[test]
fn new_voters_wait_until_the_old_one_lists_them_and_then_continue_its_terms() {
    without_stalls(async {
        let data_dir = tempfile::tempdir().unwrap();
        let voters = addresses(&["a", "b", "c"]);
        let old = start(0, &voters[..1], data_dir.path()).await;
        let first = wait_for_leader(&old, |_| true).await;
        let b = start(1, &voters, data_dir.path()).await;
        let c = start(2, &voters, data_dir.path()).await;
        assert!(tokio::time::timeout(CHANCE, b.changed(None)).await.is_err());
        assert_eq!((old.leads(), c.leader()), (Some(first.term), None));

        within_limit(old.stop()).await;
        assert!(tokio::time::timeout(CHANCE, b.changed(None)).await.is_err(), "a slow restart");
        let old = start(0, &voters, data_dir.path()).await;
        let next = wait_for_leader(&b, |_| true).await;
        assert!(next.term > first.term, "{next:?}");
        wait_for_leader(&old, |leader| leader.term >= next.term).await;
    });
}

#[test]
fn a_voter_does_not_follow_an_election_that_began_while_it_was_down() {
    without_stalls(async {
        let data_dir = tempfile::tempdir().unwrap();
        let voters = addresses(&["a", "b", "c"]);
        let old = start(0, &voters[..1], data_dir.path()).await;
        wait_for_leader(&old, |_| true).await;
        within_limit(old.stop()).await;
        let b = start(1, &voters, data_dir.path()).await;
        let _c = start(2, &voters, data_dir.path()).await;
        wait_for_leader(&b, |_| true).await;
        let old = start(0, &voters, data_dir.path()).await;
        assert!(tokio::time::timeout(CHANCE, old.changed(None)).await.is_err());
    });
}

#[tokio::test]
async fn the_end_of_an_election_is_an_error_for_the_question_mark() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = start(0, &addresses(&["a"]), data_dir.path()).await;
    node.clone().stop().await;
    let next = async { Ok::<_, Box<dyn std::error::Error>>(node.changed(None).await?) };
    assert_eq!(next.await.unwrap_err().to_string(), "the election was stopped");
}
