//! The service of the example `rolling_update` in two processes, with a witness, and its clients.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::clock::{PATIENCE, now, wait_until};
use crate::cluster::{Cluster, ClusterOptions};
use crate::ports::free_port;
use crate::process::Daemon;

/// The argument with which a program shall run the service.
pub const SERVE_ORDERS: &str = "serve-orders";

/// How long a client waits for an answer before it asks the other process.
const ANSWER_MAX: Duration = Duration::from_millis(250);

/// The number of the node that is a witness.
const WITNESS: usize = 2;

/// Two processes that take orders while they are the primary, and a `quorated` as witness.
#[derive(Debug)]
pub struct OrderService {
    cluster: Cluster,
    program: PathBuf,
    timing: String,
    processes: [Option<Daemon>; 2],
    addresses: [String; 2],
}

impl OrderService {
    /// Starts all processes, and waits until one of the two is the primary and the other one ready.
    /// `program` must run the service when its argument is [`SERVE_ORDERS`]. `timing` is a preset, such as
    /// `lan`.
    ///
    /// # Errors
    ///
    /// Those of the operating system; `TimedOut` with the logs, if no process becomes primary.
    pub fn start(program: PathBuf, timing: &str) -> io::Result<Self> {
        let flags = ["--enable", "failover", "--min-nodes", "2"].map(str::to_owned);
        let options = ClusterOptions::default().with_preset(timing);
        let mut cluster = Cluster::prepare(options)?;
        cluster.start_node_with(WITNESS, &[&flags[..], &["--witness".to_owned()]].concat())?;
        let addresses = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
        let timing = timing.to_owned();
        let mut service = Self { cluster, program, timing, processes: [None, None], addresses };
        for process in [0, 1] {
            service.start_process(process)?;
        }
        service.wait_ready()?;
        Ok(service)
    }

    /// Starts a process that is not running.
    pub fn start_process(&mut self, process: usize) -> io::Result<()> {
        let cluster = &self.cluster;
        let (address, port) =
            cluster.cluster_address(process).split_once(':').ok_or(io::ErrorKind::InvalidInput)?;
        let seeds: Vec<&str> =
            (0..cluster.len()).map(|node| cluster.cluster_address(node)).collect();
        let directory = cluster.data_dir(process);
        let arguments = [
            format!("CLUSTER_NODE_ID={}", cluster.id(process)),
            "QUORATE__CLUSTER__NAME=test".to_owned(),
            format!("CLUSTER_ADDRESS={address}"),
            format!("CLUSTER_PORT={port}"),
            format!("CLUSTER_SEED_NODES={}", seeds.join(",")),
            "HA_MIN_NODES=2".to_owned(),
            format!("QUORATE__ELECTION__TIMING={}", self.timing),
            format!("QUORATE__NODE__DATA_DIR={}", directory.display()),
            format!("LISTEN={}", self.addresses[process]),
            self.program.display().to_string(),
            SERVE_ORDERS.to_owned(),
        ];
        // `env` sets the variables and then becomes the program.
        let log = directory.with_extension("log");
        self.processes[process] = Some(Daemon::start("env".as_ref(), &arguments, &log, None)?);
        Ok(())
    }

    /// The running process with this number.
    ///
    /// # Panics
    ///
    /// If the process does not run.
    pub const fn process(&mut self, process: usize) -> &mut Daemon {
        self.processes[process].as_mut().expect("the process runs")
    }

    /// Waits until one process is the primary and the other one can take over. Returns the number of
    /// the primary.
    ///
    /// # Errors
    ///
    /// `TimedOut` with the logs.
    pub fn wait_ready(&self) -> io::Result<usize> {
        let witness = self.cluster.client(WITNESS);
        let primary = wait_until(PATIENCE, || {
            let (_, status) = witness.call("GET", "/v1/failover", None)?;
            let is = |process: &usize| status["primary_node"] == self.cluster.id(*process);
            let primary = [0, 1].into_iter().find(is)?;
            (status["secondary_nodes"] == json!([self.cluster.id(1 - primary)])).then_some(primary)
        });
        primary.ok_or_else(|| {
            let text = format!("no primary with a secondary\n{}", self.cluster.logs());
            io::Error::new(io::ErrorKind::TimedOut, text)
        })
    }

    /// Orders a switchover, and waits until it is done. Returns the number of the new primary.
    pub fn switch_over(&self) -> io::Result<usize> {
        let old = self.wait_ready()?;
        let order = json!({"to": self.cluster.id(1 - old)});
        let witness = self.cluster.client(WITNESS);
        // If the other process stops being ready for a moment, the node refuses the order.
        let moved = wait_until(PATIENCE, || {
            witness
                .call("POST", "/v1/failover/switchover", Some(&order))
                .filter(|(status, _)| *status == 200)
        });
        moved.ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "the role does not move"))?;
        Ok(1 - old)
    }

    /// Starts `clients` clients that order without a pause.
    #[must_use]
    pub fn order(&self, clients: usize) -> Orders {
        let log = Arc::new(Log::default());
        let client = |_| {
            let addresses = self.addresses.clone();
            let log = Arc::clone(&log);
            thread::spawn(move || order(&addresses, &log))
        };
        Orders { threads: (0..clients).map(client).collect(), log }
    }
}

/// What the clients saw.
#[derive(Debug, Default)]
struct Log {
    is_over: AtomicBool,
    orders: AtomicUsize,
    dropped: AtomicUsize,
    /// The orders that were taken since the last call of [`Orders::longest_wait`].
    taken: Mutex<Vec<Taken>>,
    errors: Mutex<Vec<String>>,
}

#[derive(Debug, Clone, Copy)]
struct Taken {
    at: Instant,
    /// When the client sent the order.
    sent: Instant,
}

/// Clients that order until the end. They ask the other process if one says `not here`, refuses or closes the
/// connection, or gives no answer in time. An order may be repeated.
#[derive(Debug)]
pub struct Orders {
    threads: Vec<JoinHandle<()>>,
    log: Arc<Log>,
}

impl Orders {
    /// The longest time between two taken orders, since the last call.
    #[must_use]
    pub fn longest_wait(&self) -> Duration {
        let mut taken = self.log.taken.lock().unwrap_or_else(PoisonError::into_inner);
        taken.sort_by_key(|taken| taken.at);
        let waits = taken.windows(2).map(|pair| pair[1].at - pair[0].at);
        let longest = waits.max().unwrap_or_default();
        // The next wait begins with the last order.
        let last = taken.pop();
        taken.clear();
        taken.extend(last);
        longest
    }

    /// Waits for the first taken order that was sent after `begun`, and returns when it was taken.
    ///
    /// # Errors
    ///
    /// `TimedOut` after [`PATIENCE`].
    pub fn next_after(&self, begun: Instant) -> io::Result<Instant> {
        let next = wait_until(PATIENCE, || {
            let taken = self.log.taken.lock().unwrap_or_else(PoisonError::into_inner);
            taken.iter().filter(|taken| taken.sent > begun).map(|taken| taken.at).min()
        });
        next.ok_or_else(|| io::Error::new(io::ErrorKind::TimedOut, "no order is taken any more"))
    }

    /// How many connections were closed without an answer. The system accepts connections until a
    /// process exits, so each exit can cost each client one.
    #[must_use]
    pub fn dropped(&self) -> usize {
        self.log.dropped.load(Ordering::Relaxed)
    }

    /// Ends the clients. Returns the number of orders that were taken, and the errors.
    ///
    /// # Panics
    ///
    /// If a client has panicked.
    #[must_use]
    pub fn finish(self) -> (usize, Vec<String>) {
        self.log.is_over.store(true, Ordering::Relaxed);
        for thread in self.threads {
            thread.join().expect("a client does not panic");
        }
        let mut errors = self.log.errors.lock().unwrap_or_else(PoisonError::into_inner);
        (self.log.orders.load(Ordering::Relaxed), std::mem::take(&mut *errors))
    }
}

fn order(addresses: &[String; 2], log: &Log) {
    let mut asked = 0;
    while !log.is_over.load(Ordering::Relaxed) {
        let number = log.orders.fetch_add(1, Ordering::Relaxed);
        let taken = wait_until(PATIENCE, || {
            let sent = now();
            let (next, found) = match ask(&addresses[asked], number) {
                Ok(answer) if answer == "taken" => return Some(Ok(Taken { at: now(), sent })),
                Ok(answer) if answer == "not here" => (1 - asked, None),
                Err(error) if is_away(&error) => (1 - asked, None),
                Err(error) if is_dropped(&error) => {
                    log.dropped.fetch_add(1, Ordering::Relaxed);
                    (1 - asked, None)
                }
                Ok(answer) => (asked, Some(Err(answer))),
                Err(error) => (asked, Some(Err(error.to_string()))),
            };
            asked = next;
            found
        });
        match taken {
            Some(Ok(taken)) => log.taken.lock().unwrap_or_else(PoisonError::into_inner).push(taken),
            error => {
                let mut errors = log.errors.lock().unwrap_or_else(PoisonError::into_inner);
                errors.push(format!("order {number}: {error:?}"));
            }
        }
    }
}

/// Whether no process takes connections there, or it hangs.
fn is_away(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, TimedOut, WouldBlock};
    matches!(error.kind(), ConnectionRefused | TimedOut | WouldBlock)
}

/// Whether the connection was closed without an answer.
fn is_dropped(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

fn ask(address: &str, number: usize) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(ANSWER_MAX))?;
    writeln!(stream, "{number}")?;
    let mut answer = String::new();
    if BufReader::new(stream).read_line(&mut answer)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(answer.trim().to_owned())
}
