//! The clock, the date and the randomness of a simulated machine.

use std::cell::RefCell;
use std::time::Duration;

use crate::rng::Rng;
use crate::time::Instant;

/// The clocks and the randomness that a simulated machine gives to its processes.
#[derive(Debug, Clone)]
pub struct SimulatedMachine {
    /// The time of [`BootClock`](crate::BootClock).
    pub now: Instant,
    /// The result of [`since_1970`](crate::since_1970).
    pub since_1970: Duration,
    /// The source of [`entropy`](crate::entropy).
    pub rng: Rng,
}

thread_local! {
    static MACHINE: RefCell<Option<SimulatedMachine>> = const { RefCell::new(None) };
}

impl SimulatedMachine {
    /// Runs `process` on this machine. Until it returns, the current thread uses the machine's clocks and randomness.
    pub fn run<T>(&mut self, process: impl FnOnce() -> T) -> T {
        /// Writes the machine's state back, even after a panic.
        struct Running<'a>(&'a mut SimulatedMachine);
        impl Drop for Running<'_> {
            fn drop(&mut self) {
                if let Some(machine) = MACHINE.take() {
                    *self.0 = machine;
                }
            }
        }
        MACHINE.set(Some(self.clone()));
        let _running = Running(self);
        process()
    }
}

/// Reads from the simulated machine of this thread; `None` on a real one.
pub(crate) fn of_machine<T>(read: impl FnOnce(&mut SimulatedMachine) -> T) -> Option<T> {
    MACHINE.with_borrow_mut(|machine| machine.as_mut().map(read))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::boot_clock::BootClock;
    use crate::system::wall_clock_and_entropy::{entropy, since_1970};
    use crate::time::Clock as _;

    #[test]
    fn a_process_reads_its_own_machine() {
        let rng = Rng::seeded(7);
        let now = Instant::from_millis(5);
        let date = Duration::from_secs(9);
        let mut machine = SimulatedMachine { now, since_1970: date, rng: rng.clone() };
        let read = || (BootClock.now(), since_1970(), entropy());
        let mut expected = rng;
        let first = machine.run(read);
        assert_eq!(first, (now, date, expected.next_u64()));
        assert_eq!(machine.run(entropy), expected.next_u64(), "the randomness goes on");
        assert!(since_1970() > date, "the thread is on a real machine again");
    }
}
