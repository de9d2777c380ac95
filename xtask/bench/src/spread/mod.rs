//! `bench spread`: how quickly many jobs spread over the instances, and how many of them move.

pub(crate) mod instance;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use quorate_bench_report::{align_right, cpu_seconds, say, table, thousands};
use quorate_core::since_1970;
use quorate_tests::{Cluster, ClusterOptions, Daemon, binary, now};
use tempfile::TempDir;
use tokio::time::sleep;

use self::instance::{Event, SERVE_SHARDS};
use crate::system::CLUSTER;

/// Continuous jobs in one spread, while instances come and go
///
/// The instances are processes with a remote client of three nodes. Three start together, a fourth
/// joins, and then it gets SIGTERM. A gap lasts from the end of a job's work to its next start.
/// Each step is followed by 30 s in which the CPU time of all nodes and instances is measured, and by
/// `quoratectl jobs` and `quoratectl status`.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Bench {
    /// Numbers of jobs: three rows each.
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1000")]
    jobs: Vec<usize>,
}

/// For how long nothing may move. A new instance gets its share after 10 s.
const QUIET: f64 = 12.0;
const GIVE_UP_AFTER: f64 = 180.0;

/// A node looks at thousands of jobs once in this time.
const IDLE_FOR: Duration = Duration::from_secs(30);

impl Bench {
    pub(crate) async fn run(self) -> Result<()> {
        let columns = [
            "jobs",
            "step",
            "balanced after",
            "moves",
            "median gap",
            "longest gap",
            "idle cores",
            "list",
            "status",
        ];
        let mut table = table(&columns);
        let mut rows = Vec::new();
        let mut measured = Ok(());
        for jobs in self.jobs {
            say(&format!("Measuring {jobs} jobs, which takes about three minutes."));
            measured = measure(jobs, &mut rows).await;
            if measured.is_err() {
                break;
            }
        }
        table.add_rows(rows);
        align_right(&mut table, 2..=8);
        say(&table.to_string());
        measured
    }
}

async fn measure(jobs: usize, rows: &mut Vec<Vec<String>>) -> Result<()> {
    let mut service = Service::new(jobs)?;
    let began = seconds_now();
    for _ in 0..3 {
        service.start_instance()?;
    }
    rows.push(service.row("start", began).await?);

    let began = seconds_now();
    service.start_instance()?;
    rows.push(service.row("join", began).await?);

    let began = seconds_now();
    let leaver = service.instances.pop().context("the fourth instance is missing")?;
    leaver.signal("TERM")?;
    rows.push(service.row("leave", began).await?);
    Ok(())
}

struct Service {
    jobs: usize,
    instances: Vec<Daemon>,
    cluster: Cluster,
    folder: TempDir,
}

impl Service {
    fn new(jobs: usize) -> Result<Self> {
        let options =
            ClusterOptions { name: CLUSTER.into(), preset: None, ..ClusterOptions::default() };
        let cluster = Cluster::start(options)?;
        cluster.ready();
        let folder = TempDir::new()?;
        File::create(folder.path().join("events"))?;
        Ok(Self { jobs, instances: Vec::new(), cluster, folder })
    }

    fn start_instance(&mut self) -> Result<()> {
        let number = self.instances.len();
        let arguments = [
            SERVE_SHARDS.to_owned(),
            self.jobs.to_string(),
            self.folder.path().join("events").display().to_string(),
            self.cluster.cluster_address(number % self.cluster.len()).to_owned(),
        ];
        let log = self.folder.path().join(format!("{number}.log"));
        self.instances.push(Daemon::start(&std::env::current_exe()?, &arguments, &log, None)?);
        Ok(())
    }

    async fn row(&self, step: &str, began: f64) -> Result<Vec<String>> {
        let Replay { last_start, mut gaps, .. } = self.until_balanced(began).await?;
        gaps.sort_by(f64::total_cmp);
        let seconds = |time: Option<&f64>| time.map_or_else(String::new, |it| format!("{it:.2} s"));
        Ok(vec![
            thousands(self.jobs as f64),
            step.to_owned(),
            format!("{:.1} s", (last_start - began).max(0.0)),
            gaps.len().to_string(),
            seconds(gaps.get(gaps.len() / 2)),
            seconds(gaps.last()),
            format!("{:.2}", self.idle_cores().await),
            self.time_of("jobs")?,
            self.time_of("status")?,
        ])
    }

    async fn until_balanced(&self, began: f64) -> Result<Replay> {
        while seconds_now() < began + GIVE_UP_AFTER {
            sleep(Duration::from_secs(1)).await;
            let replay =
                Replay::of(&fs::read_to_string(self.folder.path().join("events"))?, began)?;
            let load =
                |it: &Daemon| replay.running.values().filter(|pid| **pid == it.pid()).count();
            let loads = Vec::from_iter(self.instances.iter().map(load));
            let share = self.jobs / loads.len();
            if loads.iter().sum::<usize>() == self.jobs
                && loads.iter().all(|load| (share..=share + 1).contains(load))
                && seconds_now() > replay.last_start.max(began) + QUIET
            {
                return Ok(replay);
            }
        }
        bail!("{} jobs were not balanced after {GIVE_UP_AFTER} s", self.jobs)
    }

    async fn idle_cores(&self) -> f64 {
        let pids = || self.instances.iter().map(Daemon::pid).chain(self.cluster.pids());
        let before: f64 = pids().map(cpu_seconds).sum();
        sleep(IDLE_FOR).await;
        (pids().map(cpu_seconds).sum::<f64>() - before) / IDLE_FOR.as_secs_f64()
    }

    fn time_of(&self, subcommand: &str) -> Result<String> {
        let mut command = Command::new(binary().with_file_name("quoratectl"));
        command.args([subcommand, "--api", self.cluster.api_address(0)]);
        let began = now();
        let output = command.output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "quoratectl {subcommand}: {error}");
        Ok(format!("{:.2} s", (now() - began).as_secs_f64()))
    }
}

/// What the log of the instances says.
#[derive(Default)]
struct Replay {
    /// The process that runs each job.
    running: BTreeMap<usize, u32>,
    last_start: f64,
    /// One for each move of the current step.
    gaps: Vec<f64>,
}

impl Replay {
    fn of(log: &str, step_began: f64) -> Result<Self> {
        let mut replay = Self::default();
        let mut ended = BTreeMap::new();
        for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            let Event { at, job, pid, is_start } = serde_json::from_str(line)?;
            if !is_start {
                replay.running.remove(&job);
                ended.insert(job, at);
                continue;
            }
            let earlier = replay.running.insert(job, pid);
            ensure!(earlier.is_none(), "job {job} has lost its lock: the machine is overloaded");
            replay.last_start = at;
            if at > step_began {
                replay.gaps.extend(ended.get(&job).map(|end| at - end));
            }
        }
        Ok(replay)
    }
}

fn seconds_now() -> f64 {
    since_1970().as_secs_f64()
}
