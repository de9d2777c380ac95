//! Collections, transactions, busy locks and reads of the shared state.

mod busy_locks;
pub(crate) mod collections;
mod contended_transactions;
pub(crate) mod direct_reads;
mod fairness;
mod fences;
mod follower_reads;
mod hot_keys;
mod listings;
mod readers;
pub(crate) mod reads_in_the_loop;
mod refused_writes;
mod retried_writes;
mod scans;
mod session_pool;
mod transactions;
mod ttl;

/// Runs `$check(state)` in process 1: through its own node, and as a client of node 2. `n0` leads.
macro_rules! over_both_links {
    ($faults:expr, $check:ident) => {
        for is_remote in [false, true] {
            let notes = $crate::support::scene::play((1, 40), $faults, move |me| async move {
                let node = $crate::support::scene::node(&me).await?;
                if me.index() == 1 {
                    match is_remote {
                        true => {
                            $check($crate::support::scene::client_of(&me, 2).await?.state()).await?
                        }
                        false => $check(node.state()).await?,
                    }
                    $crate::support::scene::note(&me, "done");
                }
                Ok(())
            });
            notes.time("done");
        }
    };
}
use over_both_links;

/// Checks that `scene` fails with the seeded `bug`.
fn assert_found(bug: &str, scene: fn()) {
    quorate_core::choose_mutant(Some(bug));
    let result = std::panic::catch_unwind(scene);
    quorate_core::choose_mutant(None);
    assert!(result.is_err(), "{bug} is not found");
}
