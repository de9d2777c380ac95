//! The names of a job's lock and records. They begin with a NUL, so users cannot take them.

/// The names of all jobs, as a JSON list. A lock service cannot list its keys.
pub(super) const INDEX: &str = "\0quorate/jobs";

pub(super) fn lock(job: &str) -> String {
    format!("\0quorate/job/{job}")
}

pub(super) fn record(job: &str) -> String {
    format!("\0quorate/job/{job}/runs")
}

/// When the last run of a periodic job began. Older releases know only this key of such a job.
pub(super) fn last(job: &str) -> String {
    format!("\0quorate/job/{job}/last")
}

/// Commands have a key of their own, because an older holder drops unknown fields and repeats its run after a foreign write.
pub(super) fn commands(job: &str) -> String {
    format!("\0quorate/job/{job}\0commands")
}

/// The owner of a job's lock: the node if it is known, and two numbers that make the owner unique.
pub(super) fn owner(node: Option<&str>, instance: u64, number: u64) -> String {
    format!("{}{instance:x}/{number}", node.map_or_else(String::new, |node| format!("{node}/")))
}

pub(super) fn node_of(owner: &str) -> Option<&str> {
    owner.rsplitn(3, '/').nth(2)
}
