//! `quoratectl jobs` and the HTTP routes, for the job of a client.

use quorate_tests::{Cluster, ClusterOptions};

use crate::embedded::quoratectl;

/// A name with everything that a path, a terminal or a page could misread.
pub(crate) const NAME: &str = "shop/<b>50% off?#";

#[test]
fn an_operator_controls_the_job_of_a_client() {
    let cluster = Cluster::start(ClusterOptions::of(1)).unwrap();
    cluster.ready();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime
        .block_on(
            quorate_client::Client::builder()
                .cluster_name("test")
                .connect([cluster.cluster_address(0)]),
        )
        .unwrap();
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let job = client.job(NAME).cron(super::FAR_AWAY, "UTC").until(stopped);
    let job = runtime.spawn(job.try_run(|_| async { Err("the <i>bank</i> is closed".into()) }));
    let jobs = |words: &[&str]| {
        let output = quoratectl(cluster.api_address(0), &[&["jobs"], words].concat());
        (
            output.status.code(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    let shows = |words: &[&str], code, text: &str| {
        cluster.until(|| {
            Some(jobs(words)).filter(|(exit, output)| *exit == Some(code) && output.contains(text))
        });
    };
    shows(&[], 0, "2999-01-01T00:00:00Z  idle");
    shows(&["pause", "other"], 1, "no job named");
    shows(&["cancel", NAME], 1, "no run to cancel");
    assert_eq!(jobs(&["run", NAME]).0, Some(0));
    shows(&["show", NAME], 1, "failed: the <i>bank</i> is closed");
    let path = "/v1/jobs/shop%2F%3Cb%3E50%25%20off%3F%23/pause";
    assert_eq!(cluster.client(0).call("POST", path, None).unwrap().0, 202);
    shows(&[], 0, "paused");
    assert_eq!(cluster.client(0).metric("quorate_job_failed_attempts", "shop/"), Some(0.0));
    assert_eq!(jobs(&["cancel", NAME]).0, Some(0));
    shows(&["show", NAME], 0, "cancelled");
    shows(&["forget", NAME], 1, "still offers");
    drop(stop);
    assert_eq!(runtime.block_on(job).unwrap(), Ok(()));
    shows(&["forget", NAME], 0, "is forgotten");
    assert!(!jobs(&[]).1.contains("shop"));
}

#[test]
fn the_list_counts_the_jobs_of_each_instance() {
    let cluster = Cluster::start(ClusterOptions::of(1)).unwrap();
    cluster.ready();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = quorate_client::Client::builder().cluster_name("test");
    let client = runtime.block_on(client.connect([cluster.cluster_address(0)])).unwrap();
    for (job, node) in [("x", "a"), ("y", "b"), ("z", "a")] {
        runtime
            .spawn(client.job(job).on(node).cron(super::FAR_AWAY, "UTC").try_run(async |_| Ok(())));
    }
    cluster.until(|| {
        let listed = quoratectl(cluster.api_address(0), &["jobs"]).stdout;
        listed.ends_with(b"\n3 jobs: 2 on a, 1 on b\n").then_some(())
    });
}
