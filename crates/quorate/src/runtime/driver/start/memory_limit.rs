//! Finds out how much memory a node may use.

use std::fs;
use std::path::Path;

use quorate_config::Config;

/// `limits.memory_bytes`, or else the limit of the machine or the container, in bytes. `None` if there is none.
pub(super) fn memory_limit(config: &Config) -> Option<u64> {
    if !config.state.enabled || config.cluster.witness {
        return None;
    }
    match config.limits.memory_bytes {
        Some(0) => None,
        Some(bytes) => Some(bytes),
        // A simulated run must not depend on the machine that it runs on.
        None if quorate_tokio::internal::simulated_disk().is_some() => None,
        None => detect(Path::new("/")),
    }
}

/// The memory for the requests in progress, in bytes, on each of the API and the cluster port. A request takes several times
/// its size while it is parsed and replicated.
#[must_use]
pub fn request_bytes_max(config: &Config) -> usize {
    let share = memory_limit(config).map_or(u64::MAX, |bytes| bytes / 16);
    share.clamp(8 << 20, 128 << 20) as usize
}

/// The lowest of the machine's memory and the limits of this process's cgroups, in bytes; `None` except on Linux.
fn detect(root: &Path) -> Option<u64> {
    let read = |path: &Path| fs::read_to_string(root.join(path)).unwrap_or_default();
    let meminfo = read(Path::new("proc/meminfo"));
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let mut lowest = total.trim_end_matches("kB").trim().parse::<u64>().ok()? << 10;
    for line in read(Path::new("proc/self/cgroup")).lines() {
        let (mount, file, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // The limit may be on any ancestor, and a container may see its own group as the root.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let limit = read(&Path::new(mount).join(group).join(file));
            lowest = lowest.min(limit.trim().parse().unwrap_or(u64::MAX));
        }
    }
    Some(lowest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_with(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        detect(root.path())
    }

    #[test]
    fn requests_get_a_sixteenth_of_a_small_memory() {
        for (limit, mebibytes) in [("64MiB", 8), ("256MiB", 16), ("8GiB", 128), ("0", 128)] {
            let config = Config::builder().enable_state().option("limits.memory_bytes", limit);
            assert_eq!(request_bytes_max(&config.build().unwrap()), mebibytes << 20, "{limit}");
        }
    }

    #[test]
    fn the_lowest_limit_of_the_machine_and_the_cgroups_counts() {
        let machine = ("proc/meminfo", "MemTotal:        4096 kB\nMemFree:  1 kB\n");
        assert_eq!(limit_with(&[]), None);
        assert_eq!(limit_with(&[machine]), Some(4 << 20));

        let service = ("proc/self/cgroup", "0::/a.slice/b.service\n");
        let own = ("sys/fs/cgroup/a.slice/b.service/memory.max", "max\n");
        let parent = ("sys/fs/cgroup/a.slice/memory.max", "1000\n");
        assert_eq!(limit_with(&[machine, service, own]), Some(4 << 20));
        assert_eq!(limit_with(&[machine, service, own, parent]), Some(1_000));

        let container = ("proc/self/cgroup", "5:cpu:/docker/1\n4:memory:/docker/1\n");
        let root = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "2000\n");
        assert_eq!(limit_with(&[machine, container, root]), Some(2_000));
    }
}
