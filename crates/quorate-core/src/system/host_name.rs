//! The name of this machine.

/// The host name, if the system tells it. A simulated machine has none, so that a seed runs the same everywhere.
#[must_use]
pub fn host_name() -> Option<String> {
    #[cfg(feature = "simulated")]
    if crate::system::simulated::of_machine(|_| ()).is_some() {
        return None;
    }
    // Services seldom have `HOSTNAME` in their environment.
    let sources = [
        std::env::var("HOSTNAME").ok(),
        std::env::var("COMPUTERNAME").ok(),
        std::fs::read_to_string("/proc/sys/kernel/hostname").ok(),
    ];
    sources.into_iter().flatten().map(|name| name.trim().to_owned()).find(|name| !name.is_empty())
}
