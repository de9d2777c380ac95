//! A property test that compares every call with a `BTreeMap`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use quorate::state::{Cursor, Position, Row, RowChange, Scan};
use quorate::{Collection, Error, State};
use quorate_tests::PATIENCE;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const HOUR: Duration = Duration::from_secs(3_600);
const MOMENT: Duration = Duration::from_millis(2);

/// The names for `sub`, each with the prefix that the manual gives it. `None` is the whole collection.
const PARTS: [(Option<&str>, &str); 7] = [
    (None, ""),
    (Some("a"), "a/"),
    (Some("a/b"), "a%2Fb/"),
    (Some("a%2Fb"), "a%252Fb/"),
    (Some(""), "/"),
    (Some("ü _"), "ü _/"),
    (Some("\0"), "%00/"),
];

const KEYS: [&str; 10] = ["", "\0", "%", "a", "a\0", "a/", "a/b/1", "a0", "B", "\u{10ffff}"];

#[derive(Debug, Clone)]
enum Call {
    Set { key: &'static str, value: u32, ttl: Option<Duration> },
    Pages { is_reverse: bool, limit: u32 },
    Stream { is_reverse: bool, skipped: u32 },
    Count,
    GetMany(Vec<&'static str>),
    Transact(Vec<&'static str>),
    Clear,
}

fn calls() -> impl Strategy<Value = Vec<(usize, Call)>> {
    let key = || prop::sample::select(&KEYS[..]);
    let keys = || prop::collection::vec(key(), 0..6);
    let ttl = prop_oneof![3 => Just(None), 2 => Just(Some(HOUR)), 2 => Just(Some(MOMENT))];
    let call = prop_oneof![
        14 => (key(), any::<u32>(), ttl).prop_map(|(key, value, ttl)| Call::Set { key, value, ttl }),
        3 => (any::<bool>(), 1..4_u32).prop_map(|(is_reverse, limit)| Call::Pages { is_reverse, limit }),
        2 => (any::<bool>(), 0..3_u32).prop_map(|(is_reverse, skipped)| Call::Stream { is_reverse, skipped }),
        3 => Just(Call::Count),
        2 => keys().prop_map(Call::GetMany),
        1 => keys().prop_map(Call::Transact),
        1 => Just(Call::Clear),
    ];
    let part = prop_oneof![Just(0), Just(1), 0..PARTS.len()];
    prop::collection::vec((part, call), 40..60)
}

pub(super) async fn check(state: &State) -> Result<()> {
    let state = state.clone();
    let runtime = Handle::current();
    let test = move || {
        let cases = AtomicU32::new(0);
        let config = Config {
            cases: 12,
            max_shrink_iters: 200,
            failure_persistence: None,
            ..Config::default()
        };
        let run = |calls| {
            let prefix = format!("model/{}/", cases.fetch_add(1, Ordering::Relaxed));
            let compared = runtime.block_on(compare(&state, &prefix, calls));
            compared.map_err(|error| TestCaseError::fail(format!("{error:#}")))
        };
        TestRunner::new(config).run(&calls(), run).map_err(|error| anyhow::anyhow!("{error}"))
    };
    spawn_blocking(test).await?
}

/// Each key without the collection's prefix, with its value and whether it has a TTL.
type Model = BTreeMap<String, (u32, bool)>;

async fn compare(state: &State, prefix: &str, calls: Vec<(usize, Call)>) -> Result<()> {
    // The neighbours on both sides belong to no page, and survive every `clear`.
    let neighbours = [".", "0"].map(|end| format!("{}{end}", prefix.trim_end_matches('/')));
    for key in &neighbours {
        state.with_retries().set(key, "0").await?;
    }
    let all = state.collection::<u32>(prefix);
    let (start, _) = all.changes(None).next().await.context("it has ended")??;
    let mut model = Model::new();
    for (part, call) in calls {
        let (name, prefix) = PARTS[part];
        let rows = name.map_or_else(|| all.clone(), |name| all.sub(name));
        let made = Part { state, rows, prefix, model: &mut model }.make(&call).await;
        made.with_context(|| format!("{call:?} in {name:?}"))?;
    }
    ensure!(state.get_many(&neighbours).await?.iter().all(Option::is_some));
    let replayed = timeout(PATIENCE, replay(&all, start.to_string().parse()?)).await??;
    ensure!(replayed.into_iter().eq(model.into_iter().map(|(key, (value, _))| (key, value))));
    Ok(())
}

/// The rows that result from all changes since `start`.
async fn replay(rows: &Collection<u32>, start: Position) -> Result<BTreeMap<String, u32>> {
    // A count has the overdue keys deleted.
    rows.count().await?;
    rows.set("end", &0).await?;
    let mut changes = rows.changes(start);
    let mut replayed = BTreeMap::new();
    loop {
        match changes.next().await.context("it has ended")??.1 {
            RowChange::Set { key, .. } if key == "end" => return Ok(replayed),
            RowChange::Set { key, value } => drop(replayed.insert(key, value)),
            RowChange::Delete { key } => ensure!(replayed.remove(&key).is_some()),
            RowChange::Gap => anyhow::bail!("there is a gap"),
            RowChange::Checkpoint => {}
        }
    }
}

struct Part<'a> {
    state: &'a State,
    rows: Collection<u32>,
    prefix: &'a str,
    model: &'a mut Model,
}

type Seen = (String, (u32, bool));

fn seen(row: Row<u32>) -> Seen {
    assert!(row.ttl.is_none_or(|left| left > HOUR / 2 && left <= HOUR), "{row:?}");
    (row.key, (row.value, row.ttl.is_some()))
}

impl Part<'_> {
    async fn make(&mut self, call: &Call) -> Result<()> {
        match *call {
            Call::Set { key, value, ttl } => self.set(key, value, ttl).await?,
            Call::Pages { is_reverse, limit } => self.pages(is_reverse, limit).await?,
            Call::Stream { is_reverse, skipped } => self.stream(is_reverse, skipped).await?,
            Call::Count => ensure!(self.rows.count().await? == self.expected(false).len() as u64),
            Call::GetMany(ref keys) => {
                ensure!(self.rows.get_many(keys).await? == self.values(keys));
            }
            Call::Transact(ref keys) => self.transact(keys).await?,
            Call::Clear => {
                ensure!(self.rows.clear().await? == self.expected(false).len() as u64);
                self.model.retain(|key, _| !key.starts_with(self.prefix));
            }
        }
        Ok(())
    }

    async fn set(&mut self, key: &str, value: u32, ttl: Option<Duration>) -> Result<()> {
        let rows = ttl.map_or_else(|| self.rows.clone(), |ttl| self.rows.clone().with_ttl(ttl));
        rows.set(key, &value).await?;
        let key = format!("{}{key}", self.prefix);
        if ttl == Some(MOMENT) {
            // The key is then overdue, but a store deletes it only later, so the next reads must take care of that.
            sleep(2 * MOMENT).await;
            self.model.remove(&key);
        } else {
            self.model.insert(key, (value, ttl.is_some()));
        }
        Ok(())
    }

    async fn pages(&self, is_reverse: bool, limit: u32) -> Result<()> {
        let expected = self.expected(is_reverse);
        let mut rest = &expected[..];
        let mut cursor = None;
        loop {
            let page = self.scan(is_reverse).after(cursor).page(limit).await?;
            let wanted = rest.split_off(..rest.len().min(limit as usize)).unwrap_or_default();
            ensure!(Vec::from_iter(page.rows.into_iter().map(seen)) == wanted);
            ensure!(page.next.is_some() != rest.is_empty());
            let Some(next) = page.next.map(|next| next.to_string()) else { return Ok(()) };
            ensure!(next.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it)));
            cursor = Some(next.parse::<Cursor>()?);
        }
    }

    async fn stream(&self, is_reverse: bool, skipped: u32) -> Result<()> {
        let mut expected = self.expected(is_reverse);
        let mut cursor = None;
        if skipped > 0 && expected.len() > skipped as usize {
            cursor = self.scan(is_reverse).page(skipped).await?.next;
            expected.drain(..skipped as usize);
        }
        let mut stream = self.scan(is_reverse).after(cursor).stream();
        for row in expected {
            ensure!(stream.next().await.transpose()?.map(seen) == Some(row));
        }
        ensure!(stream.next().await.is_none());
        Ok(())
    }

    async fn transact(&self, keys: &[&str]) -> Result<()> {
        let rows = &self.rows;
        let read = self.state.transact(async |tx| {
            let mut have_ttls = Vec::new();
            for key in keys {
                have_ttls.push(tx.ttl(rows, key).await?.is_some());
            }
            Ok::<_, Error>((tx.get_many(rows, keys).await?, have_ttls))
        });
        let has_ttl = |key: &&str| self.entry(key).is_some_and(|(_, has_ttl)| has_ttl);
        ensure!(read.await? == (self.values(keys), keys.iter().map(has_ttl).collect()));
        Ok(())
    }

    fn scan(&self, is_reverse: bool) -> Scan<u32> {
        if is_reverse { self.rows.scan().reverse() } else { self.rows.scan() }
    }

    fn entry(&self, key: &str) -> Option<(u32, bool)> {
        self.model.get(&format!("{}{key}", self.prefix)).copied()
    }

    fn values(&self, keys: &[&str]) -> Vec<Option<u32>> {
        keys.iter().map(|key| self.entry(key).map(|(value, _)| value)).collect()
    }

    fn expected(&self, is_reverse: bool) -> Vec<Seen> {
        let own =
            |(key, row): (&String, &_)| Some((key.strip_prefix(self.prefix)?.to_owned(), *row));
        let rows = self.model.iter().filter_map(own);
        if is_reverse { rows.rev().collect() } else { rows.collect() }
    }
}
