//! The signals that reach the holder of a lock or its supervisor, with their senders.

use std::io;

use quorate_tokio::StopSignals;
use rustix::process::{Pid, Signal};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use signal_hook::low_level::siginfo::{Cause, Origin};

/// While this exists, these signals do not end the process by themselves: SIGTERM, SIGINT (Ctrl-C), SIGQUIT
/// (Ctrl-\), SIGHUP (a closed terminal) and SIGTSTP (Ctrl-Z).
///
/// The process continues to ignore the signals that its parent ignores, as after `nohup`, and as in the
/// background of a script.
#[derive(Debug)]
pub struct Signals(SignalsInfo<WithOrigin>);

/// A signal that has arrived.
#[derive(Debug)]
pub struct Received {
    /// Which signal it is.
    pub signal: Signal,
    pub(crate) sender: Option<Pid>,
    /// Whether it was typed in the terminal, which sends it to all processes of the foreground group.
    pub is_typed: bool,
}

impl Signals {
    /// Installs the handlers, also for the signals `others`.
    pub fn new(others: &[Signal]) -> io::Result<Self> {
        let ignored = StopSignals::ignored().unwrap_or_else(|| vec![Signal::HUP.as_raw()]);
        let signals = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::HUP, Signal::TSTP];
        let signals = signals.map(Signal::as_raw).into_iter().filter(|raw| !ignored.contains(raw));
        Ok(Self(SignalsInfo::new(signals.chain(others.iter().map(|other| other.as_raw())))?))
    }

    /// The signals that have arrived since the last call.
    pub fn arrived(&mut self) -> impl Iterator<Item = Received> {
        self.0.pending().filter_map(received)
    }

    /// Waits for each signal.
    pub(crate) fn each(&mut self) -> impl Iterator<Item = Received> {
        self.0.forever().filter_map(received)
    }
}

fn received(origin: Origin) -> Option<Received> {
    let signal = Signal::from_named_raw(origin.signal)?;
    let is_key = matches!(signal, Signal::INT | Signal::QUIT | Signal::TSTP);
    let is_typed = is_key && origin.cause == Cause::Kernel;
    let sender = origin.process.and_then(|process| Pid::from_raw(process.pid));
    Some(Received { signal, sender, is_typed })
}
