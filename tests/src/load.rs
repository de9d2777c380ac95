//! A load generator: concurrent clients with a recorded history, checked for linearizability.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use quorate_core::Rng;
use quorate_lin::{Access, Answer, Budget, History, Pending, Register, Verdict, check};

use crate::client::{Client, Outcome};
use crate::clock::{PATIENCE, now, wait_until};

type Recorded = History<String, Access<String>, Answer<String>>;

/// Clients that write, read, swap and delete a few keys until they are stopped. They also write the
/// ledger: keys that are written only once. Each acknowledged key of the ledger must exist at the
/// end.
#[derive(Debug)]
pub struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    history: Mutex<Recorded>,
    /// The time of the acknowledgement of each write, and its latency.
    writes: Mutex<Vec<(Instant, Duration)>>,
    /// The acknowledged keys of the ledger.
    ledger: Mutex<BTreeSet<String>>,
    stop: AtomicBool,
    ok: AtomicU64,
    failed: AtomicU64,
    unknown: AtomicU64,
    values: AtomicU64,
}

/// The result of a load.
#[derive(Debug)]
pub struct LoadReport {
    /// Calls that took effect.
    pub ok: u64,
    /// Calls that had no effect.
    pub failed: u64,
    /// Calls with an unknown outcome.
    pub unknown: u64,
    /// The number of acknowledged keys of the ledger.
    pub entered: usize,
    /// The acknowledged keys that do not exist.
    pub missing: Vec<String>,
    /// Whether the history is linearizable, including the final reads.
    pub verdict: Verdict<String>,
}

const KEYS: u64 = 5;
/// The prefix of the keys of the ledger.
const LEDGER: &str = "ledger.";

impl Load {
    /// Starts `clients` threads. After a call without success a thread continues with the next
    /// node, as a client with a list of addresses does.
    #[must_use]
    pub fn start(nodes: &[Client], clients: u64, seed: u64) -> Self {
        let shared = Arc::new(Shared {
            history: Mutex::new(History::new()),
            writes: Mutex::default(),
            ledger: Mutex::default(),
            stop: AtomicBool::new(false),
            ok: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            values: AtomicU64::new(0),
        });
        let threads = (0..clients)
            .map(|number| {
                let shared = shared.clone();
                let nodes = nodes.to_vec();
                let rng = Rng::stream(seed, &format!("client {number}"));
                std::thread::spawn(move || shared.run(number, &nodes, rng))
            })
            .collect();
        Self { shared, threads }
    }

    /// The number of calls that have taken effect.
    #[must_use]
    pub fn ok(&self) -> u64 {
        self.shared.ok.load(Ordering::Relaxed)
    }

    /// The time from `moment` to the first acknowledgement of a write that also began after
    /// `moment`. Earlier writes do not count: their answers may have been on the way already.
    #[must_use]
    pub fn first_write_after(&self, moment: Instant) -> Option<Duration> {
        let writes = lock(&self.shared.writes);
        let begun_since = |(at, took): &&(Instant, Duration)| *at - *took > moment;
        writes.iter().filter(begun_since).map(|(at, _)| *at - moment).min()
    }

    /// Stops the clients, reads every key through `reader`, and checks the whole history.
    ///
    /// # Panics
    ///
    /// If the thread of a client panicked, or if `reader` gets no answer within a minute.
    #[must_use]
    pub fn finish(mut self, reader: &Client) -> LoadReport {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().expect("a client's thread does not panic");
        }
        let shared = &self.shared;
        for key in 0..KEYS {
            shared.read(u64::MAX, &format!("k{key}"), reader);
        }
        let entered = lock(&shared.ledger);
        let there = keys_under(LEDGER, reader);
        let missing = entered.difference(&there).cloned().collect();
        let history = lock(&shared.history);
        let verdict = check(&Register::new(), &*history, &mut Budget::steps(50_000_000));
        LoadReport {
            ok: shared.ok.load(Ordering::Relaxed),
            failed: shared.failed.load(Ordering::Relaxed),
            unknown: shared.unknown.load(Ordering::Relaxed),
            entered: entered.len(),
            missing,
            verdict,
        }
    }
}

/// A test that fails must not leave its clients running beside the other tests.
impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

/// All keys that begin with `prefix`.
fn keys_under(prefix: &str, reader: &Client) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    let mut after = String::new();
    loop {
        let path = format!("/v1/kv?prefix={prefix}&limit=500&after={after}");
        let page = wait_until(PATIENCE, || match reader.call("GET", &path, None)? {
            (200, page) => Some(page),
            _ => None,
        });
        let page = page.expect("a node answers the read");
        let items = page["items"].as_array().into_iter().flatten();
        let before = keys.len();
        keys.extend(items.filter_map(|item| Some(item["key"].as_str()?.to_owned())));
        match keys.last() {
            Some(last) if page["more"] == true && keys.len() > before => after.clone_from(last),
            _ => return keys,
        }
    }
}

impl Shared {
    fn run(&self, number: u64, nodes: &[Client], mut rng: Rng) {
        let mut at = rng.index(nodes.len());
        while !self.stop.load(Ordering::Relaxed) {
            let key = format!("k{}", rng.below(KEYS));
            let value = || format!("v{}", self.values.fetch_add(1, Ordering::Relaxed));
            let node = &nodes[at];
            let good = match rng.below(10) {
                0 => self.write_once_key(value(), node),
                1..=3 => self.write(number, &key, value(), node),
                4..=7 => self.read(number, &key, node),
                8 => self.swap(number, &key, value(), node),
                _ => self.delete(number, &key, node),
            };
            if !good {
                at = (at + 1) % nodes.len();
            }
        }
    }

    fn invoke(&self, number: u64, key: &str, access: Access<String>) -> Pending {
        lock(&self.history).invoke(number, key.to_owned(), access)
    }

    fn record_outcome<T>(
        &self,
        call: Pending,
        outcome: Outcome<T>,
        answer: impl FnOnce(T) -> Answer<String>,
    ) -> bool {
        let mut history = lock(&self.history);
        match outcome {
            Outcome::Ok(value) => {
                history.ok(call, answer(value));
                self.ok.fetch_add(1, Ordering::Relaxed);
                true
            }
            Outcome::Failed(..) => {
                history.fail(call);
                self.failed.fetch_add(1, Ordering::Relaxed);
                false
            }
            Outcome::Unknown(_) => {
                history.info(call);
                self.unknown.fetch_add(1, Ordering::Relaxed);
                false
            }
        }
    }

    fn write(&self, number: u64, key: &str, value: String, node: &Client) -> bool {
        let call = self.invoke(number, key, Access::Write(value.clone()));
        let begun = now();
        let outcome = node.put(key, &value);
        let ended = now();
        let good = self.record_outcome(call, outcome, |_| Answer::Done);
        if good {
            lock(&self.writes).push((ended, ended - begun));
        }
        good
    }

    fn write_once_key(&self, value: String, node: &Client) -> bool {
        let key = format!("{LEDGER}{value}");
        let begun = now();
        match node.put(&key, &value) {
            Outcome::Ok(_) => {
                let ended = now();
                lock(&self.ledger).insert(key);
                lock(&self.writes).push((ended, ended - begun));
                self.ok.fetch_add(1, Ordering::Relaxed);
                true
            }
            Outcome::Failed(..) => {
                self.failed.fetch_add(1, Ordering::Relaxed);
                false
            }
            Outcome::Unknown(_) => {
                self.unknown.fetch_add(1, Ordering::Relaxed);
                false
            }
        }
    }

    fn read(&self, number: u64, key: &str, node: &Client) -> bool {
        let call = self.invoke(number, key, Access::Read);
        self.record_outcome(call, node.get(key), |item| Answer::Value(item.map(|item| item.value)))
    }

    fn swap(&self, number: u64, key: &str, value: String, node: &Client) -> bool {
        // Expects a value that was written recently, so that some swaps succeed.
        let last = self.values.load(Ordering::Relaxed).saturating_sub(2);
        let expected = format!("v{last}");
        let access = Access::Cas { expected: Some(expected.clone()), new: Some(value.clone()) };
        let call = self.invoke(number, key, access);
        let outcome = node.compare_and_swap(key, Some(&expected), Some(&value));
        self.record_outcome(call, outcome, Answer::Swapped)
    }

    fn delete(&self, number: u64, key: &str, node: &Client) -> bool {
        let call = self.invoke(number, key, Access::Delete);
        self.record_outcome(call, node.delete(key), Answer::Deleted)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
