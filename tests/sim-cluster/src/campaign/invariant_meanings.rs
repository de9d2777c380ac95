//! Explains each invariant in one sentence, for readers of a failed run.

/// The explanation of an invariant id; empty if the id is unknown.
#[must_use]
pub fn meaning(invariant: &str) -> &'static str {
    WORDS.iter().find(|(id, _)| *id == invariant).map_or("", |(_, words)| words)
}

const WORDS: &[(&str, &str)] = &[
    ("E1", "At most one node leads in each term."),
    ("E2", "At most one node holds a valid lease at any time."),
    ("E3", "A voter votes at most once per term, also after a crash."),
    ("E4", "A new leader has every entry that was committed before its election."),
    ("E5", "The term of a node never decreases, also after a restart."),
    ("E6", "A leader has the votes of a majority of the voters."),
    (
        "E7",
        "Witnesses, learners, replicas and observers never lead. A node of priority 0 leads only until another node can.",
    ),
    ("E8", "Soon after the faults end, the cluster has a leader and serves writes and reads."),
    ("E9", "Leadership ends up at the healthiest node of the highest priority."),
    ("E10", "A node that returns from a fault does not depose a working leader."),
    ("E11", "A leader that cannot reach a majority, or whose disk hangs, steps down in time."),
    ("E12", "The bootstrap creates exactly one cluster, whichever nodes find each other first."),
    (
        "R1",
        "If two logs have an entry with the same index and term, they are equal up to that entry.",
    ),
    ("R2", "A committed entry is in the log of every later leader."),
    ("R3", "All nodes commit the same entry at each index."),
    (
        "R4",
        "A committed entry, and a write acknowledged to a client, is on the disks of a majority.",
    ),
    ("R5", "A node never loses entries that it knows to be committed, also after a restart."),
    ("R6", "Every entry is applied once and in order. A snapshot never replaces a newer state."),
    ("R7", "Nodes that have received the same updates have the same state."),
    ("R8", "A write is never overwritten by an earlier write that it had seen."),
    ("R9", "After the faults end, all nodes reach the same state."),
    ("R10", "The reported replication lag is the real lag."),
    (
        "R11",
        "A write acknowledged as eventual is never lost without a trace: the node that held it still has \
         it, committed it, or reports it as rolled back.",
    ),
    (
        "K1",
        "Reads and writes are linearizable: they behave like operations on a single copy, one after another.",
    ),
    ("K2", "A transaction executes its first list of changes only if all its conditions are true."),
    (
        "K3",
        "Reads in a session and local reads at a node never go back in time, and a session that is used does not expire early.",
    ),
    ("K4", "A watch reports every change once, in order and without gaps."),
    ("K5", "Nodes that have applied the same entries have the same state."),
    ("K9", "A key that belongs to a session is deleted when the session ends, and not before."),
    ("L1", "Each new ticket of a lock is higher than all earlier tickets of the cluster."),
    ("L2", "After a write under a lock, no earlier holder of the lock can write to the same key."),
    (
        "L3",
        "Two clients never rely on one lock at the same time, as long as clocks differ by less than 20 %.",
    ),
    ("L4", "A client that relies on a lock holds it, as long as clocks differ by less than 20 %."),
    (
        "L7",
        "A client whose release was acknowledged never holds the lock with the same ticket later.",
    ),
    ("L10", "Soon after the faults end, a new client gets each lock."),
    ("M1", "A node never replaces its information about a member by older information."),
    ("M2", "A member is declared dead only after its suspicion timeout."),
    ("M3", "A member that was declared dead returns only with a higher incarnation."),
    ("M4", "A node ignores the gossip of other clusters."),
    ("M5", "Every gossip datagram fits into one network packet."),
    ("M6", "All live nodes detect a crashed member in time."),
    ("M7", "A live member is never declared dead while the network is mostly healthy."),
    ("M8", "After the faults end, all nodes have the same gossip view."),
    ("M9", "Partitioned parts of the cluster find each other again through a common seed."),
    (
        "S9",
        "Votes and acknowledgements of a member count only from the disk that the members name for it.",
    ),
    ("F1", "Every request is answered exactly once, before its deadline."),
    ("X1", "A retried write is applied once."),
    ("X4", "The time of log entries never goes back."),
    ("X5", "A node uses the newest membership configuration in its log, committed or not."),
    (
        "X6",
        "The members change one step at a time. Voters change only through a joint configuration.",
    ),
    (
        "X8",
        "A write that is acknowledged as strong is on the disk of every voter and replica that must hold it.",
    ),
    ("X9", "The reported status of a write is true."),
    (
        "X10",
        "A node whose disk was restored from an old copy does not vote or acknowledge entries from it.",
    ),
    (
        "X12",
        "Where a witness votes, a majority of the data voters that are in sync holds every committed entry.",
    ),
    ("X13", "A witness stores no data, and a data node never copies the log of a witness."),
    ("X14", "A node gets a vote only after it has nearly caught up with the log."),
    ("X16", "A voter promises each term to one node only, and keeps that promise after a restart."),
    ("X17", "A master that was named from outside has every entry that was committed before."),
    ("X18", "A master that was named from outside has a quorum of the members in its own log."),
    ("X19", "If all nodes are told the same master, that node leads soon."),
    (
        "X20",
        "A node detects that its state differs from the state that a majority computed from the same log.",
    ),
    ("X21", "All snapshots up to the same log entry are equal byte for byte."),
    ("boot", "A node can start from any disk content that a crash leaves behind."),
    ("panic", "The code of a node never panics."),
    ("progress", "A node never keeps itself busy forever: simulated time always advances."),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::summary::Summary;

    #[test]
    fn every_checked_invariant_has_an_explanation() {
        for id in Summary::invariants() {
            assert!(!meaning(id).is_empty(), "{id} has no words");
        }
        assert_eq!(meaning("Q99"), "");
    }
}
