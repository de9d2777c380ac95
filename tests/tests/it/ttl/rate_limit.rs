//! The recipe for a rate limit on three `quorated` processes, whose leader is killed while windows are open.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate::State;
use quorate_tests::{ClusterOptions, now, say};

use self::recipe::{LIMIT, WINDOW, admit};
use crate::common::ready_cluster;

#[path = "../../../../examples/examples/rate_limit.rs"]
#[allow(dead_code, clippy::print_stdout, reason = "the test replaces `main`")]
mod recipe;

/// For each user: the time before the first request, and how long after it each admission returned.
type Admissions = Arc<Mutex<BTreeMap<usize, (Instant, Vec<Duration>)>>>;

/// Goes round all users, of whom another one arrives every 500 ms.
async fn make_requests(state: State, began: Instant, admissions: Admissions) {
    loop {
        for user in 0..=began.elapsed().as_millis() as usize / 500 {
            admissions.lock().expect("no panic").entry(user).or_insert_with(|| (now(), Vec::new()));
            if admit(&state, &user.to_string()).await.unwrap_or(false) {
                let mut all = admissions.lock().expect("no panic");
                let (first, admitted) = all.get_mut(&user).expect("the user has begun");
                admitted.push(first.elapsed());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

#[test]
fn no_window_admits_too_many_requests_through_crashes_of_the_leader() {
    let (mut cluster, _) = ready_cluster(ClusterOptions::default().with_preset("lan"));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let admissions = Admissions::default();
    let began = now();
    for node in 0..3 {
        let url = format!("quorate://{}/test", cluster.cluster_address(node));
        let state = cluster.until(|| runtime.block_on(quorate::connect(&url)).ok());
        runtime.spawn(make_requests(state, began, Arc::clone(&admissions)));
    }
    let limit = LIMIT as usize;
    let admitted =
        |user| admissions.lock().expect("no panic").get(&user).map_or(0, |it| it.1.len());
    for user in [1, 5, 9] {
        let leader = cluster.ready();
        cluster.until(|| (admitted(user) > 0).then_some(()));
        cluster.kill(leader);
        cluster.start_node(leader).expect("the node restarts");
    }
    cluster.until(|| (admitted(1) > limit).then_some(()));
    drop(runtime);

    // A restarted leader reads its wall clock in whole milliseconds, and a moment after its monotonic one.
    let window = WINDOW * 99 / 100;
    let all = admissions.lock().expect("no panic");
    for (user, (_, admitted)) in &*all {
        let mut first_of_each_window = admitted.iter().step_by(limit).zip(0..);
        assert!(
            first_of_each_window.all(|(after, windows)| *after >= window * windows),
            "{user}: {admitted:?}"
        );
    }
    say(&format!("{} admissions", all.values().map(|it| it.1.len()).sum::<usize>()));
}
