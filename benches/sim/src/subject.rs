//! The subjects of the measurements: the exchange in each simulator, and whole nodes.

#[cfg(not(madsim))]
use std::time::Duration;

use clap::ValueEnum;
#[cfg(not(madsim))]
use quorate_sim::cluster::{Profile, run_seed};

use crate::exchange::{self, Setting};
use crate::measure::{Measured, cpu_time};

/// The subject of a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Subject {
    /// The exchange in quorate's simulator.
    Quorate,
    /// The exchange in turmoil.
    Turmoil,
    /// The exchange in madsim.
    Madsim,
    /// The messages of the exchange, without a simulator.
    Messages,
    /// The whole node, in short runs with many faults.
    Short,
    /// The whole node, in long runs.
    Long,
}

impl Subject {
    /// The subjects that run the exchange. The others are compared with the first one.
    pub(crate) const EXCHANGES: [Self; 4] =
        [Self::Quorate, Self::Turmoil, Self::Madsim, Self::Messages];

    /// The subjects that run whole nodes.
    pub(crate) const CLUSTERS: [Self; 2] = [Self::Short, Self::Long];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Quorate => "quorate-sim",
            Self::Turmoil => "turmoil",
            Self::Madsim => "madsim",
            Self::Messages => "the messages alone",
            Self::Short => "short: seconds with many faults",
            Self::Long => "long: minutes with fewer",
        }
    }

    /// The name on the command line.
    pub(crate) fn flag(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Runs the subject once, in this process.
    ///
    /// # Errors
    ///
    /// If this build does not contain the subject, or if a node violated an invariant.
    pub(crate) fn measure(self, setting: &Setting, seeds: u64) -> Result<Measured, String> {
        match self {
            #[cfg(not(madsim))]
            Self::Quorate => Ok(of_exchange(setting, exchange::in_quorate)),
            #[cfg(not(madsim))]
            Self::Turmoil => Ok(of_exchange(setting, exchange::in_turmoil)),
            #[cfg(madsim)]
            Self::Madsim => Ok(of_exchange(setting, exchange::in_madsim)),
            Self::Messages => Ok(of_exchange(setting, exchange::without_simulator)),
            #[cfg(not(madsim))]
            Self::Short => of_cluster(Profile::short(), setting.seed, seeds),
            #[cfg(not(madsim))]
            Self::Long => of_cluster(Profile::long(), setting.seed, seeds.div_ceil(50)),
            #[cfg(not(madsim))]
            Self::Madsim => Err("madsim needs a build with `--cfg madsim`".to_owned()),
            #[cfg(madsim)]
            Self::Quorate | Self::Turmoil | Self::Short | Self::Long => {
                Err(format!("not in a build with `--cfg madsim` ({seeds} seeds)"))
            }
        }
    }
}

fn of_exchange(setting: &Setting, run: fn(&Setting) -> exchange::Tally) -> Measured {
    let begun = cpu_time();
    let tally = run(setting);
    let cpu = cpu_time() - begun;
    let events = tally.events();
    let loss = tally.loss();
    Measured { events, cpu, simulated: setting.duration(), loss, runs: 1 }
}

/// Runs `seeds` simulations of five whole nodes, with all faults and invariants.
#[cfg(not(madsim))]
fn of_cluster(mut profile: Profile, seed: u64, seeds: u64) -> Result<Measured, String> {
    profile.swarm.nodes = (exchange::NODES, exchange::NODES);
    let begun = cpu_time();
    let mut events = 0;
    let mut nanos = 0;
    for seed in seed..seed + seeds {
        let outcome = run_seed(seed, &profile);
        if let Some(failure) = outcome.failure {
            return Err(format!("seed {seed} violated {}: {}", failure.invariant, failure.message));
        }
        events += outcome.events;
        nanos += outcome.nanos;
    }
    let cpu = cpu_time() - begun;
    let simulated = Duration::from_nanos(nanos);
    Ok(Measured { events, cpu, simulated, loss: 0.0, runs: seeds })
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn the_whole_node_runs() {
        let setting = Setting { every: Duration::from_millis(1), times: 1, seed: 7 };
        let measured = Subject::Short.measure(&setting, 3).unwrap();
        assert_eq!(measured.runs, 3);
        assert!(measured.events > 3_000 && measured.simulated > Duration::from_secs(9));
    }
}
