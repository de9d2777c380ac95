//! Which other pods keep a pod from recovering its cluster.

use std::time::Duration;

use quorate::NodeId;
use quorate::errors::RecoverError;
use quorate_sim::{Direction, Fault, PartitionShape, Seat};
use tokio::time::sleep;

use super::{install_with_seeds, pod};
use crate::support::scene::{at, crash, nanos, note, now, play, seat};

#[test]
fn a_recovery_is_refused_while_another_pod_has_a_leader() {
    // `pod2` reaches `pod1`, but not the leader `pod0`.
    let shape = PartitionShape::Bridge { target: seat(1), left: [Seat(2)].into_iter().collect() };
    let partition =
        Fault::Partition { shape, way: Direction::Both, hold: true, lasting: nanos(50_000) };
    let notes = play((1, 60), &[(10_000, partition)], |me| async move {
        let config = pod(&me, "pod", 7001).option("cluster.max_voters", "1");
        let node = install_with_seeds(&me, config).await?;
        if me.index() == 2 {
            at(48_000).await;
            assert_eq!(node.status().leader, None);
            assert_eq!(node.recover_live().await, Err(RecoverError::TooEarly));
            note(&me, "refused");
        }
        Ok(())
    });
    notes.time("refused");
}

#[test]
fn a_silent_pod_does_not_block_a_recovery_even_if_gossip_has_not_declared_it_dead() {
    // The only voter is lost first, and one of the two learners just before the recovery.
    let faults = [(10_000, crash(0, 50_000)), (48_000, crash(2, 12_000))];
    let notes = play((1, 60), &faults, |me| async move {
        if now() > 1_000 {
            // No pod is replaced.
            return Ok(());
        }
        let config = pod(&me, "pod", 7001).option("cluster.max_voters", "1");
        let node = install_with_seeds(&me, config).await?;
        if me.index() == 1 {
            at(44_000).await;
            let silent = NodeId::new("pod2")?;
            while !node.status().neighbours[&silent].missed_last_ping {
                sleep(Duration::from_millis(10)).await;
            }
            let recovered = node.recover_live().await;
            assert!(node.status().neighbours[&silent].state.is_live());
            note(&me, &format!("{recovered:?}"));
        }
        Ok(())
    });
    notes.time("Ok(())");
}
