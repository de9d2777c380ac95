//! Thousands of jobs and locks, and many keys, on nodes that are 100 ms apart.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate::State;
use quorate_tests::{Cluster, ClusterOptions};

use super::chromium;
use super::page::{DESKTOP, PHONE, Page};
use crate::common::{ctl_json, ready_cluster};
use crate::jobs::FAR_AWAY;

const DAY: Duration = Duration::from_secs(86_400);

/// More than one page of the locks of jobs, and of others.
#[test]
fn each_of_many_jobs_and_locks_is_three_steps_away() {
    check(1_020, 5_000);
}

/// The release check runs this with optimised programs.
#[test]
#[ignore = "slow"]
fn each_job_and_lock_is_three_steps_away_at_full_size() {
    check(5_000, 1_000_000);
}

/// There are `count` jobs, and as many locks.
fn check(count: usize, keys: usize) {
    let Some(program) = chromium() else { return };
    let options = ClusterOptions { network: Some(1), ..ClusterOptions::default() };
    let (cluster, leader) = ready_cluster(options.with_preset("wan"));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = quorate_client::Client::builder().cluster_name("test");
    let client = runtime.block_on(client.connect([cluster.cluster_address(leader)]));
    let state = client.expect("a client").state().within(Duration::from_secs(60));
    runtime.block_on(fill(&state, count, keys));
    let follower = (leader + 1) % 3;
    let api = cluster.api_address(follower);
    let idle = || {
        let (_, view) = cluster.client(follower).call("GET", "/v1/dashboard?view=jobs", None)?;
        (view["jobs"]["groups"]["idle"] == count).then_some(())
    };
    quorate_tests::wait_until(Duration::from_secs(600), idle).expect("all jobs have a holder");
    cluster.network().set_round_trip(Duration::from_millis(100));

    let mut page = Page::open(&program, api);
    let [jobs, locks] = [count + 1, count].map(|it| format!("{},{:03}", it / 1_000, it % 1_000));
    for text in
        [&format!("Jobs\n{jobs}\n1 with problems"), &format!("Locks held\n{locks}\n1 with waiters")]
    {
        page.sees(text);
    }
    for size in [PHONE, DESKTOP] {
        page.resize(size);
        page.choose("Jobs");
        page.lists_first(&["zz-broken", "tenant/0"]);
        page.choose("Next");
        page.sees("Page 2 of");
        page.search("tenant/1");
        page.lists_first(&["tenant/1", "tenant/10"]);
        page.choose("Locks");
        page.lists_first(&["order/999", "order/0"]);
        page.sees("billing-7");
        page.search("ORDER/1019");
        page.lists_first(&["order/1019"]);
        page.choose("Keys");
        page.lists_first(&["event/…"]);
        page.choose("event/…");
        page.lists_first(&["event/0", "event/1"]);
    }
    page.choose("Count all");
    page.sees(",000 keys");
    assert!(!page.text().contains("couldn't"), "{}", page.text());

    // A focused row that moves out of sight doesn't take the reader along.
    page.choose("Jobs");
    page.lists_first(&["zz-broken", "tenant/0", "tenant/1"]);
    page.value("document.querySelector('[data-key=\"tenant/1\"] a').focus(); scrollTo(0, 2000)");
    runtime.block_on(state.jobs().pause("tenant/1")).expect("it is stored");
    page.lists_first(&["zz-broken", "tenant/1"]);
    assert_eq!(page.value("scrollY > 1900"), true);

    assert_reads_no_job(&cluster, follower, count);
    assert_eq!(ctl_json(api, "locks")["locks"].as_array().map(Vec::len), Some(count));
}

/// Neither a scrape nor a listing makes a read for each job.
fn assert_reads_no_job(cluster: &Cluster, node: usize, count: usize) {
    let client = cluster.client(node);
    let reads = || client.metric("quorate_state_operations_total", r#"kind="read",outcome="ok""#);
    let before = reads().expect("a counter");
    assert_eq!(client.metric("quorate_job_paused", "tenant/1019"), Some(0.0));
    let (status, jobs) = client.call("GET", "/v1/jobs", None).expect("a response");
    assert_eq!((status, jobs["jobs"].as_array().map(Vec::len)), (200, Some(count + 1)));
    let during = reads().expect("a counter") - before;
    assert!(during < 100.0, "{during} reads");
}

async fn fill(state: &State, count: usize, keys: usize) {
    let write = async |first: usize| {
        let mut batch = state.transaction();
        for number in first..first + 125 {
            batch = batch.set(format!("event/{number}"), "{}");
        }
        assert!(batch.commit().await.expect("a response").succeeded);
    };
    stream::iter((0..keys).step_by(125)).for_each_concurrent(16, write).await;
    let lock = async |number| {
        let taken = state.acquire_lock(format!("order/{number}"), DAY, DAY).await;
        taken.expect("a response").expect("it is free");
    };
    stream::iter(0..count).for_each_concurrent(64, lock).await;
    let waiter = state.owner("billing-7").within(DAY);
    tokio::spawn(async move { waiter.lock("order/999", DAY).await });
    tokio::spawn(state.job("zz-broken").attempts(1).try_run(async |_| Err("no stamps".into())));
    for number in 0..count {
        let job = state.job(format!("tenant/{number}")).takeover(DAY).cron(FAR_AWAY, "UTC");
        tokio::spawn(job.try_run(async |_| Ok(())));
    }
}
