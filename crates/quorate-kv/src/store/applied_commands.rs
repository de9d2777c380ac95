//! Records which log entries were applied, so that resubmitted rolled-back commands apply only
//! once.

use imbl::OrdMap;
use quorate_core::{LogId, LogIndex, Term, mutant};
use serde::{Deserialize, Serialize};

use super::sorted;
use crate::digest::Digest;

/// The outcome of a command that was in some node's log, under a given entry ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandOutcome {
    /// The command was applied or refused, under its original entry or when it was resubmitted.
    Applied,
    /// The command had no effect: another entry was committed at its index, or an entry of a later
    /// term before it.
    RolledBack,
    /// The command may still be committed.
    Undecided,
    /// Unknown, because the entry is older than the records of the store.
    Forgotten,
}

/// The IDs of applied commands, in compact form.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct AppliedCommands {
    /// The first and last command of each term before the newest term. Terms never decrease in a
    /// log, so all entries between them have the same term.
    #[serde(with = "sorted")]
    terms: OrdMap<Term, (LogIndex, LogIndex)>,
    /// The newest term, with its first and last command. It is not in the map, because each command changes it.
    newest: (Term, LogIndex, LogIndex),
    /// Rolled-back commands that were resubmitted and applied.
    #[serde(with = "sorted")]
    resubmitted: OrdMap<LogId, ()>,
    /// The first known term. The records of earlier terms were deleted.
    since: Term,
    /// Invariant: the sum of the digests of `terms`. Not in the image, because a restore computes it.
    #[serde(skip)]
    terms_sum: u64,
    /// Invariant: the sum of the digests of `resubmitted`. Not in the image either.
    #[serde(skip)]
    resubmitted_sum: u64,
}

impl AppliedCommands {
    /// Computes the sums after a restore from an image. O(terms + resubmitted).
    pub(crate) fn restored(mut self) -> Self {
        let add = |sum: u64, weight| sum.wrapping_add(weight);
        self.terms_sum =
            self.terms.iter().map(|(term, range)| term_digest(*term, *range)).fold(0, add);
        self.resubmitted_sum =
            self.resubmitted.keys().map(|id| resubmitted_digest(*id)).fold(0, add);
        self
    }

    /// Records that the command at `id` was applied.
    pub(crate) fn applied(&mut self, id: LogId) {
        let (term, first, last) = self.newest;
        if id.term == term && id.index > last {
            self.newest = (term, first, id.index);
        } else if id.term > term && id.index > last {
            if last > LogIndex::ZERO {
                self.terms.insert(term, (first, last));
                self.terms_sum = self.terms_sum.wrapping_add(term_digest(term, (first, last)));
            }
            self.newest = (id.term, id.index, id.index);
            self.limit_size();
        } else {
            // A lower index or term means a new log, after a recovery from a snapshot. Its entries
            // have nothing to do with those of the old log.
            *self = Self { newest: (id.term, id.index, id.index), ..Self::default() };
        }
    }

    /// Records that the rolled-back command from `of` was resubmitted and applied.
    pub(crate) fn resubmitted(&mut self, of: LogId) {
        if !mutant!("resubmitted-runs-again") && self.resubmitted.insert(of, ()).is_none() {
            self.resubmitted_sum = self.resubmitted_sum.wrapping_add(resubmitted_digest(of));
            self.limit_size();
        }
    }

    /// The outcome of the command at `of`, after all entries up to `applied` were applied.
    pub(crate) fn outcome_of(&self, of: LogId, applied: LogId) -> CommandOutcome {
        let range = match self.newest {
            (term, first, last) if term == of.term => Some((first, last)),
            _ => self.terms.get(&of.term).copied(),
        };
        let was_applied = range.is_some_and(|(first, last)| (first..=last).contains(&of.index));
        if self.resubmitted.contains_key(&of) || was_applied {
            CommandOutcome::Applied
        } else if of.term < self.since {
            CommandOutcome::Forgotten
        } else if of.index <= applied.index || of.term < applied.term {
            CommandOutcome::RolledBack
        } else {
            CommandOutcome::Undecided
        }
    }

    /// Adds the resubmitted commands to the digest of the store. The terms are left out, because a
    /// refused command must not change the digest.
    pub(crate) const fn add_to(&self, digest: Digest) -> Digest {
        if self.resubmitted_sum == 0 { digest } else { digest.word(self.resubmitted_sum) }
    }

    /// The digest of all records.
    pub(crate) fn digest(&self) -> u64 {
        let (term, first, last) = self.newest;
        let digest =
            Digest::new("past").word(self.terms_sum).word(self.resubmitted_sum).word(self.since.0);
        digest.word(term.0).word(first.0).word(last.0).finish()
    }

    /// Deletes the records of the earliest terms if there are too many.
    fn limit_size(&mut self) {
        while self.terms.len() > TERMS_MAX || self.resubmitted.len() > RESUBMITTED_MAX {
            let known = self.terms.get_min().map(|(term, _)| *term);
            let resubmitted = self.resubmitted.get_min().map(|(id, ())| id.term);
            let Some(earliest) = known.into_iter().chain(resubmitted).min() else { return };
            if let Some(range) = self.terms.remove(&earliest) {
                self.terms_sum = self.terms_sum.wrapping_sub(term_digest(earliest, range));
            }
            while let Some(&(id, ())) = self.resubmitted.get_min()
                && id.term <= earliest
            {
                self.resubmitted.remove(&id);
                self.resubmitted_sum = self.resubmitted_sum.wrapping_sub(resubmitted_digest(id));
            }
            self.since = self.since.max(Term(earliest.0 + 1));
        }
    }
}

fn term_digest(term: Term, (first, last): (LogIndex, LogIndex)) -> u64 {
    Digest::new("term").word(term.0).word(first.0).word(last.0).finish()
}

fn resubmitted_digest(id: LogId) -> u64 {
    Digest::new("regained").word(id.term.0).word(id.index.0).finish()
}

/// The largest number of recorded terms. Each new term needs an election.
const TERMS_MAX: usize = 4_096;

/// The largest number of recorded resubmitted commands.
const RESUBMITTED_MAX: usize = 65_536;

#[cfg(test)]
mod tests {
    use super::*;

    fn past(commands: &[(u64, u64)]) -> AppliedCommands {
        let mut past = AppliedCommands::default();
        for (term, index) in commands {
            past.applied(LogId::new(*term, *index));
        }
        past
    }

    #[test]
    fn a_command_was_applied_if_its_term_covers_its_index() {
        // The log is 1-1 1-2 1-3 3-4 3-5 4-6. The entries 3-4 and 4-6 are no commands.
        let past = past(&[(1, 1), (1, 2), (1, 3), (3, 5)]);
        let fate = |term, index| past.outcome_of(LogId::new(term, index), LogId::new(4, 6));
        for (term, index) in [(1, 1), (1, 3), (3, 5)] {
            assert_eq!(fate(term, index), CommandOutcome::Applied, "{term}-{index}");
        }
        for (term, index) in [(1, 4), (2, 3), (2, 4), (2, 9), (3, 6), (3, 7)] {
            assert_eq!(fate(term, index), CommandOutcome::RolledBack, "{term}-{index}");
        }
        assert_eq!(
            (fate(4, 7), fate(5, 7)),
            (CommandOutcome::Undecided, CommandOutcome::Undecided)
        );
    }

    #[test]
    fn the_number_of_records_is_limited_and_older_outcomes_are_unknown() {
        let mut past = past(&[]);
        let terms = TERMS_MAX as u64 + 10;
        for term in 1..=terms {
            past.applied(LogId::new(term, term));
        }
        assert_eq!(past.terms.len(), TERMS_MAX);
        let tip = LogId::new(terms, terms);
        assert_eq!(past.outcome_of(LogId::new(3, 3), tip), CommandOutcome::Forgotten);
        assert_eq!(past.outcome_of(LogId::new(100, 101), tip), CommandOutcome::RolledBack);
        for index in 0..=RESUBMITTED_MAX as u64 {
            past.resubmitted(LogId::new(100 + index / 1_000, 10_000 + index));
        }
        assert!(past.resubmitted.len() <= RESUBMITTED_MAX);
        assert_eq!(past.outcome_of(LogId::new(100, 10_000), tip), CommandOutcome::Forgotten);
        assert_eq!(past.outcome_of(LogId::new(101, 11_000), tip), CommandOutcome::Applied);
    }
}
