//! `bench locks`: acquire and release locks, compared with etcd.

use std::time::Duration;

use clap::Args;

use crate::comparison::Comparison;
use crate::load::Work;
use crate::machine_limits::MachineLimits;
use crate::report::{self, Cell, Row, describe_load, progress};
use crate::system::{Load, Protocol, Target};

/// Locks, compared with etcd's own locks
///
/// Three processes of each system run on 127.0.0.1 with new data directories and default settings.
/// A client acquires a lock, releases it, and begins again. One client alone, 8 clients with one lock
/// that goes round, and many clients with a lock each run on both systems in turn, for several
/// rounds. The 8 clients run a second time as owners with names, over quorate's HTTP API. Ratios
/// compare measurements of the same round.
///
/// Without etcd in the PATH its rows are missing, and a message says so.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of concurrent clients with a lock each: one row each. More than 256 clients share
    /// connections.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "64")]
    clients: Vec<usize>,
    /// Duration of each measurement in seconds, after a warm-up of one second.
    #[arg(long, value_name = "N", default_value_t = 5)]
    seconds: u64,
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    beside: Comparison,
}

/// The most connections to a system.
const CONNECTIONS_MAX: usize = 256;

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let probe =
            MachineLimits::take().map_err(|error| format!("cannot measure the disk: {error}"))?;
        report::print_machine_limits(&probe);
        let systems = self.beside.systems().await?;
        let row = |(work, clients)| Row {
            load: describe_load(work, clients),
            cells: systems
                .iter()
                .map(|system| Cell {
                    system: system.name.clone(),
                    waited: "the disks of a majority".to_owned(),
                    in_memory: false,
                    rounds: Vec::new(),
                })
                .collect(),
        };
        let own = |clients: &usize| (Work::Lock { shared: false }, *clients);
        let fixed = [own(&1), (Work::Lock { shared: true }, 8), (Work::OwnedLock, 8)];
        let loads: Vec<_> = fixed.into_iter().chain(self.clients.iter().map(own)).collect();
        let mut rows: Vec<Row> = loads.iter().copied().map(row).collect();
        let bar = progress(rows.len() * systems.len() * self.rounds);
        for round in 1..=self.rounds {
            for (row, (work, clients)) in rows.iter_mut().zip(loads.iter().copied()) {
                for (system, cell) in systems.iter().zip(&mut row.cells) {
                    bar.set_message(format!("{}: {}, round {round}", cell.system, row.load));
                    let protocols = system.protocols();
                    let is_over_http =
                        work == Work::OwnedLock && protocols.contains(&Protocol::Http);
                    let load = Load {
                        protocol: if is_over_http { Protocol::Http } else { protocols[0] },
                        work,
                        clients,
                        keys: 1,
                        connections: clients.min(CONNECTIONS_MAX),
                        target: Target::Leader,
                        warm_up: Duration::from_secs(1),
                        measured: Duration::from_secs(self.seconds),
                    };
                    cell.rounds.push(system.measure(load).await?);
                    bar.inc(1);
                }
            }
        }
        bar.finish_and_clear();
        report::print(&rows);
        Ok(())
    }
}
