//! Finds out how much memory a node may use.

use std::fs;
use std::path::Path;

use quorate_config::Config;

/// The memory limit for the state, in bytes; `None` if there is no limit, or no state.
pub(super) fn memory_limit(config: &Config) -> Option<u64> {
    let has_state = config.state.enabled && !config.cluster.witness;
    if has_state { process_limit(config) } else { None }
}

/// `limits.memory_bytes`, or else the limit of the machine or the container, in bytes. `None` if there is none.
fn process_limit(config: &Config) -> Option<u64> {
    match config.limits.memory_bytes {
        Some(0) => None,
        Some(bytes) => Some(bytes),
        // A simulated run must not depend on the machine that it runs on.
        None if quorate_tokio::internal::simulated_disk().is_some() => None,
        None => detect(Path::new("/")),
    }
}

/// The memory for requests and responses, in bytes, on each of the API and the cluster port. A request takes several times
/// its size while it is parsed and replicated.
#[must_use]
pub fn request_bytes_max(config: &Config) -> usize {
    let share = process_limit(config).map_or(u64::MAX, |bytes| bytes / 16);
    share.clamp(8 << 20, 128 << 20) as usize
}

/// The memory for the connections of the API, in bytes.
#[must_use]
pub fn connection_bytes_max(config: &Config) -> u64 {
    process_limit(config).map_or(u64::MAX, |bytes| bytes / 8).max(8 << 20)
}

/// The lowest limit that can be read, of the machine and of this process's cgroups, in bytes; `None` except on Linux.
fn detect(root: &Path) -> Option<u64> {
    let machine = field(&root.join("proc/meminfo"), "MemTotal:").map(|kibibytes| kibibytes << 10);
    let mut limits = vec![machine];
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    // The limit may be on any ancestor, and a container may see its own group as the root.
    for group in own_group(&groups, "").ancestors() {
        let folder = root.join("sys/fs/cgroup").join(group);
        limits.push(field(&folder.join("memory.max"), ""));
        // The kernel throttles a process above this limit, so much that a node seems dead.
        limits.push(field(&folder.join("memory.high"), ""));
    }
    for group in own_group(&groups, "memory").ancestors() {
        let folder = root.join("sys/fs/cgroup/memory").join(group);
        limits.push(field(&folder.join("memory.limit_in_bytes"), ""));
        // This includes the ancestors that a container doesn't see.
        limits.push(field(&folder.join("memory.stat"), "hierarchical_memory_limit"));
    }
    limits.into_iter().flatten().min()
}

/// The process's group for `controller` in `/proc/self/cgroup`, or else the root. cgroup v2 has an empty controller.
fn own_group<'a>(groups: &'a str, controller: &str) -> &'a Path {
    let group = groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then_some(group)
    });
    Path::new(group.unwrap_or_default().trim_start_matches('/'))
}

/// The number in the line of `file` that begins with `name`.
fn field(file: &Path, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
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

        let high = ("sys/fs/cgroup/a.slice/b.service/memory.high", "900\n");
        assert_eq!(limit_with(&[machine, service, own, parent, high]), Some(900));
        let hidden = ("sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 800\n");
        assert_eq!(limit_with(&[machine, container, root, hidden]), Some(800));
    }

    #[test]
    fn a_file_that_cannot_be_read_hides_no_other_limit() {
        assert_eq!(limit_with(&[("sys/fs/cgroup/memory.max", "1000\n")]), Some(1_000));
        let shared = ("proc/self/cgroup", "4:cpu,memory:/task\n");
        let task = ("sys/fs/cgroup/memory/task/memory.limit_in_bytes", "2000\n");
        assert_eq!(limit_with(&[shared, task]), Some(2_000));
    }
}
