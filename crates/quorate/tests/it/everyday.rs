//! What the simulator cannot show of the everyday API: spans, log lines, JSON and a real witness.

use std::io::{self, Read as _, Seek as _};
use std::time::Duration;

use quorate::internal::with_initial_members;
use quorate::status::{ClusterId, Configuration};
use quorate::{ErrorKind, Node, NodeId};
use quorate_storage::SimDisk;
use tokio::time::timeout;
use tracing_subscriber::fmt::format::FmtSpan;

use crate::common::{PATIENCE, alone, local, started_in_memory};

/// The events and closed spans of `work`. The runtime must have a single thread.
async fn log_of(work: impl Future<Output = ()>) -> String {
    let mut file = tempfile::tempfile().expect("a file");
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter("quorate=debug")
        .with_ansi(false)
        .with_span_events(FmtSpan::CLOSE)
        .with_writer(file.try_clone().expect("a file"));
    // With only one dispatcher, `tracing` lets a thread without a subscriber disable a callsite for all threads.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let logging = tracing::subscriber::set_default(subscriber.finish());
    work.await;
    drop(logging);
    let mut log = String::new();
    file.rewind().and_then(|()| file.read_to_string(&mut log)).expect("the log is text");
    log
}

#[tokio::test]
async fn calls_that_succeed_but_may_surprise_log_one_warning_each() {
    let log = log_of(async {
        let node = started_in_memory(alone()).await;
        let state = node.state().within(PATIENCE);
        for hours in [24, 25] {
            state.session(Duration::from_secs(hours * 3_600)).await.unwrap();
        }
        let offer =
            || state.job("digest").until(tokio::task::yield_now()).try_run(async |_| Ok(()));
        tokio::try_join!(offer(), offer()).unwrap();
        offer().await.unwrap();
        node.shutdown().await;
    })
    .await;
    for text in ["was lowered", "with this name twice"] {
        let warnings = log.lines().filter(|line| line.contains("WARN") && line.contains(text));
        assert_eq!(warnings.count(), 1, "{text}: {log}");
    }
}

#[tokio::test]
async fn spans_name_tasks_keys_and_outcomes_but_no_values() {
    let log = log_of(async {
        let node = started_in_memory(alone()).await;
        let names = node.state().within(PATIENCE).collection::<String>("name/");
        let (done, is_done) = tokio::sync::oneshot::channel();
        let work = async move {
            names.set("a", &"secret".to_owned()).await?;
            names.update("a", |name| name.push('!')).await?;
            done.send(()).map_err(|()| quorate::Error::from(ErrorKind::Unavailable))
        };
        node.state()
            .runner()
            .task("rename", work)
            .run_until(is_done)
            .await
            .expect("a clean shutdown");
    })
    .await;
    for span in ["quorate.read{", "quorate.write{", "quorate.update{"] {
        let is_complete = |line: &&str| {
            let fields = line.rsplit_once(span).and_then(|(_, rest)| rest.split_once("}: "));
            fields.is_some_and(|(fields, _)| {
                ["name/a", "attempts=1", r#"outcome="ok""#].iter().all(|it| fields.contains(it))
            })
        };
        let line = log.lines().find(is_complete).unwrap_or_else(|| panic!("no {span} in {log}"));
        assert!(line.contains(r#"quorate.task{name="rename"}"#), "{line}");
    }
    assert!(!log.contains("secret"), "{log}");
}

#[tokio::test]
async fn a_stopping_node_warns_only_if_nothing_used_its_grace_period() {
    for has_server in [false, true] {
        let log = log_of(async {
            let config = local("a").enable_state().drain_grace(Duration::from_millis(1));
            let node = started_in_memory(config.build().expect("it is valid")).await;
            let mut runner = node.state().runner();
            if has_server {
                runner = runner.server("http", |stop| async {
                    stop.await;
                    io::Result::Ok(())
                });
            }
            runner.run_until(async {}).await.expect("a clean shutdown");
        })
        .await;
        assert_eq!(log.contains("`api.drain_grace` has no effect"), !has_server, "{log}");
    }
}

#[tokio::test]
async fn the_status_is_json() {
    let node = started_in_memory(alone()).await;
    node.state().within(PATIENCE).set("a", "1").await.expect("a write");
    let status = serde_json::to_value(node.status()).expect("it has only text keys");
    assert_eq!([&status["node"], &status["leader"], &status["role"]], ["a", "a", "leader"]);
    let info = serde_json::to_value(node.cluster().info()).expect("its numbers fit JSON");
    assert!(info["cluster_id"] == status["cluster"] && status["cluster"].is_string(), "{info}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_writes_and_its_mirror_follows_by_polling() {
    let data = [NodeId::new("a"), NodeId::new("b")].map(Result::unwrap);
    let seeds = &mut Vec::new();
    let mut start = async |id: &str| {
        let config = local(id).seeds(seeds.clone()).flag("storage.segment_bytes", "65536");
        let config = config.enable_state().flag("cluster.witness", &(id == "w").to_string());
        let builder =
            Node::builder(config.build().expect("it is valid")).disk(SimDisk::new().attach());
        let members = Configuration::of_voters(data.clone());
        let builder =
            if id == "w" { builder } else { with_initial_members(builder, ClusterId(7), members) };
        let node = builder.start().await.expect("it starts");
        seeds.push(node.address().to_string());
        node
    };
    let _a = start("a").await;
    let _b = start("b").await;
    let witness = start("w").await;
    let numbers = witness.state().within(PATIENCE).collection::<u32>("number/");
    let mut mirror = numbers.mirror();
    for expected in 1..=2 {
        let updated = numbers.update_or_default("a", |number| *number += 1).await;
        assert_eq!(updated.expect("an update"), expected);
        while mirror.get("a").await.expect("a listing") != Some(expected) {
            timeout(PATIENCE, mirror.changed()).await.expect("a poll").expect("the node runs");
        }
    }
}
