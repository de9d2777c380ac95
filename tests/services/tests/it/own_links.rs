//! A user's link needs no more than the manual says, and its errors reach the caller as they are.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::parts::{BoxFuture, Command, Found, Link, Query, ReadLevel, WriteResponse};
use quorate::state::{Applied, ConsistencyLevel, Revision};
use quorate::status::LogId;
use quorate::{Error, ErrorKind, State};
use quorate_core::ClusterTime;
use quorate_kv::{Limits, Store};
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum Own {
    /// Passes on whatever the store replies.
    Store(Arc<Mutex<Store>>),
    Stalled,
    Failing(ErrorKind),
}

impl Own {
    async fn store(&self) -> Result<&Mutex<Store>, Error> {
        match self {
            Self::Store(store) => Ok(store),
            Self::Stalled => pending().await,
            Self::Failing(kind) => Err(Error::new(*kind, "the link's own cause")),
        }
    }
}

impl Link for Own {
    fn write(
        &self,
        command: Command,
        _: Option<ConsistencyLevel>,
        _: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(async move {
            let mut store = self.store().await?.lock().expect("no test panics with the store");
            let log_id = LogId::new(1, store.revision().0 + 1);
            let reply = store.apply(Applied { id: log_id, time: ClusterTime::ZERO }, command);
            Ok(WriteResponse {
                reply,
                log_id,
                reached: ConsistencyLevel::Quorum,
                acked: Vec::new(),
            })
        })
    }

    fn read(
        &self,
        query: Query,
        _: ReadLevel,
        _: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>> {
        Box::pin(async move {
            let store = self.store().await?.lock().expect("no test panics with the store");
            Ok((store.query(&query, ClusterTime::ZERO), store.revision()))
        })
    }
}

#[tokio::test(start_paused = true)]
async fn the_refusals_of_the_store_are_errors_without_effect() -> anyhow::Result<()> {
    let mut store = Store::new(Limits::default());
    store.begin_format(4);
    let state = State::over(Own::Store(Arc::new(store.into())));
    assert_eq!(state.set("", "no key").await.unwrap_err().kind(), ErrorKind::Rejected);

    let lock = state.lock("report", 10 * SECOND).await?;
    let fenced = lock.state();
    fenced.set("key", "in time").await?;
    lock.release().await?;
    assert_eq!(fenced.set("key", "late").await.unwrap_err().kind(), ErrorKind::LockLost);
    assert_eq!(state.get("key").await?.unwrap().value, "in time");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_by_its_deadline_although_the_link_has_no_timeout() {
    let state = State::over(Own::Stalled).within(SECOND);
    let began = Instant::now();
    assert_eq!(state.set("key", "value").await.unwrap_err().kind(), ErrorKind::Unknown);
    assert_eq!(state.get("key").await.unwrap_err().kind(), ErrorKind::Unavailable);
    assert_eq!(began.elapsed(), 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn locks_and_collections_keep_the_kind_and_the_cause_of_a_refusal() {
    for kind in [ErrorKind::Rejected, ErrorKind::Unavailable] {
        let state = State::over(Own::Failing(kind));
        let of_lock = state.lock("report", SECOND).await.unwrap_err();
        let of_collection = state.collection::<u32>("n/").set("a", &1).await.unwrap_err();
        for error in [of_lock, of_collection] {
            assert_eq!(error.kind(), kind);
            assert!(error.to_string().contains("the link's own cause"), "{error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_collection_keeps_the_cause_of_a_session_that_could_not_be_opened() {
    let state = State::over(Own::Failing(ErrorKind::Unknown));
    let error = state.collection::<u32>("n/").set("a", &1).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(error.to_string().contains("the link's own cause"), "{error}");
}
