//! Takes rare branches often in simulations (buggify, as in FoundationDB).

/// Whether to take the rare branch `name` now: for example a small buffer, an early timeout or a
/// full queue.
///
/// Such a branch must be correct at any time; in production it is only seldom taken. In a
/// simulation (see `enable_buggify`, with feature `rare`) each branch is on in a quarter of the
/// runs, and is then taken one time in 16. Without the feature this is the constant `false`, so
/// that the optimiser removes the branch.
///
/// Replicated state must not depend on the result, because it differs between nodes.
#[cfg(not(feature = "rare"))]
#[inline]
#[must_use]
pub const fn buggify(_name: &'static str) -> bool {
    false
}

/// Whether the state of this replica must diverge from the other replicas with the next command. It
/// simulates a flipped bit in memory. Without feature `rare` this is the constant `false`.
#[cfg(not(feature = "rare"))]
#[inline]
#[must_use]
pub const fn should_diverge() -> bool {
    false
}

#[cfg(feature = "rare")]
pub use simulation::{buggify, buggify_counts, enable_buggify, inject_divergence, should_diverge};

#[cfg(feature = "rare")]
mod simulation {
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeMap;

    use crate::rng::Rng;

    thread_local! {
        /// Whether the next replica that applies a command on this thread diverges.
        static DIVERGE: Cell<bool> = const { Cell::new(false) };
        /// The random branches of this thread's run; `None` outside of simulations.
        static BRANCHES: RefCell<Option<Branches>> = const { RefCell::new(None) };
    }

    struct Branches {
        seed: u64,
        by_name: BTreeMap<&'static str, Branch>,
    }

    struct Branch {
        is_on: bool,
        rng: Rng,
        taken: u64,
    }

    /// Whether to take the rare branch `name` now; always `false` on a thread that runs no
    /// simulation.
    #[must_use]
    pub fn buggify(name: &'static str) -> bool {
        BRANCHES.with_borrow_mut(|run| run.as_mut().is_some_and(|run| run.draw(name)))
    }

    /// Switches rare branches on for this thread, chosen at random from `seed`; `None` switches
    /// them off.
    pub fn enable_buggify(seed: Option<u64>) {
        BRANCHES.set(seed.map(|seed| Branches { seed, by_name: BTreeMap::new() }));
    }

    /// Makes the state of the next replica that applies a command on this thread diverge; `false`
    /// cancels that. Returns whether an earlier divergence was still pending.
    pub fn inject_divergence(diverge: bool) -> bool {
        DIVERGE.replace(diverge)
    }

    /// Whether the state of this replica must diverge now; `true` once for each
    /// [`inject_divergence`].
    #[must_use]
    pub fn should_diverge() -> bool {
        DIVERGE.take()
    }

    /// The number of times that each rare branch was taken since [`enable_buggify`].
    #[must_use]
    pub fn buggify_counts() -> Vec<(&'static str, u64)> {
        BRANCHES.with_borrow(|run| {
            let Some(run) = run else { return Vec::new() };
            run.by_name.iter().map(|(name, branch)| (*name, branch.taken)).collect()
        })
    }

    impl Branches {
        fn draw(&mut self, name: &'static str) -> bool {
            let seed = self.seed;
            let branch = self.by_name.entry(name).or_insert_with(|| {
                let mut rng = Rng::stream(seed, name);
                Branch { is_on: rng.chance(250_000), rng, taken: 0 }
            });
            let takes = branch.is_on && branch.rng.chance(62_500);
            branch.taken += u64::from(takes);
            takes
        }
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn a_branch_is_on_in_a_quarter_of_the_runs_and_off_outside_of_simulations() {
            assert!((0..1_000).all(|_| !buggify("tested")), "no simulation runs");
            let taken = |seed| {
                enable_buggify(Some(seed));
                (0..1_600).map(|_| usize::from(buggify("tested"))).sum::<usize>()
            };
            let runs: Vec<usize> = (0..400).map(taken).collect();
            assert_eq!(
                runs,
                (0..400).map(taken).collect::<Vec<_>>(),
                "equal seeds, equal branches"
            );
            let on = runs.iter().filter(|taken| **taken > 0).count();
            assert!((70..130).contains(&on), "{on} of 400");
            assert!(runs.iter().all(|taken| *taken == 0 || (60..150).contains(taken)));
            assert_eq!(buggify_counts(), [("tested", runs[399] as u64)]);
            enable_buggify(None);
            assert!((0..1_000).all(|_| !buggify("tested")));
        }
    }
}
