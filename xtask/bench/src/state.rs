//! `bench state`: puts, linearizable reads and compare-and-swap, compared with etcd.

use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::comparison::Comparison;
use crate::load::Work;
use crate::machine_limits::MachineLimits;
use crate::report::{self, Cell, Row, describe_load, progress};
use crate::system::{Load, Protocol, System, Target};
use quorate_bench_report::{peak_memory_mib, say};

/// Durable writes, linearizable reads and compare-and-swap, compared with etcd
///
/// Three processes of each system run on 127.0.0.1 with new data directories and default settings.
/// The directories are below $TMPDIR, which must be on a real disk. Each load runs on both systems
/// in turn, for several rounds, so that other activity of the machine affects both. Ratios compare
/// measurements of the same round. The table shows their median, minimum and maximum.
///
/// A client has one connection and sends one request at a time. quorate is measured over its client
/// protocol and over its HTTP API, etcd over gRPC. The client protocol and gRPC carry many calls on
/// one connection, which saves much work. So both are measured a second time with all clients on
/// one connection, like the tasks of one program. One thread runs all clients.
///
/// Puts and gets use random keys. A compare-and-swap uses the client's own key, so it always
/// succeeds. In an update, all clients increment one key over one connection: with a collection in
/// quorate, and with a compare-and-swap loop in etcd. Any error ends the benchmark.
///
/// Without etcd in the PATH its rows are missing, and a message says so.
#[derive(Debug, Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  cargo xtask bench state                              a full run
  cargo xtask bench state --clients 64 --loads put     one row
  cargo xtask bench state --beside old/quorated        compare with an earlier build
  cargo xtask bench state --alone --seconds 20         a long load, for profiling"
)]
pub(crate) struct Bench {
    /// Numbers of concurrent clients for puts: one row each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,64,256")]
    clients: Vec<usize>,
    /// Numbers of concurrent clients for the other loads: one row each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,64,256")]
    other_clients: Vec<usize>,
    /// Measure quorate only over HTTP, for builds without the client protocol.
    #[arg(long)]
    http: bool,
    /// Number of keys. All keys are written before the measurements.
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    keys: u64,
    /// Loads to run.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "put,get,cas,update")]
    loads: Vec<Loads>,
    /// Duration of each measurement in seconds, after a warm-up of one second.
    #[arg(long, value_name = "N", default_value_t = 5)]
    seconds: u64,
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    /// Distribute the clients over the three nodes. By default all connect to the leader.
    #[arg(long)]
    spread: bool,
    /// Connect all clients to one follower.
    #[arg(long, conflicts_with = "spread")]
    follower: bool,
    #[command(flatten)]
    beside: Comparison,
}

/// The loads by their short names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Loads {
    Put,
    Get,
    Cas,
    Update,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let probe =
            MachineLimits::take().map_err(|error| format!("cannot measure the disk: {error}"))?;
        report::print_machine_limits(&probe);
        let (target, place) = if self.spread {
            (Target::All, "distributed over three nodes")
        } else if self.follower {
            (Target::Follower, "connected to a follower")
        } else {
            (Target::Leader, "connected to the leader")
        };
        say(&format!("clients of all systems: {place}; {} keys, values of 256 bytes", self.keys));
        let systems = self.beside.systems().await?;
        let mut contestants = contestants(&systems);
        if self.http {
            contestants.retain(|contestant| contestant.protocol != Protocol::Native);
        }
        let mut rows = self.rows(&contestants);
        let bar = progress(rows.len() * contestants.len() * self.rounds);
        for system in &systems {
            bar.set_message(format!("{}: filling", system.name));
            system.fill(self.keys).await?;
        }
        let filled: Vec<f64> = systems.iter().map(peak_mib).collect();
        for round in 1..=self.rounds {
            for (row, (work, clients)) in rows.iter_mut().zip(self.works()) {
                for (contestant, cell) in contestants.iter().zip(&mut row.cells) {
                    bar.inc(1);
                    if work == Work::Update && !contestant.shares {
                        continue;
                    }
                    bar.set_message(format!("{}: {}, round {round}", cell.system, row.load));
                    let load = Load {
                        protocol: contestant.protocol,
                        work,
                        clients,
                        keys: self.keys,
                        connections: if contestant.shares { 1 } else { clients },
                        target,
                        warm_up: WARM_UP,
                        measured: Duration::from_secs(self.seconds),
                    };
                    cell.rounds.push(contestant.system.measure(load).await?);
                }
            }
        }
        bar.finish_and_clear();
        report::print(&rows);
        for (system, filled) in systems.iter().zip(filled) {
            let name = &system.name;
            let at_end = peak_mib(system);
            say(&format!(
                "{name}: a node used at most {filled:.0} MiB until all keys were written, and {at_end:.0} MiB overall"
            ));
        }
        Ok(())
    }

    /// The kind of request and the number of clients of each row.
    fn works(&self) -> Vec<(Work, usize)> {
        let works = |load: &Loads| {
            let (work, clients) = match load {
                Loads::Put => (Work::Put, &self.clients),
                Loads::Get => (Work::Get, &self.other_clients),
                Loads::Cas => (Work::Swap, &self.other_clients),
                Loads::Update => (Work::Update, &self.other_clients),
            };
            clients.iter().map(move |clients| (work, *clients)).collect::<Vec<_>>()
        };
        self.loads.iter().flat_map(works).collect()
    }

    fn rows(&self, contestants: &[Contestant<'_>]) -> Vec<Row> {
        let row = |(work, clients)| {
            let cell = |contestant: &Contestant<'_>| Cell {
                system: contestant.name.clone(),
                waited: waited(work).to_owned(),
                in_memory: false,
                rounds: Vec::new(),
            };
            Row {
                load: describe_load(work, clients),
                cells: contestants.iter().map(cell).collect(),
            }
        };
        self.works().into_iter().map(row).collect()
    }
}

fn peak_mib(system: &System) -> f64 {
    system.pids().into_iter().map(peak_memory_mib).fold(0.0, f64::max)
}

const fn waited(work: Work) -> &'static str {
    match work {
        Work::Put | Work::Swap | Work::Lock { .. } | Work::OwnedLock | Work::Update => {
            "the disks of a majority"
        }
        Work::Get => "answers of a majority, no disk",
    }
}

/// A system, measured over one protocol.
struct Contestant<'a> {
    name: String,
    system: &'a System,
    protocol: Protocol,
    /// Whether all clients share one connection.
    shares: bool,
}

fn contestants(systems: &[System]) -> Vec<Contestant<'_>> {
    let mut contestants = Vec::new();
    for system in systems {
        for protocol in system.protocols().iter().copied() {
            let name = match protocol {
                Protocol::Native | Protocol::Grpc => system.name.clone(),
                Protocol::Http => format!("{}, HTTP", system.name),
            };
            contestants.push(Contestant { name: name.clone(), system, protocol, shares: false });
            // A connection of HTTP/1.1 carries one request at a time.
            if protocol != Protocol::Http {
                let name = format!("{name}, one connection");
                contestants.push(Contestant { name, system, protocol, shares: true });
            }
        }
    }
    contestants
}

/// Long enough for connections and caches.
const WARM_UP: Duration = Duration::from_secs(1);
