//! The signals that ask a process to stop.

use std::io;

use crate::platform::{self, Hangup, Interrupt, Terminate};

/// SIGTERM, SIGINT (Ctrl-C) and SIGHUP (a closed terminal). While this exists, they do not
/// terminate the process by themselves.
///
/// A process that was started with `nohup` continues to ignore SIGHUP. On Windows the signals are Ctrl-C and
/// Ctrl-Break.
#[derive(Debug)]
pub struct StopSignals(Signals);

#[derive(Debug)]
enum Signals {
    Real {
        terminate: Terminate,
        interrupt: Interrupt,
        hangup: Option<Hangup>,
    },
    #[cfg(feature = "simulated")]
    Simulated(crate::simulated::SimulatedHost),
}

impl StopSignals {
    /// Installs the handlers.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with I/O enabled.
    pub fn new() -> io::Result<Self> {
        Self::install(true)
    }

    /// As [`new`](Self::new), but leaves SIGHUP to the program.
    pub fn without_hangup() -> io::Result<Self> {
        Self::install(false)
    }

    fn install(with_hangup: bool) -> io::Result<Self> {
        #[cfg(feature = "simulated")]
        if let Some(host) = crate::simulated::SimulatedHost::current() {
            return Ok(Self(Signals::Simulated(host)));
        }
        let hangup =
            if !with_hangup || Self::ignores_hangup() { None } else { Some(platform::hangup()?) };
        let terminate = platform::terminate()?;
        let interrupt = platform::interrupt()?;
        Ok(Self(Signals::Real { terminate, interrupt, hangup }))
    }

    /// Waits for the next signal.
    ///
    /// # Cancel safety
    ///
    /// Safe: the next call returns a signal that arrived meanwhile.
    pub async fn next(&mut self) {
        let (terminate, interrupt, hangup) = match &mut self.0 {
            Signals::Real { terminate, interrupt, hangup } => (terminate, interrupt, hangup),
            #[cfg(feature = "simulated")]
            Signals::Simulated(host) => return host.stop_signal().await,
        };
        let hangup = async {
            match hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            _ = hangup => {}
        }
    }

    /// Whether the process ignores SIGHUP already, as after `nohup`. Without `/proc` this cannot be
    /// determined, and SIGHUP keeps the action that the process was started with.
    #[must_use]
    pub fn ignores_hangup() -> bool {
        Self::ignored().is_none_or(|ignored| ignored.contains(&1))
    }

    /// The numbers of the signals that the process ignores, as those of its parent. `None` without `/proc`.
    #[must_use]
    pub fn ignored() -> Option<Vec<i32>> {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
        let mask = u64::from_str_radix(mask.trim(), 16).ok()?;
        Some((1..=64).filter(|number| mask >> (number - 1) & 1 == 1).collect())
    }
}
