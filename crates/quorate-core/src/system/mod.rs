//! The clocks and the entropy of the operating system, and their simulated replacement. Only drivers use them, because
//! the protocols take time and randomness as inputs.

#[cfg(feature = "boot-clock")]
pub(crate) mod boot_clock;
#[cfg(feature = "boot-clock")]
pub(crate) mod host_name;
#[cfg(feature = "boot-clock")]
pub(crate) mod paused_clock;
#[cfg(feature = "boot-clock")]
pub(crate) mod platform_clock;
#[cfg(feature = "simulated")]
pub(crate) mod simulated;
#[cfg(feature = "boot-clock")]
pub(crate) mod wall_clock_and_entropy;
