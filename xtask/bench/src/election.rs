//! `bench election`: how long writes stop after the loss of the leader, compared with etcd.

use std::time::{Duration, Instant};

use clap::Args;
use hdrhistogram::Histogram;
use quorate_bench_report::say;
use quorate_core::Rng;
use quorate_tests::now;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use crate::comparison::Comparison;
use crate::http::HttpConnection;
use crate::load::{self, Connection as _, Work, histogram, key, value};
use crate::machine_limits::MachineLimits;
use crate::paused_process::PausedProcess;
use crate::report::{self, WriteOutages, progress};
use crate::system::{PutClient, System};

/// How long writes stop when the leader is killed, compared with etcd
///
/// Three processes of each system run on 127.0.0.1 with new data directories and default settings.
/// Three further etcd processes use the timeouts of quorate.
///
/// Part 1: leaders are killed with SIGKILL, of each system in turn. Before the kill, clients put as
/// fast as they can through the two other nodes. After the kill, a new put goes to each of these
/// nodes every few milliseconds, without waiting for earlier puts. The first acknowledgement ends
/// the measurement. Then the killed node restarts. The next kill follows a random time after all
/// nodes are ready.
///
/// Part 2: leadership is transferred, while a client sends one put after the other through another
/// node. The result is the longest time between two acknowledgements.
///
/// Part 3: clients put as fast as they can, without any kill. It counts how often the leader
/// changes although it is only busy, with the shortest timeouts (preset `fast`).
///
/// Without etcd in the PATH its rows are missing, and a message says so.
#[derive(Debug, Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  cargo xtask bench election                      a full run; 30 minutes
  cargo xtask bench election --kills 20           a quick run
  cargo xtask bench election --beside old/quorated   compare with an earlier build"
)]
pub(crate) struct Bench {
    /// Number of kills per system.
    #[arg(long, value_name = "N", default_value_t = 200)]
    kills: u64,
    /// Pause the leader with SIGSTOP instead of killing it. Its connections stay open, as if its host went silent.
    #[arg(long)]
    silent: bool,
    /// Number of clients before and during a kill; 0 for an idle cluster.
    #[arg(long, value_name = "N", default_value_t = 8)]
    clients: usize,
    /// Time between two puts to the same node after a kill, in milliseconds.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    pace: u64,
    /// Number of leadership transfers per quorate cluster.
    #[arg(long, value_name = "N", default_value_t = 100)]
    hand_overs: u64,
    /// Duration of the run under full load without kills, in minutes.
    #[arg(long, value_name = "MINUTES", default_value_t = 10)]
    busy: u64,
    #[command(flatten)]
    beside: Comparison,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<(), String> {
        let probe =
            MachineLimits::take().map_err(|error| format!("cannot measure the disk: {error}"))?;
        report::print_machine_limits(&probe);
        let mut systems = self.beside.systems().await?;
        systems.extend(self.beside.timed().await?);
        systems.push(System::quorate_timed("fast")?);
        let names: Vec<String> = systems.iter().map(|system| system.name.clone()).collect();
        let mut found: Vec<Histogram<u64>> = systems.iter().map(|_| histogram()).collect();
        let mut rng = Rng::seeded(1);
        let bar = progress(self.kills as usize * systems.len());
        for kill in 1..=self.kills {
            for (system, found) in systems.iter_mut().zip(&mut found) {
                bar.set_message(format!("{}: kill {kill}", system.name));
                // A random pause, so that kills hit all phases of the heartbeat interval.
                sleep(rng.duration(PAUSE_MIN, PAUSE_MAX)).await;
                let stop = self.stop(system).await?;
                found.saturating_record(u64::try_from(stop.as_micros()).unwrap_or(u64::MAX));
                bar.inc(1);
            }
        }
        bar.finish_and_clear();
        let rows = names.iter().cloned().zip(found);
        let rows: Vec<_> = rows.map(|(name, stops)| WriteOutages { name, stops }).collect();
        report::print_outages("kills", &rows);
        self.transfer_leadership(&systems, &mut rng).await?;
        let fast = systems.last().ok_or("there is no system with the preset `fast`")?;
        self.count_elections_under_load(fast).await
    }

    /// Part 3: counts elections without a kill.
    async fn count_elections_under_load(&self, system: &System) -> Result<(), String> {
        let bar = progress(self.busy as usize);
        let before = system.term().await?;
        let mut puts = 0;
        let mut broken = 0;
        for minute in 1..=self.busy {
            bar.set_message(format!("{}: minute {minute} of full load", system.name));
            let (nodes, _) = system.leader().await?;
            let mut clients = Vec::new();
            for node in nodes.iter().cycle().take(CLIENTS) {
                let opened = HttpConnection::open(node).await;
                clients.push(opened.map_err(|error| format!("{}: {error}", system.name))?);
            }
            let spans = (Duration::ZERO, Duration::from_secs(60));
            match load::run(clients, (Work::Put, KEYS), spans).await {
                Ok(sample) => puts += sample.latency.len(),
                // A put fails during an election.
                Err(_) => broken += 1,
            }
            bar.inc(1);
        }
        bar.finish_and_clear();
        let elections = system.term().await? - before;
        say(&format!(
            "\n{}: {elections} elections in {} minutes of full load, {CLIENTS} clients, {puts} puts; \
             puts failed in {broken} of the minutes",
            system.name, self.busy
        ));
        Ok(())
    }

    /// Part 2: measures planned leadership transfers.
    async fn transfer_leadership(&self, systems: &[System], rng: &mut Rng) -> Result<(), String> {
        let systems: Vec<&System> = systems.iter().filter(|system| system.is_quorate()).collect();
        let mut found: Vec<Histogram<u64>> = systems.iter().map(|_| histogram()).collect();
        let bar = progress(self.hand_overs as usize * systems.len());
        for _ in 0..self.hand_overs {
            for (system, found) in systems.iter().zip(&mut found) {
                bar.set_message(format!("{}: leadership transfer", system.name));
                let wait = rng.duration(MARGIN / 2, MARGIN);
                let (gap, refused) = transfer_leadership(system, wait).await?;
                found.saturating_record(u64::try_from(gap.as_micros()).unwrap_or(u64::MAX));
                if let Some(refused) = refused {
                    // A refused transfer also interrupts writes, so its time counts.
                    let message = format!("{}: {refused}\n{}", system.name, system.logs());
                    bar.suspend(|| say(&message));
                }
                bar.inc(1);
            }
        }
        bar.finish_and_clear();
        let rows = systems.iter().zip(found);
        let rows: Vec<_> =
            rows.map(|(system, stops)| WriteOutages { name: system.name.clone(), stops }).collect();
        report::print_outages("transfers", &rows);
        Ok(())
    }

    /// Kills the leader, waits for an acknowledged put, and restarts the killed node.
    async fn stop(&self, system: &mut System) -> Result<Duration, String> {
        let (nodes, leader) = system.leader().await?;
        let mut put_clients = Vec::new();
        for (_, node) in nodes.iter().enumerate().filter(|(place, _)| *place != leader) {
            put_clients.push(system.put_client(node).await?);
        }
        let mut load = JoinSet::new();
        for (client, put_client) in
            put_clients.iter().cycle().take(self.clients).cloned().enumerate()
        {
            load.spawn(put_on(put_client, client as u64));
        }
        sleep(MARGIN).await;
        let killed_at = now();
        let paused = if self.silent {
            Some(PausedProcess::pause(system.pids()[leader])?)
        } else {
            system.kill(leader);
            None
        };
        let acknowledged =
            timeout(STOP_MAX, first_put(put_clients, Duration::from_millis(self.pace)));
        let until: Instant = acknowledged
            .await
            .map_err(|_| format!("{}: no put is acknowledged within {STOP_MAX:?}", system.name))?;
        drop(load);
        if let Some(paused) = paused {
            drop(paused);
            system.kill(leader);
        }
        system.restart(leader).await?;
        Ok(until - killed_at)
    }
}

/// Transfers leadership, `wait` after a client began to put. Returns the longest time without an
/// acknowledgement for that client, and the reason if the leader refused.
async fn transfer_leadership(
    system: &System,
    wait: Duration,
) -> Result<(Duration, Option<String>), String> {
    let (nodes, leader) = system.leader().await?;
    let lost = |error: std::io::Error| format!("{}: {error}", system.name);
    let other = &nodes[(leader + 1) % nodes.len()];
    let mut writer = HttpConnection::open(other).await.map_err(lost)?;
    let mut operator = HttpConnection::open(&nodes[leader]).await.map_err(lost)?;
    let (ended, mut end) = tokio::sync::oneshot::channel::<()>();
    let writing = tokio::spawn(async move {
        let mut longest = Duration::ZERO;
        let mut count = 0;
        let mut last = None;
        while end.try_recv() == Err(TryRecvError::Empty) {
            writer.put(&key(count % KEYS), &value(count)).await?;
            let at = now();
            longest = last.map_or(longest, |last| longest.max(at - last));
            last = Some(at);
            count += 1;
        }
        Ok::<Duration, String>(longest)
    });
    sleep(wait).await;
    let handed = timeout(STOP_MAX, operator.transfer_leadership()).await;
    let handed = handed
        .map_err(|_| format!("{}: no leadership transfer within {STOP_MAX:?}", system.name))?;
    sleep(MARGIN).await;
    // If the writer has ended with an error, the next line returns it.
    let _ = ended.send(());
    let gap = writing.await.map_err(|error| error.to_string())??;
    Ok((gap, handed.err()))
}

/// Puts one value after the other, and continues after errors.
async fn put_on(put_client: PutClient, client: u64) {
    for count in 0..u64::MAX {
        if put_client.clone().put(&key(KEYS + client), &value(count)).await.is_err() {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Sends puts every `pace`, and returns the time of the first acknowledgement. The other puts are
/// cancelled.
async fn first_put(put_clients: Vec<PutClient>, pace: Duration) -> Instant {
    let mut puts = JoinSet::new();
    let mut ticks = interval(pace);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut count = 0;
    loop {
        tokio::select! {
            _ = ticks.tick() => for put_client in &put_clients {
                let put_client = put_client.clone();
                count += 1;
                let key = key(count % KEYS);
                let value = value(count);
                puts.spawn(async move { put_client.put(&key, &value).await.map(|()| now()) });
            },
            // Failed puts are ignored: there was no leader yet.
            Some(put) = puts.join_next() => if let Ok(Ok(at)) = put {
                return at;
            },
        }
    }
}

const KEYS: u64 = 1_000;
const CLIENTS: usize = 64;
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_millis(1_500);
/// How long clients put before a kill, and before and after a leadership transfer.
const MARGIN: Duration = Duration::from_millis(300);
/// Far longer than any election.
const STOP_MAX: Duration = Duration::from_secs(60);
