//! `bench replication`: the cost of one, two or three copies of a write, compared with Redis and
//! PostgreSQL.

use std::time::Duration;

use clap::{Args, ValueEnum};
use quorate_bench_report::say;
use quorate_core::Durability;

use crate::load::{Copies, Work};
use crate::machine_limits::MachineLimits;
use crate::redis::Writes;
use crate::replicated_system::ReplicatedSystem;
use crate::report::{self, Cell, PausedComparison, Row, describe_load, progress};
use crate::system::{Load, Protocol, Target};
use crate::{postgres, programs};

/// Writes that wait for copies on other nodes, compared with Redis and PostgreSQL
///
/// Three processes of each system run on 127.0.0.1 with new data directories: a leader and two
/// replicas. The directories are below $TMPDIR, which must be on a real disk. Each load runs on all
/// systems in turn, for several rounds, so that other activity of the machine affects all systems.
/// Ratios compare measurements of the same round. The table shows their median, minimum and
/// maximum.
///
/// A put waits for the leader alone, for a majority, or for all nodes:
///
///   quorate      level `eventual`   level `quorum`   level `strong`
///   Redis        SET                SET, WAIT 1      SET, WAIT 2
///   PostgreSQL   ''                 'ANY 1 (..)'     'ANY 2 (..)'     in `synchronous_standby_names`
///
/// quorate and PostgreSQL write to the disk of each copy before they answer. Redis does so only
/// with `appendfsync always`. It is measured with this setting and in memory, where a power failure
/// loses acknowledged writes. quorate is also measured with `--durability memory`. The column
/// "waited for" shows the guarantee of an answer. Ratios compare only systems with the same kind of
/// storage.
///
/// With a pipeline, a client sends many puts at once, and the next ones after all answers. The
/// latency of all these puts is that of the slowest one. Each put has its own acknowledgement.
/// Redis blocks a connection during WAIT, so it is measured a second time with a single WAIT for
/// all puts.
///
/// Each client has its own connection. quorate is measured over its client protocol.
///
/// The load `hold` pauses one of the two replicas with SIGSTOP, while clients write at level
/// `quorum`. It shows the effect of a hanging node on writes that do not need it.
///
/// Systems that are not installed (Debian: redis-server, postgresql) are missing in the tables, and
/// a message says so. As root, PostgreSQL runs as the user `postgres`.
#[derive(Debug, Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  cargo xtask bench replication                           everything; about twelve minutes
  cargo xtask bench replication --seconds 1 --rounds 1    a quick run
  cargo xtask bench replication --loads many --levels strong   one row
  cargo xtask bench replication --loads hold              a hanging replica
  cargo xtask bench replication --alone --loads many      only quorate, for profiling"
)]
pub(crate) struct Bench {
    /// Number of clients for the loads `many`, `pipeline` and `hold`.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// Number of concurrent puts per client for the load `pipeline`.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    pipeline: u64,
    /// Number of keys. All keys are written before the measurements.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Consistency levels of the puts.
    #[arg(
        long,
        value_name = "LIST",
        value_delimiter = ',',
        default_value = "eventual,quorum,strong"
    )]
    levels: Vec<Level>,
    /// Loads to run.
    #[arg(
        long,
        value_name = "LIST",
        value_delimiter = ',',
        default_value = "one,many,pipeline,hold"
    )]
    loads: Vec<Loads>,
    /// Duration of each measurement in seconds, after a warm-up of one second.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    /// Measure only quorate.
    #[arg(long)]
    alone: bool,
}

/// The levels of quorate. The help text lists the equivalent settings of the other systems.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Level {
    /// The leader alone.
    Eventual,
    /// A majority.
    Quorum,
    /// All nodes.
    Strong,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Loads {
    /// One client, one put at a time.
    One,
    /// Many clients, one put at a time each.
    Many,
    /// Many clients, many concurrent puts each.
    Pipeline,
    /// Many clients, while a replica hangs.
    Hold,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let probe =
            MachineLimits::take().map_err(|error| format!("cannot measure the disk: {error}"))?;
        report::print_machine_limits(&probe);
        let systems = self.systems().await?;
        say(&format!("{} keys, values of 256 bytes", self.keys));
        for system in systems.iter().filter(|system| system.offers(Work::Put, Copies::All)) {
            system.wait_for_replicas().await?;
            system.fill(self.keys).await?;
        }
        self.compare(&systems).await?;
        if self.loads.contains(&Loads::Hold) {
            self.compare_paused(&systems).await?;
        }
        Ok(())
    }

    /// Starts the systems. quorate is the first one.
    async fn systems(&self) -> Result<Vec<ReplicatedSystem>, String> {
        let mut systems = vec![
            ReplicatedSystem::quorate(Durability::Fsync)?,
            ReplicatedSystem::quorate(Durability::Memory)?,
        ];
        if self.alone {
            return Ok(systems);
        }
        match programs::find("redis-server") {
            Some(binary) => {
                for writes in [Writes::Nothing, Writes::Always] {
                    systems.extend(ReplicatedSystem::redis(&binary, writes)?);
                }
            }
            None => skipped("Redis", "redis-server"),
        }
        match postgres::directory() {
            Some(directory) => {
                systems.push(ReplicatedSystem::postgres(&directory, self.clients.into()).await?);
            }
            None => skipped("PostgreSQL", "postgresql"),
        }
        Ok(systems)
    }

    /// Measures every load on every system that supports it.
    async fn compare(&self, systems: &[ReplicatedSystem]) -> Result<(), String> {
        let loads = self.compared();
        let mut rows: Vec<Row> = loads.iter().map(|load| row(load, systems)).collect();
        let bar = progress(rows.len() * systems.len() * self.rounds);
        for round in 1..=self.rounds {
            for (row, load) in rows.iter_mut().zip(&loads) {
                for (system, cell) in systems.iter().zip(&mut row.cells) {
                    bar.set_message(format!("{}: {}, round {round}", cell.system, row.load));
                    if system.offers(load.work, load.copies) {
                        cell.rounds.push(system.measure(*load).await?);
                    }
                    bar.inc(1);
                }
            }
        }
        bar.finish_and_clear();
        if !rows.is_empty() {
            report::print(&rows);
        }
        Ok(())
    }

    /// Measures a load with all nodes running, and with one replica paused.
    async fn compare_paused(&self, systems: &[ReplicatedSystem]) -> Result<(), String> {
        let load = self.load(Work::Put, self.clients.into(), Copies::Majority);
        let systems: Vec<&ReplicatedSystem> =
            systems.iter().filter(|system| system.offers(load.work, load.copies)).collect();
        let new = |system: &&ReplicatedSystem| PausedComparison {
            well: cell(&load, system),
            held: cell(&load, system),
        };
        let mut holds: Vec<PausedComparison> = systems.iter().map(new).collect();
        let bar = progress(2 * systems.len() * self.rounds);
        for round in 1..=self.rounds {
            for (system, PausedComparison { well, held }) in systems.iter().zip(&mut holds) {
                bar.set_message(format!("{}: all running, round {round}", system.name));
                well.rounds.push(system.measure(load).await?);
                bar.inc(1);
                bar.set_message(format!("{}: one paused, round {round}", system.name));
                held.rounds.push(system.measure_held(load).await?);
                bar.inc(1);
            }
        }
        bar.finish_and_clear();
        report::print_paused(&describe_load(load.work, load.clients), &holds);
        Ok(())
    }

    /// The loads that are compared between systems, in the order of the table.
    fn compared(&self) -> Vec<Load> {
        let clients = self.clients.into();
        let mut loads = Vec::new();
        for shape in &self.loads {
            let (work, clients) = match shape {
                Loads::One => (Work::Put, 1),
                Loads::Many => (Work::Put, clients),
                Loads::Pipeline => (Work::Puts(self.pipeline), clients),
                Loads::Hold => continue,
            };
            for level in &self.levels {
                let copies = match level {
                    Level::Eventual => Copies::One,
                    Level::Quorum => Copies::Majority,
                    Level::Strong => Copies::All,
                };
                loads.push(self.load(work, clients, copies));
            }
        }
        loads
    }

    const fn load(&self, work: Work, clients: usize, copies: Copies) -> Load {
        Load {
            protocol: Protocol::Native,
            work,
            copies,
            clients,
            keys: self.keys,
            connections: clients,
            target: Target::Leader,
            warm_up: WARM_UP,
            measured: Duration::from_secs(self.seconds),
        }
    }
}

fn row(load: &Load, systems: &[ReplicatedSystem]) -> Row {
    let describe_load = describe_load(load.work, load.clients);
    Row { load: describe_load, cells: systems.iter().map(|system| cell(load, system)).collect() }
}

fn cell(load: &Load, system: &ReplicatedSystem) -> Cell {
    Cell {
        system: system.name.clone(),
        waited: system.waited(load.copies),
        in_memory: system.is_in_memory(),
        rounds: Vec::new(),
    }
}

fn skipped(system: &str, package: &str) {
    say(&format!(
        "\n*** {system} is not installed (Debian: {package}), so the tables below do not contain \
         it. ***\n"
    ));
}

/// Long enough for connections and caches.
const WARM_UP: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        bench: Bench,
    }

    fn compared(flags: &[&str]) -> Vec<(Work, usize, Copies)> {
        let flags = ["bench"].iter().chain(flags);
        let cli = Cli::try_parse_from(flags).expect("the flags are good");
        let loads = cli.bench.compared();
        loads.into_iter().map(|load| (load.work, load.clients, load.copies)).collect()
    }

    #[test]
    fn each_load_runs_at_each_level() {
        let all = compared(&[]);
        assert_eq!(all.len(), 9);
        assert_eq!(all[0], (Work::Put, 1, Copies::One));
        assert_eq!(all[8], (Work::Puts(16), 64, Copies::All));
        let flags = ["--loads", "many,hold", "--levels", "strong", "--clients", "8"];
        assert_eq!(compared(&flags), [(Work::Put, 8, Copies::All)]);
    }
}
