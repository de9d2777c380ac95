//! Real nodes on loopback. Each test waits for a condition, with a very generous deadline.

#![allow(clippy::unwrap_used, reason = "a test fails where it finds the fault")]

mod origin;
mod released;
mod transfer;
mod upgrades;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use quorate_core::{Applied, Change, Member, MemberKind, NodeId};
use quorate_raft::{
    ApplyError, EncodedStateMachine, End, Options, ProposeError, Raft, ReadError, StateMachine,
};
use quorate_replication::{ProposeRefused, Replicated};
use serde::{Deserialize, Serialize};

use crate::clocks::without_stalls;
use crate::loopback::own_address;

/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(60);

/// The numbers that were applied, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Ledger(Vec<u32>);

impl StateMachine for Ledger {
    type Command = u32;
    type Reply = usize;

    fn apply(&mut self, _: Applied, number: u32) -> usize {
        self.0.push(number);
        self.0.len()
    }
}

async fn patiently<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.expect("within the test's deadline")
}

fn members() -> Vec<(NodeId, String)> {
    ["a", "b", "c"].map(|name| (NodeId::new(name).unwrap(), own_address().to_string())).into()
}

async fn start(at: &(NodeId, String), members: &[(NodeId, String)], root: &Path) -> Raft<Ledger> {
    let options = Options::new("test", at.0.clone(), root.join(at.0.as_str()));
    let options = options.bind(at.1.parse().unwrap()).bootstrap(members.to_vec());
    patiently(Raft::start(options, Ledger::default())).await.unwrap().within(PATIENCE)
}

async fn start_all(members: &[(NodeId, String)], root: &Path) -> Vec<Raft<Ledger>> {
    let mut nodes = Vec::new();
    for at in members {
        nodes.push(start(at, members, root).await);
    }
    nodes
}

/// Applies `number` once, at the node that leads, and returns the reply and that node's place.
async fn apply(nodes: &[Raft<Ledger>], number: u32) -> (usize, usize) {
    loop {
        let leader = patiently(nodes[0].wait_for_leader()).await.unwrap();
        let Some(at) = nodes.iter().position(|node| *node.id() == leader) else {
            tokio::task::yield_now().await;
            continue;
        };
        match patiently(nodes[at].apply(number)).await {
            Ok(reply) => return (reply, at),
            // It has not been elected yet, or no longer leads.
            Err(ApplyError::NotConfirmed(ProposeError::Refused(_))) => {
                tokio::task::yield_now().await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn commands_survive_the_end_of_each_leader() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        let mut nodes = start_all(&members, root.path()).await;
        for number in 1..=6 {
            let (reply, leader) = apply(&nodes, number).await;
            assert_eq!(reply, number as usize);
            let other = &nodes[(leader + 1) % nodes.len()];
            let refused = ApplyError::NotConfirmed(ProposeRefused::NotLeading.into());
            assert_eq!(patiently(other.apply(77)).await, Err(refused));
            assert_eq!(patiently(other.read(Clone::clone)).await, Err(ReadError::Refused));
            let at = members.iter().position(|(id, _)| id == nodes[leader].id()).unwrap();
            let node = nodes.remove(leader);
            // Every second leader ends without a transfer, as in a crash.
            let end = if number % 2 == 0 {
                patiently(node.stop()).await
            } else {
                patiently(node.replication().clone().stop()).await
            };
            assert_eq!(end, End::Asked);
            nodes.push(start(&members[at], &members, root.path()).await);
        }
        let (_, leader) = apply(&nodes, 7).await;
        let ledger = patiently(nodes[leader].read(Clone::clone)).await.unwrap();
        assert_eq!(ledger, Ledger((1..=7).collect()));
        for node in nodes {
            patiently(node.stop()).await;
        }
    });
}

#[test]
fn a_leader_transfers_its_leadership_without_an_unknown_outcome() {
    without_stalls(async {
        let root = tempfile::tempdir().unwrap();
        let members = members();
        let nodes = start_all(&members, root.path()).await;
        for number in 1..=5 {
            let (_, leader) = apply(&nodes, number).await;
            let next = (leader + 1) % nodes.len();
            let to = nodes[next].id().clone();
            patiently(async {
                // The next node may not follow closely yet, and on a slow disk it may win after the call has given up.
                while !nodes[leader].transfer_leadership(&to).await
                    && nodes[leader].leader().as_ref() != Some(&to)
                {}
            })
            .await;
            assert_eq!(patiently(nodes[next].wait_for_leader()).await, Some(to));
        }
        for node in nodes {
            patiently(node.stop()).await;
        }
    });
}

#[derive(Clone, Serialize, Deserialize)]
struct Hosts(u32);

/// serde writes the address in binary, but reads the fields of a tagged enum as if the format were text.
#[derive(Serialize, Deserialize)]
#[serde(tag = "op")]
enum HostCommand {
    Count,
    Add {
        ip: std::net::IpAddr,
    },
    Rename {
        #[serde(skip_deserializing, skip_serializing_if = "String::is_empty")]
        name: String,
    },
}

impl StateMachine for Hosts {
    type Command = HostCommand;
    type Reply = u32;
    fn apply(&mut self, _: Applied, _: HostCommand) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test]
async fn a_command_that_cannot_be_decoded_never_reaches_the_log() {
    let root = tempfile::tempdir().unwrap();
    let (id, address) = members().remove(0);
    let options = Options::new("test", id.clone(), root.path().join("a"));
    let options = options.bind(address.parse().unwrap()).bootstrap([(id, address)]);
    let node = patiently(Raft::start(options, Hosts(0))).await.unwrap().within(PATIENCE);
    patiently(node.wait_for_leader()).await.unwrap();
    let refused = node.apply(HostCommand::Add { ip: [127, 0, 0, 1].into() }).await;
    assert!(
        matches!(&refused, Err(ApplyError::Encoding(error)) if error.0.contains("IP address")),
        "{refused:?}"
    );
    let refused = node.apply(HostCommand::Rename { name: "db".to_owned() }).await;
    assert!(
        matches!(&refused, Err(ApplyError::Encoding(error)) if error.0.contains("`name`")),
        "{refused:?}"
    );
    assert_eq!(node.apply(HostCommand::Count).await, Ok(1));
}

#[test]
fn a_node_follows_a_leader_that_joined_while_it_was_down() {
    without_stalls(async {
        let directory = tempfile::tempdir().unwrap();
        let members = members();
        let mut nodes = start_all(&members, directory.path()).await;
        let (_, leader) = apply(&nodes, 1).await;
        let down = (leader + 1) % 3;
        nodes[down].clone().stop().await;

        let id = NodeId::new("d").unwrap();
        let options = Options::new("test", id.clone(), directory.path().join("d"));
        let new = Raft::start(options.join(members.clone()), Ledger::default()).await.unwrap();
        let member = Member {
            kind: MemberKind::Learner,
            priority: Member::PRIORITY_DEFAULT,
            address: new.replication().local_addr().to_string(),
            disk: new.replication().disk(),
        };
        let change = |change| nodes[leader].replication().change(change, PATIENCE);
        change(Change::Add { id: id.clone(), member }).await.unwrap();
        patiently(async {
            while change(Change::Promote { ids: [id.clone()].into() }).await.is_err() {}
            while new.leader().as_ref() != Some(&id) {
                nodes[leader].transfer_leadership(&id).await;
            }
        })
        .await;
        assert_eq!(new.within(PATIENCE).apply(2).await, Ok(2));

        nodes[down] = start(&members[down], &members, directory.path()).await;
        let caught_up = |machine: &Replicated<_, _>, _| {
            let state: &EncodedStateMachine<Ledger> = machine.state();
            (state.0 == [1, 2]).then_some(())
        };
        patiently(nodes[down].replication().watch(caught_up)).await.unwrap();
    });
}
