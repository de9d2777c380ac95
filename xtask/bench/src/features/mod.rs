//! `bench features`: each feature through each interface, at a small and a large size.

mod columns;
mod in_etcd;
mod in_python;
mod in_quorate;
mod loads;
mod results;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use quorate_bench_report::median;

use self::columns::{Column, Servers};
use self::loads::{Feature, Load};
use self::results::Row;
use crate::report::progress;

/// Each feature through each interface, compared with etcd, Redis and plain SQL
///
/// quorate and etcd have three nodes each, and their clients use the leader. The embedded node, PostgreSQL and Redis run
/// alone. All of them sync each write. It needs etcd, etcdctl, PostgreSQL and Redis.
///
/// Each round times each column once. The round trips are the extra time behind a slow link, divided by its delay.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// The features to time; by default all.
    #[arg(long, value_name = "FEATURE,..", value_delimiter = ',')]
    only: Vec<Feature>,
    /// The sizes, instead of each feature's small and large one.
    #[arg(long, value_name = "N,..", value_delimiter = ',', requires = "only")]
    sizes: Vec<usize>,
    /// Number of rounds.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// An interpreter that has quorate and its peers' packages; by default a new environment.
    #[arg(long, value_name = "FILE", default_value = "python3", hide_default_value = true)]
    python: PathBuf,
}

/// The delay of the slow link.
const ROUND_TRIP: Duration = Duration::from_millis(50);

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        let servers = Servers::start(self.python.clone()).await?;
        let mut columns = servers.columns().await?;
        let mut distant = servers.distant_columns(ROUND_TRIP).await?;
        let loads = Load::all(&self.only, &self.sizes);
        let bar = progress(loads.len());
        let mut rows = Vec::new();
        for load in loads {
            let mut row = self.time(&mut columns, load).await?;
            if row.load.feature.is_one_call() {
                count_round_trips(&mut distant, &mut row).await?;
            }
            rows.push(row);
            bar.inc(1);
        }
        bar.finish_and_clear();
        results::print(&rows, &columns, &distant);
        Ok(())
    }

    async fn time(&self, columns: &mut [Column], load: Load) -> Result<Row> {
        for column in &mut *columns {
            column.caller.fill(&load).await.with_context(|| format!("{}: {load}", column.name))?;
        }
        let mut samples = vec![Vec::new(); columns.len()];
        for _ in 0..self.rounds {
            for (column, samples) in columns.iter_mut().zip(&mut samples) {
                samples.extend(time(column, &load).await?);
            }
        }
        let mut row = Row::new(load);
        for (column, samples) in columns.iter().zip(samples) {
            if !samples.is_empty() {
                row.add_time(column.name, median(samples.into_iter()));
            }
        }
        Ok(row)
    }
}

async fn count_round_trips(distant: &mut [Column], row: &mut Row) -> Result<()> {
    for column in distant {
        let far = time(column, &row.load).await?;
        if let Some((far, near)) = far.zip(row.time(column.name)) {
            row.add_round_trips(column.name, (far - near) / ROUND_TRIP.as_secs_f64());
        }
    }
    Ok(())
}

async fn time(column: &mut Column, load: &Load) -> Result<Option<f64>> {
    column.caller.time(load).await.with_context(|| format!("{}: {load}", column.name))
}
