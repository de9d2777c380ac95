//! The health, the drain and the shutdown of a node work through each kind of wrapper around its link.

use std::time::Duration;

use quorate::errors::StopReason;
use quorate::parts::{self, adopt};
use quorate::status::HealthDigest;
use quorate::{Config, Node, State};

use crate::support::bare_link::Bare;
use crate::support::scene::{at, node_with, note, now, play};
use crate::support::tricky_link::{Trick, Tricky};

#[derive(Debug, Clone, Copy)]
enum Wrapper {
    Mapped,
    ForwardsPools,
}

impl Wrapper {
    fn around(self, state: State) -> State {
        let link = state.link().clone();
        match self {
            Self::Mapped => adopt(state.map_link(|link| Bare::new(link, Duration::ZERO))),
            Self::ForwardsPools => {
                adopt(parts::State::over(Tricky::new(link, Trick::LoseResponse)))
            }
        }
    }
}

/// Runs `service` with a node whose grace period is 3 s, behind one wrapper and behind two.
fn check<F>(service: fn(Node, State) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let stacks: [&[Wrapper]; 3] =
        [&[Wrapper::Mapped], &[Wrapper::ForwardsPools], &[Wrapper::Mapped, Wrapper::ForwardsPools]];
    for stack in stacks {
        let notes = play((1, 15), &[], move |me| async move {
            let config = Config::builder().enable_state().drain_grace(Duration::from_secs(3));
            let node = node_with(&me, config).await?;
            if me.index() == 1 && now() < 3_000 {
                let state = stack.iter().fold(node.state(), |state, wrapper| wrapper.around(state));
                service(node, state).await?;
                note(&me, "done");
            }
            Ok(())
        });
        assert_eq!(notes.all("done").len(), 1, "{stack:?}");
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

/// Such a wrapper may change the keys, or lead to another cluster.
#[test]
fn a_wrapper_that_does_not_forward_its_pools_shares_no_sessions() {
    check(|_, state| async move {
        let state = state.with_retries();
        state.set("key", "first").await?;
        let wrapped = state.map_link(|link| Bare::new(link, Duration::ZERO));
        wrapped.set("key", "second").await?;
        assert_eq!(wrapped.link().sessions_opened(), 1);
        Ok(())
    });
}
