//! [`InQuorate`]: the features of a `State`, from Rust.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::{LocalBoxFuture, try_join_all};
use quorate::state::{Changes, Watched};
use quorate::{Collection, Node, State};
use quorate_tests::PATIENCE;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::columns::Caller;
use super::loads::{Feature, HOLD, Load, TURNS, Timer};

pub(super) struct InQuorate {
    state: State,
    backend: Backend,
}

enum Backend {
    Embedded(Node),
    Url(String),
}

#[derive(Clone, Serialize, Deserialize)]
struct Line {
    sku: String,
    count: usize,
    price: f64,
    note: Option<String>,
}

const HOUR: Duration = Duration::from_secs(3_600);

impl InQuorate {
    pub(super) fn embedded(node: &Node) -> Self {
        Self { state: node.state().within(PATIENCE), backend: Backend::Embedded(node.clone()) }
    }

    pub(super) async fn connect(url: String) -> Result<Self> {
        Ok(Self {
            state: quorate::connect(&url).await?.within(PATIENCE),
            backend: Backend::Url(url),
        })
    }

    /// A handle with connections of its own.
    async fn other_client(&self) -> Result<State> {
        match &self.backend {
            Backend::Embedded(_) => Ok(self.state.clone()),
            Backend::Url(url) => Ok(quorate::connect(url).await?.within(PATIENCE)),
        }
    }

    async fn write_keys(&self, load: &Load) -> Result<()> {
        for keys in load.keys.chunks(125) {
            let set = |all: quorate::Transaction, key| all.set(key, &load.value);
            ensure!(keys.iter().fold(self.state.transaction(), set).commit().await?.succeeded);
        }
        Ok(())
    }

    async fn run(&self, load: &Load, timer: &mut Timer) -> Result<()> {
        match load.feature {
            Feature::Typed => return self.typed(load, timer).await,
            Feature::Watch => return self.watch(load, timer).await,
            Feature::Backlog => return self.backlog(load, timer).await,
            Feature::HandOver => return self.hand_over(load, timer).await,
            Feature::RunNow => return self.run_now(load, timer).await,
            Feature::Touch => _ = self.state.set_with_ttl(load.key(), &load.value, HOUR).await?,
            _ => {}
        }
        while timer.goes_on() {
            self.simple_step(load).await?;
        }
        Ok(())
    }

    async fn simple_step(&self, load: &Load) -> Result<()> {
        let state = &self.state;
        let texts: Collection<String> = state.collection("");
        match (load.feature, &self.backend) {
            (Feature::Get, _) => ensure!(state.get(load.key()).await?.is_some()),
            (Feature::Set, _) => _ = state.set(load.key(), &load.value).await?,
            (Feature::Update, _) => _ = texts.update(load.key(), change).await?,
            (Feature::Touch, _) => texts.with_ttl(HOUR).touch(load.key()).await?,
            (Feature::Transact, _) => {
                let rewrite = state.transact(async |tx| {
                    tx.get_many(&texts, &load.keys).await?;
                    for key in &load.keys {
                        tx.update(&texts, key, change).await?;
                    }
                    Ok::<_, quorate::Error>(())
                });
                rewrite.await?;
            }
            (Feature::GetMany, _) => {
                ensure!(state.get_many(&load.keys).await?.iter().all(Option::is_some));
            }
            (Feature::List, _) => ensure!(state.list(&load.prefix).await?.items.len() == load.size),
            (Feature::Mirror, _) => {
                let mirror = state.collection::<String>(&load.prefix).mirror();
                ensure!(mirror.get(&load.key()[load.prefix.len()..]).await?.is_some());
            }
            (Feature::Lock, _) => {
                let take = async |name| state.lock(name, HOUR).await?.release().await;
                try_join_all(load.keys.iter().map(take)).await?;
            }
            (Feature::Merged, Backend::Embedded(node)) => {
                let merged = node.merged().context("the node is a master")?;
                try_join_all(load.keys.iter().map(|name| merged.add(name, 1))).await?;
            }
            (feature, _) => unreachable!("{feature:?} is not a simple step"),
        }
        Ok(())
    }

    async fn typed(&self, load: &Load, timer: &mut Timer) -> Result<()> {
        let line = |count| Line { sku: format!("s{count}"), count, price: 1.5, note: None };
        let order: Vec<Line> = (0..load.size).map(line).collect();
        let orders = self.state.collection("");
        while timer.goes_on() {
            orders.set(load.key(), &order).await?;
        }
        Ok(())
    }

    async fn watch(&self, load: &Load, timer: &mut Timer) -> Result<()> {
        let writer = self.other_client().await?;
        let since = self.state.list(&load.prefix).await?.revision;
        let mut watches: Vec<_> =
            (0..load.size).map(|_| self.state.changes(&load.prefix, since)).collect();
        while timer.goes_on() {
            let write = async { Ok(writer.set(load.key(), &load.value).await?) };
            tokio::try_join!(write, try_join_all(watches.iter_mut().map(next_change)))?;
        }
        Ok(())
    }

    async fn backlog(&self, load: &Load, timer: &mut Timer) -> Result<()> {
        let since = self.state.list(&load.prefix).await?.revision;
        let mut changes = self.state.changes(&load.prefix, since);
        while timer.goes_on() {
            self.write_keys(load).await?;
            sleep(Duration::from_millis(100)).await;
            timer.restart_step();
            for _ in 0..load.size {
                next_change(&mut changes).await?;
            }
        }
        Ok(())
    }

    async fn hand_over(&self, load: &Load, timer: &mut Timer) -> Result<()> {
        let clients = try_join_all((0..load.size).map(|_| self.other_client())).await?;
        let take_turns = async |client: &State| {
            for _ in 0..TURNS {
                let lock = client.lock(load.key(), HOUR).await?;
                sleep(HOLD).await;
                lock.release().await?;
            }
            anyhow::Ok(())
        };
        while timer.goes_on() {
            try_join_all(clients.iter().map(take_turns)).await?;
        }
        Ok(())
    }

    async fn run_now(&self, load: &Load, timer: &mut Timer) -> Result<()> {
        let operator = self.other_client().await?.jobs();
        let began = Arc::new(Notify::new());
        let mut jobs = JoinSet::new();
        let mut name = String::new();
        for number in 0..load.size {
            // A name of its own, so that its first run is due at once.
            name = format!("{number}-{:x}", quorate_core::entropy());
            let notify = Arc::clone(&began);
            let work = move |_| {
                notify.notify_one();
                async { Ok(()) }
            };
            jobs.spawn(self.state.job(&name).every(HOUR).try_run(work));
            timeout(PATIENCE, began.notified()).await?;
        }
        while timer.goes_on() {
            sleep(Duration::from_millis(50)).await;
            timer.restart_step();
            operator.run_now(&name).await?;
            timeout(PATIENCE, began.notified()).await?;
        }
        Ok(())
    }
}

/// An update that changes nothing might not be written.
fn change(text: &mut String) {
    let last = text.pop();
    text.push(if last == Some('x') { 'y' } else { 'x' });
}

async fn next_change(changes: &mut Changes) -> Result<()> {
    let next = timeout(PATIENCE, changes.next()).await?.context("the watch has ended")??;
    ensure!(matches!(next, Watched::Changed(_)), "{next:?}");
    Ok(())
}

impl Caller for InQuorate {
    fn fill<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(self.write_keys(load))
    }

    fn time<'a>(&'a mut self, load: &'a Load) -> LocalBoxFuture<'a, Result<Option<f64>>> {
        Box::pin(async {
            if load.feature == Feature::Merged && matches!(self.backend, Backend::Url(_)) {
                return Ok(None);
            }
            let mut timer = Timer::default();
            self.run(load, &mut timer).await?;
            Ok(Some(timer.seconds()))
        })
    }
}
