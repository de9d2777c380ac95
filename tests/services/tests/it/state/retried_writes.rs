//! A write that is retried after a lost response takes effect only once.

use quorate_sim::Direction;

use crate::support::scene::{FOREVER, node, note, now, partition, play};

#[test]
fn a_retried_create_does_not_conflict_with_its_own_first_attempt() {
    // The writes of `n1` still reach the leader, but the responses don't arrive.
    let faults = [(2_500, partition(1, Direction::In, 4_000))];
    let notes = play((1, 15), &faults, |me| async move {
        let node = node(&me).await?;
        if me.index() == 1 {
            let orders = node.state().within(FOREVER).collection::<usize>("order/");
            let mut created = 0;
            while now() < 4_000 {
                orders.create(&created.to_string(), &created).await?;
                created += 1;
            }
            if created > 0 {
                note(&me, "created");
            }
        }
        Ok(())
    });
    assert!(notes.time("created") > 6_000, "{notes:?}");
}
