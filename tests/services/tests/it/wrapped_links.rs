//! The health, the drain and the shutdown of a node work through wrappers around its link.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate::errors::StopReason;
use quorate::parts::{Command, Link, LinkWrapper, WriteResponse};
use quorate::state::{Bytes, Changes, ConsistencyLevel, KeyChange, Op, Seen, Watched};
use quorate::status::HealthDigest;
use quorate::{Config, Error, ErrorKind, Node, State, Transaction};

use crate::support::scene::{at, node_with, note, now, play};

struct Empty;

impl LinkWrapper for Empty {}

/// Runs `service` with a node whose grace period is 3 s, behind one wrapper and behind two.
fn check<F>(service: fn(Node, State) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    for wrappers in 1..=2 {
        let notes = play((1, 15), &[], move |me| async move {
            let config = Config::builder().enable_state().drain_grace(Duration::from_secs(3));
            let node = node_with(&me, config).await?;
            if me.index() == 1 && now() < 3_000 {
                let state = (0..wrappers).fold(node.state(), |state, _| state.wrap_link(Empty));
                service(node, state).await?;
                note(&me, "done");
            }
            Ok(())
        });
        assert_eq!(notes.all("done").len(), 1, "{wrappers}");
    }
}

#[test]
fn a_sick_node_withdraws_its_registration() {
    check(|node, state| async move {
        let instances = state.collection::<u32>("service/");
        tokio::spawn(instances.register("a", &1));
        at(4_000).await;
        assert_eq!(instances.get("a").await?, Some(1));
        node.cluster().report_health(HealthDigest::Unhealthy).await;
        assert!(!state.lifecycle().is_healthy());
        at(8_000).await;
        assert_eq!(instances.get("a").await?, None);
        Ok(())
    });
}

#[test]
fn a_runner_serves_for_the_grace_period_and_then_stops_the_node() {
    check(|node, state| async move {
        let served = node.clone();
        let runner = state.runner().server("http", async move |stop| {
            stop.await;
            assert_eq!(now() / 1_000, 8);
            assert!(served.readiness().is_err());
            anyhow::Ok(())
        });
        runner.run_until(at(5_100)).await?;
        assert!(state.lifecycle().has_stopped());
        assert_eq!(node.stopped().await, StopReason::Asked);
        Ok(())
    });
}

#[test]
fn a_node_that_is_stopped_elsewhere_waits_for_the_runner() {
    check(|node, state| async move {
        let runner = state.runner().server("http", async move |stop| {
            node.stop();
            stop.await;
            assert!(state.lifecycle().is_stopping());
            state.set("last", "request").await.map(drop)
        });
        Ok(runner.run_until(std::future::pending::<()>()).await?)
    });
}

#[test]
fn a_wrapper_without_methods_still_streams_changes() {
    check(|_, state| async move {
        let mut changes = state.changes("key", state.list("key").await?.revision);
        state.set("key", "new").await?;
        let change = changes.next().await.transpose()?;
        assert!(
            matches!(change, Some(Watched::Changed(KeyChange { value: Some(value), .. })) if value == "new")
        );
        Ok(())
    });
}

#[test]
fn a_lock_fences_the_writes_on_both_sides_of_a_wrapper() {
    check(|node, wrapped| async move {
        let plain = node.state();
        for (holder, writer) in [(&wrapped, &plain), (&plain, &wrapped)] {
            let lock = holder.lock("x", Duration::from_secs(60)).await?;
            plain.release_lock("x", lock.token()).await?;
            let late = lock.run(|_| writer.set("key", "late")).await.expect("no renewal was due");
            assert_eq!(late.unwrap_err().kind(), ErrorKind::LockLost);
        }
        Ok(())
    });
}

/// Applies the first write in a session, ends that session, and sends the write again.
#[derive(Default)]
struct Resending(AtomicU32);

impl LinkWrapper for Resending {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        if let Some(tag) = command.tag
            && self.0.fetch_add(1, Ordering::Relaxed) == 0
        {
            link.write(command.clone(), level, wait).await?;
            link.write(
                Command { tag: None, op: Op::CloseSession { session: tag.session } },
                level,
                wait,
            )
            .await?;
        }
        link.write(command, level, wait).await
    }
}

/// Without a wrapper, a node concludes from the missing session that the write had no effect, and repeats it.
#[test]
fn a_wrapper_that_resends_never_applies_a_write_twice() {
    check(|node, _| async move {
        let state = node.state().wrap_link(Resending::default()).with_retries();
        assert_eq!(state.set("key", "once").await.unwrap_err().kind(), ErrorKind::Unknown);
        assert_eq!(state.get("key").await?.map(|item| item.version), Some(1));
        Ok(())
    });
}

/// Passes each stream on as the source of a new one.
struct Restreaming;

impl LinkWrapper for Restreaming {
    fn changes(&self, link: &Arc<dyn Link>, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(link.changes(prefix, since), since)
    }
}

#[test]
fn a_mirror_over_a_wrapped_stream_never_shows_part_of_a_transaction() {
    check(|_, state| async move {
        let state = state.wrap_link(Restreaming);
        let mut mirror = state.collection::<u32>("n/").mirror();
        mirror.list().await?;
        for round in 1..=3 {
            // The mirror yields several times while it reads this many changes.
            let set = |all: Transaction, key| all.set(format!("n/{key}"), round.to_string());
            assert!((0..128).fold(state.transaction(), set).commit().await?.succeeded);
            loop {
                let values: Vec<u32> = mirror.list().await?.into_values().collect();
                if values.contains(&round) {
                    assert_eq!(values, [round; 128]);
                    break;
                }
                mirror.changed().await?;
            }
        }
        Ok(())
    });
}

/// Loses the response to every write in a session.
struct Deaf;

impl LinkWrapper for Deaf {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        if command.tag.is_some() {
            return Err(Error::new(ErrorKind::Unknown, "the wrapper's own cause"));
        }
        link.write(command, level, wait).await
    }
}

#[test]
fn a_retried_write_keeps_the_cause_of_its_unknown_outcome() {
    check(|_, state| async move {
        let numbers = state.wrap_link(Deaf).collection::<u32>("n/");
        let error = numbers.set("a", &1).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unknown);
        assert!(error.to_string().contains("the wrapper's own cause"), "{error}");
        Ok(())
    });
}

/// Counts the sessions that are opened.
struct Sessions(Arc<AtomicU32>);

impl LinkWrapper for Sessions {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        if matches!(command.op, Op::OpenSession { .. }) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
        link.write(command, level, wait).await
    }
}

#[test]
fn a_new_wrapper_for_each_request_opens_no_further_sessions() {
    check(|_, state| async move {
        let opened = Arc::default();
        for request in 0..10 {
            let numbers = state.wrap_link(Sessions(Arc::clone(&opened))).collection::<u32>("n/");
            numbers.set("a", &request).await?;
        }
        assert_eq!(opened.load(Ordering::Relaxed), 1);
        Ok(())
    });
}
