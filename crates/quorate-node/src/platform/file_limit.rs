//! Raises the limit on open files.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Raises the soft limit of open files to the hard limit. Each connection takes a file descriptor.
///
/// Most systems set the soft limit to 1,024 for programs that use `select`. `quorated` does not.
pub(crate) fn raise() {
    let mut limit = getrlimit(Resource::Nofile);
    // macOS reports no hard limit, but may refuse a soft limit above its `OPEN_MAX`.
    let fallback = if cfg!(target_os = "macos") {
        limit.current.map(|current| current.max(10_240))
    } else {
        None
    };
    limit.current = limit.maximum.or(fallback);
    // After an error the soft limit still applies.
    let _ = setrlimit(Resource::Nofile, limit);
}
