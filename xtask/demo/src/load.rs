//! Clients that read and write during the demo. Their results are recorded and checked.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::Client;
use quorate_lin::{Access, Answer, Budget, History, Register, Verdict, check};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// All clients write and read these keys.
const KEYS: u64 = 5;

/// Each key below this prefix is written once, and must exist at the end if the write was confirmed.
const ONCE: &str = "once/";

pub(crate) struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<()>,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    values: AtomicU64,
    record: Mutex<Record>,
}

#[derive(Default)]
struct Record {
    history: History<String, Access<String>, Answer<String>>,
    /// The start and end of each acknowledged write.
    writes: Vec<(Instant, Instant)>,
    /// The keys below [`ONCE`] with an acknowledged write.
    once: BTreeSet<String>,
    counts: Counts,
}

#[derive(Default, Clone, Copy)]
pub(crate) struct Counts {
    pub(crate) ok: u64,
    pub(crate) failed: u64,
    pub(crate) unknown: u64,
}

pub(crate) struct Checked {
    pub(crate) counts: Counts,
    pub(crate) once: usize,
    pub(crate) missing: usize,
    pub(crate) verdict: Verdict<String>,
}

enum RequestOutcome {
    Ok(Answer<String>),
    Failed,
    Unknown,
}

impl Load {
    pub(crate) fn start(clients: Vec<Client>) -> Self {
        let shared = Arc::new(Shared::default());
        let mut running = JoinSet::new();
        for (number, client) in (0..).zip(clients) {
            let shared = Arc::clone(&shared);
            running.spawn(async move {
                while !shared.is_over.load(Ordering::Relaxed) {
                    shared.step(number, &client).await;
                }
            });
        }
        Self { shared, clients: running }
    }

    pub(crate) fn ok(&self) -> u64 {
        self.shared.record().counts.ok
    }

    /// The time from `moment` to the confirmation of the next write that began after it.
    pub(crate) fn first_write_after(&self, moment: Instant) -> Option<Duration> {
        let record = self.shared.record();
        let later = record.writes.iter().filter(|(begun, _)| *begun > moment);
        later.map(|(_, ended)| *ended - moment).min()
    }

    /// Stops the clients, reads all keys, and checks the history.
    pub(crate) async fn finish(self, reader: &Client) -> Result<Checked, String> {
        self.shared.is_over.store(true, Ordering::Relaxed);
        self.clients.join_all().await;
        for key in 0..KEYS {
            self.shared.run(u64::MAX, format!("k{key}"), Access::Read, reader).await;
        }
        let there = written_once(reader).await.map_err(|error| error.to_string())?;
        let record = self.shared.record();
        Ok(Checked {
            counts: record.counts,
            once: record.once.len(),
            missing: record.once.difference(&there).count(),
            verdict: check(&Register::new(), &record.history, &mut Budget::steps(50_000_000)),
        })
    }
}

/// The keys below [`ONCE`] that exist.
async fn written_once(reader: &Client) -> Result<BTreeSet<String>, quorate::Error> {
    let mut found = BTreeSet::new();
    let mut last = None;
    loop {
        let page = reader.range(ONCE, last, 1_000).await?;
        last = page.items.last().map(|(key, _)| key.clone());
        found.extend(page.items.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()));
        if !page.more {
            return Ok(found);
        }
    }
}

impl Shared {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One operation. Each number chooses the key and the kind, so that all kinds meet on all keys.
    async fn step(&self, client: u64, connection: &Client) {
        let number = self.values.fetch_add(1, Ordering::Relaxed);
        let key = format!("k{}", number % KEYS);
        let value = format!("v{number}");
        // Some swaps succeed, because they expect a recent value.
        let expected = Some(format!("v{}", number.saturating_sub(KEYS)));
        let access = match number / KEYS % 10 {
            0..3 => return self.write_once(format!("{ONCE}{number}"), connection).await,
            3..5 => Access::Write(value),
            5 | 6 => Access::Cas { expected, new: Some(value) },
            7 => Access::Delete,
            _ => Access::Read,
        };
        self.run(client, key, access, connection).await;
    }

    async fn write_once(&self, key: String, connection: &Client) {
        let begun = Instant::now();
        let outcome = write(connection.set(key.clone(), "written").await, |_| Answer::Done);
        let is_confirmed = self.count(begun, true, &outcome);
        if is_confirmed {
            self.record().once.insert(key);
        }
    }

    async fn run(&self, client: u64, key: String, access: Access<String>, connection: &Client) {
        let call = self.record().history.invoke(client, key.clone(), access.clone());
        let begun = Instant::now();
        let (is_write, outcome) = match access {
            Access::Write(value) => {
                (true, write(connection.set(key, value).await, |_| Answer::Done))
            }
            Access::Cas { expected, new } => {
                let swapped = connection
                    .compare_and_swap(key, expected.map(Into::into), new.map(Into::into))
                    .await;
                (false, write(swapped, |swapped| Answer::Swapped(swapped.swapped)))
            }
            Access::Delete => (false, write(connection.delete(key).await, Answer::Deleted)),
            Access::Read | Access::Append(_) => (false, read(connection.get(key).await)),
        };
        self.count(begun, is_write, &outcome);
        let history = &mut self.record().history;
        match outcome {
            RequestOutcome::Ok(answer) => history.ok(call, answer),
            RequestOutcome::Failed => history.fail(call),
            RequestOutcome::Unknown => history.info(call),
        }
    }

    fn count(&self, begun: Instant, is_write: bool, outcome: &RequestOutcome) -> bool {
        let mut record = self.record();
        match outcome {
            RequestOutcome::Ok(_) => {
                record.counts.ok += 1;
                if is_write {
                    record.writes.push((begun, Instant::now()));
                }
                return true;
            }
            RequestOutcome::Failed => record.counts.failed += 1,
            RequestOutcome::Unknown => record.counts.unknown += 1,
        }
        false
    }
}

fn write<T>(
    result: Result<T, quorate::Error>,
    answer: impl FnOnce(T) -> Answer<String>,
) -> RequestOutcome {
    match result {
        Ok(done) => RequestOutcome::Ok(answer(done)),
        Err(error) if error.unknown_outcome().is_some() => RequestOutcome::Unknown,
        Err(_) => RequestOutcome::Failed,
    }
}

fn read(result: Result<Option<quorate::state::Item>, quorate::Error>) -> RequestOutcome {
    let text = |item: quorate::state::Item| String::from_utf8_lossy(&item.value).into_owned();
    result.map_or(RequestOutcome::Failed, |item| RequestOutcome::Ok(Answer::Value(item.map(text))))
}
