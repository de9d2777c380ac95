//! A measurement, and its transfer from the measuring process.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use crate::subject::Subject;

/// The result of one run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measured {
    pub(crate) events: u64,
    /// CPU time.
    pub(crate) cpu: Duration,
    /// Simulated time.
    pub(crate) simulated: Duration,
    /// The share of lost messages.
    pub(crate) loss: f64,
    /// The number of seeds.
    pub(crate) runs: u64,
}

impl Measured {
    pub(crate) fn events_per_second(&self) -> f64 {
        self.events as f64 / self.cpu.as_secs_f64()
    }

    /// The CPU time per event, in nanoseconds.
    pub(crate) fn event_nanos(&self) -> f64 {
        self.cpu.as_nanos() as f64 / self.events as f64
    }

    /// Simulated seconds per second of CPU time.
    pub(crate) fn pace(&self) -> f64 {
        self.simulated.as_secs_f64() / self.cpu.as_secs_f64()
    }

    pub(crate) fn to_line(self) -> String {
        serde_json::to_string(&self).expect("numbers can be written")
    }
}

/// Measures `subject` once, in a new process of `program`.
///
/// # Errors
///
/// If the process fails or prints an invalid result.
pub(crate) fn in_a_process(
    program: &Path,
    subject: Subject,
    flags: &[(&str, u64)],
) -> Result<Measured, String> {
    let mut command = Command::new(program);
    command.args(["--once", &subject.flag()]).stderr(Stdio::inherit());
    for (flag, value) in flags {
        command.args([*flag, &value.to_string()]);
    }
    let output = command.output().map_err(|error| format!("{}: {error}", program.display()))?;
    if !output.status.success() {
        return Err(format!("{}: {}", subject.name(), output.status));
    }
    serde_json::from_slice(&output.stdout).map_err(|error| format!("{}: {error}", subject.name()))
}

/// The CPU time of this process so far. It comes directly from the kernel, because madsim
/// replaces the clock of the C library.
pub(crate) fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
