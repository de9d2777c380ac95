//! Quorum arithmetic for one set of voters: majority, vote result and committed index.

/// The size of a majority of `voters`. It is 1 for zero voters, so that an empty set has no
/// majority.
#[must_use]
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The result of a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteResult {
    /// A majority granted its vote.
    Won,
    /// A majority can no longer be reached.
    Lost,
    /// The outstanding votes decide.
    Open,
}

/// The result among `voters`, of which `granted` granted and `refused` refused their vote.
#[must_use]
pub const fn vote_result(voters: usize, granted: usize, refused: usize) -> VoteResult {
    let needed = majority(voters);
    if granted >= needed {
        VoteResult::Won
    } else if voters < needed + refused {
        VoteResult::Lost
    } else {
        VoteResult::Open
    }
}

/// The highest index that a majority has reached. `reached` has the index of each voter, 0 for
/// none.
///
/// Sorts `reached` in place; 0 for an empty set. `O(n log n)`.
#[must_use]
pub fn committed_index(reached: &mut [u64]) -> u64 {
    reached.sort_unstable_by(|a, b| b.cmp(a));
    reached.get(majority(reached.len()) - 1).copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simple reference: tries every value from the highest and counts.
    fn committed_naively(reached: &[u64]) -> u64 {
        let mut candidates = reached.to_vec();
        candidates.sort_unstable();
        candidates
            .into_iter()
            .rev()
            .find(|c| reached.iter().filter(|r| *r >= c).count() * 2 > reached.len())
            .unwrap_or(0)
    }

    #[test]
    fn the_committed_index_equals_a_simple_count() {
        let mut rng = crate::rng::Rng::seeded(3);
        for _ in 0..2_000 {
            let len = rng.index(8);
            let mut reached: Vec<u64> = (0..len).map(|_| rng.below(5)).collect();
            assert_eq!(committed_naively(&reached), committed_index(&mut reached));
        }
    }

    #[test]
    fn a_vote_is_decided_as_soon_as_open_votes_cannot_change_the_result() {
        for voters in 0..8_usize {
            for granted in 0..=voters {
                for refused in 0..=voters - granted {
                    let open = voters - granted - refused;
                    let expected = if granted * 2 > voters {
                        VoteResult::Won
                    } else if (granted + open) * 2 <= voters {
                        VoteResult::Lost
                    } else {
                        VoteResult::Open
                    };
                    assert_eq!(vote_result(voters, granted, refused), expected);
                }
            }
        }
    }
}
