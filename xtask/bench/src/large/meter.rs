//! Measures one phase of `bench large`, and prints its row.

use std::fs;
use std::io::{self, Write as _};
use std::net::TcpStream;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use quorate_bench_report::{peak_memory_mib, say, thousands};
use quorate_tests::now;

use crate::system::System;

/// The memory is that of the largest node. The disk traffic is that of the machine, divided by the running nodes.
pub(super) const HEADER: &str =
    "| phase | time | peak memory | disk writes per node | slowest probe | term afterwards |
|---|---|---|---|---|---|";

/// Other programs may keep the disk busy forever.
const SETTLE_STEPS_MAX: usize = 60;

const PROBE_EVERY: Duration = Duration::from_millis(10);

/// Stands for the time of a probe that has failed.
const FAILED: Duration = Duration::MAX;

pub(super) struct Meter {
    begun: Instant,
    pids: Vec<u32>,
    written_before: u64,
    probes: Vec<Probe>,
}

impl Meter {
    pub(super) fn start(system: &System, nodes: &[String]) -> Self {
        let pids = system.pids();
        for pid in &pids {
            // This resets the peak. If it fails, the figure includes the earlier phases.
            let _ = fs::write(format!("/proc/{pid}/clear_refs"), "5");
        }
        let probed = if system.is_quorate() { nodes } else { &[] };
        let probes = probed.iter().cloned().map(Probe::start).collect();
        Self { begun: now(), pids, written_before: written_bytes(), probes }
    }

    /// Waits for the nodes to finish their background writes, which count for all but the time.
    pub(super) async fn finish(self, phase: &str, system: &System) {
        let took = now() - self.begun;
        let mut written = self.written_per_node();
        for _ in 0..SETTLE_STEPS_MAX {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let before = std::mem::replace(&mut written, self.written_per_node());
            if written < before + (1 << 20) {
                break;
            }
        }
        let peak = self.pids.iter().map(|pid| peak_memory_mib(*pid)).fold(0.0, f64::max);
        let slowest = match self.probes.into_iter().map(Probe::slowest).max() {
            Some(FAILED) => "failed".to_owned(),
            Some(slowest) => format!("{} ms", slowest.as_millis()),
            None => String::new(),
        };
        let term = system.term().await.map_or_else(|_| String::new(), |term| term.to_string());
        say(&format!(
            "| {phase} | {:.1} s | {} MiB | {} MiB | {slowest} | {term} |",
            took.as_secs_f64(),
            thousands(peak),
            thousands((written >> 20) as f64),
        ));
    }

    fn written_per_node(&self) -> u64 {
        (written_bytes() - self.written_before) / self.pids.len().max(1) as u64
    }
}

/// The bytes that this machine has written to its disks; zero without `/proc`. The counter of a process won't do: it
/// counts a whole large folio of the page cache for each small write.
fn written_bytes() -> u64 {
    let counters = fs::read_to_string("/proc/vmstat").unwrap_or_default();
    let kib = counters.lines().find_map(|line| line.strip_prefix("pgpgout ")?.parse::<u64>().ok());
    kib.unwrap_or(0) << 10
}

/// Requests `/livez` of one node again and again. It has its own thread, so that the clients don't delay it.
struct Probe {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<Duration>,
}

impl Probe {
    fn start(address: String) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let mut slowest = Duration::ZERO;
            while stopped.recv_timeout(PROBE_EVERY) == Err(RecvTimeoutError::Timeout) {
                let begun = now();
                // A node that is down refuses the connection at once.
                if let Ok(stream) = TcpStream::connect(&address)
                    && !is_live(stream).unwrap_or(false)
                {
                    return FAILED;
                }
                slowest = slowest.max(now() - begun);
            }
            slowest
        });
        Self { stop, thread }
    }

    fn slowest(self) -> Duration {
        drop(self.stop);
        self.thread.join().unwrap_or(FAILED)
    }
}

fn is_live(mut stream: TcpStream) -> io::Result<bool> {
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(b"GET /livez HTTP/1.1\r\nhost: bench\r\nconnection: close\r\n\r\n")?;
    Ok(io::read_to_string(stream)?.starts_with("HTTP/1.1 200"))
}
