//! The names of this machine and this process.

/// What operators see for a process without a node, in locks, jobs and logs: its host and its process ID.
#[must_use]
pub fn process_name() -> Option<String> {
    Some(format!("{}:{}", host_name()?, std::process::id()))
}

/// The host name, if the system tells it. A simulated machine has none, so that a seed runs the same everywhere.
#[must_use]
pub fn host_name() -> Option<String> {
    #[cfg(feature = "simulated")]
    if crate::system::simulated::of_machine(|_| ()).is_some() {
        return None;
    }
    // Services seldom have `HOSTNAME` in their environment.
    std::env::var("HOSTNAME").ok().filter(|name| !name.is_empty()).or_else(of_system)
}

#[cfg(unix)]
fn of_system() -> Option<String> {
    rustix::system::uname().nodename().to_str().ok().map(str::to_owned)
}

#[cfg(not(unix))]
fn of_system() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}
