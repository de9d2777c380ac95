//! The clock of each operating system.

#[cfg(unix)]
pub(crate) fn nanos_since_boot() -> u64 {
    use rustix::time::{ClockId, clock_gettime};

    #[cfg(any(target_os = "linux", target_os = "android"))]
    const BOOT_CLOCK: ClockId = ClockId::Boottime;
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    const BOOT_CLOCK: ClockId = ClockId::Monotonic;

    let time = clock_gettime(BOOT_CLOCK);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    let nanos = u64::try_from(time.tv_nsec).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(nanos)
}

/// The standard library reads the performance counter, which includes suspend, but hides its origin.
#[cfg(windows)]
#[expect(clippy::disallowed_methods, reason = "this is the clock of the drivers")]
pub(crate) fn nanos_since_boot() -> u64 {
    use std::sync::LazyLock;
    use std::time::{Duration, Instant};

    /// As on other systems, a process doesn't start at time zero.
    const UPTIME_AT_START: Duration = Duration::from_secs(1_000);
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);

    u64::try_from((UPTIME_AT_START + START.elapsed()).as_nanos()).unwrap_or(u64::MAX)
}
