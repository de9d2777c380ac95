//! The names of the keys and locks that quorate uses for itself.
//!
//! They are stored in clusters, PostgreSQL, etcd and Kubernetes, and nodes of different releases must agree on them, so
//! none may ever change.

/// Prepends the prefix of all reserved names to a literal.
macro_rules! reserved {
    ($rest:literal) => {
        concat!("\0quorate/", $rest)
    };
}

/// The prefix of all reserved names. The API of the shared state keeps users from listing, watching or writing such
/// keys, and from taking such locks.
pub const PREFIX: &str = reserved!("");

/// The key with the ID of a lock store.
pub const STORE_ID: &str = reserved!("store");

/// The key with the cap on the size of the state, in bytes as a decimal number.
pub const STATE_CAP: &str = reserved!("cap");

/// The prefix of the virtual keys with the remaining TTL of each key. They are never stored.
pub const TTL_PREFIX: &str = reserved!("ttl/");

/// The key with the names of all jobs as a JSON list, which is needed because a lock service can't list its keys.
pub const JOB_INDEX: &str = reserved!("jobs");

/// The prefix of the locks and keys of all jobs.
pub const JOB_PREFIX: &str = reserved!("job/");

const FAILOVER: &str = reserved!("failover");

/// Whether quorate takes this lock for itself: for a job, a primary, or the turns of conflicting updates, whose names
/// lack the slash of [`PREFIX`]. Lists leave those out.
#[must_use]
pub fn is_internal_lock(name: &[u8]) -> bool {
    name.starts_with(b"\0quorate")
}

/// This comes after the names of all internal locks that are UTF-8.
pub const AFTER_INTERNAL_LOCKS: &[u8] = b"\0quorate\xff";

/// The lock that the node running `job` holds.
#[must_use]
pub fn job_lock(job: &str) -> String {
    format!("{JOB_PREFIX}{job}")
}

/// The key with the current run and the history of `job`.
#[must_use]
pub fn job_record(job: &str) -> String {
    format!("{JOB_PREFIX}{job}/runs")
}

/// The key with the start time of a periodic job's last run. 0.1.3 trusts it over the record.
#[must_use]
pub fn job_last_run(job: &str) -> String {
    format!("{JOB_PREFIX}{job}/last")
}

/// The key with the operator's commands for `job`. They aren't part of its record, because a holder of an older release
/// drops unknown fields, and repeats its run if someone else writes the record.
#[must_use]
pub fn job_commands(job: &str) -> String {
    format!("{JOB_PREFIX}{job}\0commands")
}

/// The prefix of the locks and the key of `spread`.
#[must_use]
pub fn spread_prefix(spread: &str) -> String {
    format!("{PREFIX}spread/{spread}\0")
}

/// The key with the plan of `spread`.
#[must_use]
pub fn spread_plan(spread: &str) -> String {
    format!("{}plan", spread_prefix(spread))
}

/// The lock that one member of `spread` holds.
#[must_use]
pub fn spread_member(spread: &str, slot: u32) -> String {
    format!("{}member/{slot}", spread_prefix(spread))
}

/// The prefix of the locks and keys of a failover group. The default group has an empty name.
#[must_use]
pub fn failover_prefix(group: &str) -> String {
    if group.is_empty() {
        format!("{FAILOVER}/")
    } else {
        // Only a single slash ends the group's name, so two groups never share a lock or a key.
        format!("{FAILOVER}-{}/", group.replace('/', "//"))
    }
}

/// The lock that the primary of `group` holds.
#[must_use]
pub fn failover_primary(group: &str) -> String {
    format!("{}primary", failover_prefix(group))
}

/// The lock that `node` holds while it is ready to become the primary of `group`.
#[must_use]
pub fn failover_ready(group: &str, node: &str) -> String {
    format!("{}ready/{node}", failover_prefix(group))
}

/// The key with the failover record of `group`.
#[must_use]
pub fn failover_record(group: &str) -> String {
    format!("{}record", failover_prefix(group))
}

/// Whether `lock` belongs to a job, or to the primary of a failover group.
#[must_use]
pub fn is_job_or_primary(lock: &str) -> bool {
    lock.starts_with(JOB_PREFIX) || is_primary(lock)
}

/// Whether `lock` belongs to the primary of a failover group.
#[must_use]
pub fn is_primary(lock: &str) -> bool {
    lock.starts_with(FAILOVER) && lock.ends_with("/primary")
}

/// The lock whose holder is nominated as the leader of `cluster`.
#[must_use]
pub fn master_lock(cluster: &str) -> String {
    format!("{PREFIX}master/{cluster}")
}

/// The key in which `registry` lists the addresses of the nodes.
#[must_use]
pub fn registry_addresses(registry: &str) -> String {
    format!("{PREFIX}peers/{registry}/addresses")
}

/// The key in which `registry` records its cluster.
#[must_use]
pub fn registry_creator(registry: &str) -> String {
    format!("{PREFIX}peers/{registry}/creator")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_are_those_that_earlier_releases_stored() {
        assert_eq!(STORE_ID, "\0quorate/store");
        assert_eq!(STATE_CAP, "\0quorate/cap");
        assert_eq!(JOB_INDEX, "\0quorate/jobs");
        assert_eq!(job_lock("mail"), "\0quorate/job/mail");
        assert_eq!(job_record("mail"), "\0quorate/job/mail/runs");
        assert_eq!(job_last_run("mail"), "\0quorate/job/mail/last");
        assert_eq!(job_commands("mail"), "\0quorate/job/mail\0commands");
        assert_eq!(failover_primary(""), "\0quorate/failover/primary");
        assert_eq!(failover_record("eu/db"), "\0quorate/failover-eu//db/record");
        assert_eq!(failover_ready("db", "a"), "\0quorate/failover-db/ready/a");
        assert_eq!(master_lock("shop"), "\0quorate/master/shop");
        assert_eq!(registry_addresses("shop"), "\0quorate/peers/shop/addresses");
        assert_eq!(registry_creator("shop"), "\0quorate/peers/shop/creator");
    }

    #[test]
    fn the_locks_of_jobs_and_primaries_are_told_from_all_others() {
        for lock in [job_lock("mail"), failover_primary(""), failover_primary("db")] {
            assert!(is_job_or_primary(&lock), "{lock:?}");
        }
        for lock in [failover_ready("db", "a"), master_lock("shop"), "db/primary".to_owned()] {
            assert!(!is_job_or_primary(&lock), "{lock:?}");
        }
    }
}
