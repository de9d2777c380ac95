//! CPU time and memory of processes, from `/proc`.

use std::fs;

/// The CPU time of a process so far, in seconds; zero without `/proc`.
#[must_use]
pub fn cpu_seconds(pid: u32) -> f64 {
    CpuTimes::of(pid).map_or(0.0, |times| times.own as f64 / TICKS_PER_SECOND)
}

/// The CPU time of a node so far, in seconds, including running and ended child processes.
#[must_use]
pub fn node_cpu_seconds(pid: u32) -> f64 {
    let mut process_tree = process_tree(pid);
    loop {
        let times = process_tree.iter().filter_map(|pid| CpuTimes::of(*pid));
        let ticks: u64 = times.map(|times| times.own + times.ended).sum();
        // A child that ends during the loop may be counted twice or not at all, so the loop
        // repeats.
        let now = self::process_tree(pid);
        if now == process_tree {
            return ticks as f64 / TICKS_PER_SECOND;
        }
        process_tree = now;
    }
}

/// The memory of a node in MiB: the private memory of all its processes, and their shared memory
/// once. Zero without `/proc`.
#[must_use]
pub fn memory_mib(pid: u32) -> f64 {
    let mut own = 0;
    let mut shared = 0;
    for pid in process_tree(pid) {
        let text = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        own += kib(&text, "RssAnon:");
        shared = shared.max(kib(&text, "RssFile:") + kib(&text, "RssShmem:"));
    }
    (own + shared) as f64 / 1024.0
}

/// The private memory of this process in MiB, without the servers that it has started. Zero without `/proc`.
#[must_use]
pub fn own_memory_mib() -> f64 {
    let text = fs::read_to_string("/proc/self/status").unwrap_or_default();
    kib(&text, "RssAnon:") as f64 / 1024.0
}

/// The most memory that a process has ever used, in MiB. Zero without `/proc`.
#[must_use]
pub fn peak_memory_mib(pid: u32) -> f64 {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    kib(&text, "VmHWM:") as f64 / 1024.0
}

/// A process and its children. PostgreSQL has a process for each client.
#[must_use]
pub fn process_tree(pid: u32) -> Vec<u32> {
    let all = fs::read_dir("/proc").into_iter().flatten().flatten();
    let all = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let children = all.filter(|other| CpuTimes::of(*other).is_some_and(|it| it.parent == pid));
    let mut process_tree: Vec<u32> = children.chain([pid]).collect();
    process_tree.sort_unstable();
    process_tree
}

/// The parent and the CPU times of a process, in ticks.
#[derive(Debug, PartialEq, Eq)]
struct CpuTimes {
    parent: u32,
    own: u64,
    /// The time of ended child processes.
    ended: u64,
}

impl CpuTimes {
    fn of(pid: u32) -> Option<Self> {
        Self::parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    fn parse(stat: &str) -> Option<Self> {
        // The name in parentheses may hold spaces.
        let (_, behind) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = behind.split_whitespace().collect();
        let ticks = |at: usize| fields.get(at)?.parse::<u64>().ok();
        Some(Self {
            parent: fields.get(1)?.parse().ok()?,
            own: ticks(11)? + ticks(12)?,
            ended: ticks(13)? + ticks(14)?,
        })
    }
}

/// The number after `name` in the text of a `status` file.
fn kib(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

/// `USER_HZ`, the same on every Linux that Rust runs on.
const TICKS_PER_SECOND: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_times_are_parsed_after_any_name() {
        let stat = "12 (a ) b) S 7 12 12 0 -1 4194560 90 0 0 0 30 4 5 6 20 0 1 0 99 1 1\n";
        assert_eq!(CpuTimes::parse(stat), Some(CpuTimes { parent: 7, own: 34, ended: 11 }));
        assert_eq!(CpuTimes::parse("12 (cut off"), None);
    }

    #[test]
    fn memory_is_read_by_its_name() {
        let status = "VmRSS:\t  900 kB\nRssAnon:\t     620 kB\nRssFile:\t  280 kB\n";
        assert_eq!([kib(status, "RssAnon:"), kib(status, "RssShmem:")], [620, 0]);
    }
}
