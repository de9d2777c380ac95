//! Three node processes of one system.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_bench_report::{cpu_seconds, memory_mib};
use quorate_tests::{PATIENCE, free_port, now, wait_until};
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use crate::floor;
use crate::load::{Load, Place, Sample};
use crate::node::Order;
use crate::system::{Status, System};

const NODES: usize = 3;

/// The measurements of one load in one round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Measured {
    pub(crate) sample: Sample,
    /// The CPU time per response in the process of the leader, in microseconds.
    pub(crate) leader_cpu: f64,
    /// That of all nodes together.
    pub(crate) nodes_cpu: f64,
}

/// Three nodes. Dropping the cluster kills them and removes their data.
#[derive(Debug)]
pub(crate) struct Cluster {
    system: System,
    program: PathBuf,
    ports: String,
    /// Before `directory`, so that no node runs any more when its data is removed.
    nodes: Vec<Option<Process>>,
    /// Below the directory of the program: other temporary directories may be in memory.
    directory: TempDir,
    answers: Receiver<Answer>,
    /// For the threads that read the answers.
    sender: Sender<Answer>,
}

/// The id of a process, and a line of its output.
type Answer = (u32, String);

/// The process of a node.
#[derive(Debug)]
struct Process {
    child: Child,
    orders: ChildStdin,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Cluster {
    /// Starts all nodes, and returns before they have formed a cluster. They run this program, or `other_build`.
    pub(crate) fn start(system: System, other_build: Option<&Path>) -> Result<Self> {
        let own = std::env::current_exe()?;
        let program = other_build.unwrap_or(&own).to_owned();
        let beside = own.parent().context("the program is in no directory")?;
        let directory = tempfile::Builder::new().prefix("embedded-").tempdir_in(beside)?;
        let ports: Vec<String> =
            (0..NODES * system.ports()).map(|_| free_port().to_string()).collect();
        let (sender, answers) = channel();
        let ports = ports.join(",");
        let nodes = Vec::new();
        let mut cluster = Self { system, program, ports, nodes, directory, answers, sender };
        for number in 0..NODES {
            let process = cluster.process(number)?;
            cluster.nodes.push(Some(process));
        }
        Ok(cluster)
    }

    /// Starts the process of a node, and a thread that collects its answers.
    fn process(&self, number: usize) -> Result<Process> {
        let directory = self.directory.path().join(format!("n{number}"));
        fs::create_dir_all(&directory)?;
        let mut command = Command::new(&self.program);
        command.arg("node").args(["--system", &self.system.to_string()]);
        command.args(["--number", &number.to_string(), "--ports", &self.ports]);
        command.arg("--directory").arg(directory);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let orders = child.stdin.take().context("the node has no standard input")?;
        let output = child.stdout.take().context("the node has no standard output")?;
        let pid = child.id();
        let answers = self.sender.clone();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let _ = answers.send((pid, line));
            }
        });
        Ok(Process { child, orders })
    }

    /// Starts a killed node again, with its data.
    pub(crate) fn restart(&mut self, number: usize) -> Result<()> {
        self.nodes[number] = Some(self.process(number)?);
        Ok(())
    }

    /// Waits until all nodes are ready, and returns the number of the leader.
    pub(crate) fn wait_ready(&mut self) -> Result<usize> {
        wait_until(PATIENCE, || self.find_leader().transpose())
            .with_context(|| format!("the nodes form no cluster within {PATIENCE:?}"))?
    }

    /// The number of the leader, if all nodes are ready.
    fn find_leader(&mut self) -> Result<Option<usize>> {
        let states: Vec<Status> =
            (0..NODES).map(|node| self.ask(node, Order::Status)).collect::<Result<_>>()?;
        if !states.iter().all(|status| status.is_ready) {
            return Ok(None);
        }
        Ok(states.iter().position(|status| status.is_leader))
    }

    /// Lets the nodes run for some time without load.
    #[expect(clippy::disallowed_methods, reason = "the end of background work cannot be seen")]
    pub(crate) fn rest(&self, time: Duration) {
        thread::sleep(time);
    }

    /// Writes every key.
    pub(crate) fn fill(&mut self, leader: usize) -> Result<()> {
        self.ask(leader, Order::Fill)
    }

    /// The floor of a lone write, on the disk of this cluster.
    pub(crate) fn write_floor(&self) -> Result<Duration> {
        floor::lone_write(self.directory.path())
    }

    /// Runs a load in the processes that it names.
    pub(crate) fn measure(
        &mut self,
        leader: usize,
        load: Load,
        measured: Duration,
    ) -> Result<Measured> {
        let before = self.cpu_seconds();
        let sample = match load.place {
            Place::Leader => self.ask(leader, Order::Run(load, measured))?,
            Place::Follower => self.ask((leader + 1) % NODES, Order::Run(load, measured))?,
            Place::All => {
                let shares = std::array::from_fn(|place| load.share(place, NODES));
                let samples = self.run_each(leader, shares, measured)?;
                samples.into_iter().reduce(Sample::and).context("no node has run the load")?
            }
        };
        let spent = self.cpu_seconds().into_iter().zip(before).map(|(now, before)| now - before);
        let per_answer: Vec<f64> =
            spent.map(|seconds| seconds * 1e6 / sample.answers as f64).collect();
        let status: Status = self.ask(leader, Order::Status)?;
        ensure!(status.is_leader, "the leader changed during the measurement");
        Ok(Measured { sample, leader_cpu: per_answer[leader], nodes_cpu: per_answer.iter().sum() })
    }

    /// Runs one load in each process at once. The loads and their samples begin with the leader's.
    pub(crate) fn run_each(
        &mut self,
        leader: usize,
        loads: [Load; NODES],
        measured: Duration,
    ) -> Result<Vec<Sample>> {
        let mut pids = Vec::new();
        for (node, load) in (leader..).zip(loads) {
            let process = self.nodes[node % NODES].as_mut().context("the node does not run")?;
            process.order(Order::Run(load, measured))?;
            pids.push(process.child.id());
        }
        let mut samples = BTreeMap::new();
        for _ in 0..NODES {
            let (pid, answer) = self.answers.recv_timeout(PATIENCE)?;
            samples.insert(pid, serde_json::from_str(&answer).context(answer)?);
        }
        pids.iter().map(|pid| samples.remove(pid).context("a node has not answered")).collect()
    }

    /// Kills the leader, and returns the time until another node has confirmed a write. If it is to fall `silent`, it
    /// is paused until then, so that its connections stay open.
    pub(crate) fn kill(&mut self, leader: usize, silent: bool) -> Result<Duration> {
        let mut process = self.nodes[leader].take().context("the leader does not run")?;
        let killed = now();
        if silent {
            let paused =
                Command::new("kill").arg("-STOP").arg(process.child.id().to_string()).status()?;
            ensure!(paused.success(), "cannot pause the leader");
        } else {
            process.child.kill()?;
        }
        for process in self.nodes.iter_mut().flatten() {
            process.order(Order::Write)?;
        }
        let (_, answer) = self.answers.recv_timeout(PATIENCE).context("no write was confirmed")?;
        ensure!(answer == Order::CONFIRMED, answer);
        Ok(now() - killed)
    }

    /// The memory of the largest node, in MiB.
    pub(crate) fn memory_mib(&self) -> f64 {
        self.pids().map(memory_mib).fold(0.0, f64::max)
    }

    fn cpu_seconds(&self) -> Vec<f64> {
        self.pids().map(cpu_seconds).collect()
    }

    fn pids(&self) -> impl Iterator<Item = u32> {
        self.nodes.iter().flatten().map(|process| process.child.id())
    }

    /// Sends an order to a node, and waits for the answer.
    fn ask<T: DeserializeOwned>(&mut self, node: usize, order: Order) -> Result<T> {
        let process = self.nodes[node].as_mut().context("the node does not run")?;
        process.order(order)?;
        let pid = process.child.id();
        loop {
            let (from, answer) = self.answers.recv_timeout(PATIENCE)?;
            // After the loss of a leader, the second node may confirm a write later.
            if from == pid && answer != Order::CONFIRMED {
                return serde_json::from_str(&answer).with_context(|| answer.clone());
            }
        }
    }
}

impl Process {
    fn order(&mut self, order: Order) -> Result<()> {
        let line = serde_json::to_string(&order)?;
        writeln!(self.orders, "{line}").context("the node has ended")
    }
}
