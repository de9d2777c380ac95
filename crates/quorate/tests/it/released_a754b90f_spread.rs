//! Checks the spread that release `a754b90f` stored. Its data directory and its PostgreSQL tables have the same one, so the
//! tests of `quorate-postgres` share this file.

use quorate_core::LockService;
use quorate_dist_state::State;
use quorate_lock::JobState;

use crate::released_job_status::PATIENCE;

/// The stored plan of the spread.
pub(crate) async fn plan(state: &State) -> String {
    let stored = LockService::get(state, "\0quorate/spread/shards\0plan").await;
    let (text, _) = stored.expect("a read").expect("there is a plan");
    String::from_utf8(text).expect("it is JSON")
}

/// Two `members`, each an ID and the name of an instance, share four jobs. They keep them when a third brings a new job.
pub(crate) async fn check_spread(state: &State, members: [(u64, &str); 2]) {
    let [(first_id, first), (second_id, second)] = members;
    for (name, instance) in
        [("shard/0", first), ("shard/1", first), ("shard/2", second), ("shard/3", second)]
    {
        let job = state.jobs().get(name).await.expect("the job exists");
        assert_eq!((job.state, job.node.as_deref()), (JobState::Running, Some(instance)), "{name}");
    }

    let job = state.spread("shards").job("shard/4");
    tokio::spawn(job.try_run(|lock| async move {
        lock.ends().await;
        Ok(())
    }));
    let is_in_plan = async {
        while !plan(state).await.contains("shard/4") {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, is_in_plan).await.expect("the new member joins");

    // An unreadable plan would have been replaced with one that has only the new member.
    let plan = plan(state).await;
    let kept = [(first_id, 0, r#""shard/0","shard/1""#), (second_id, 1, r#""shard/3","shard/2""#)];
    for (id, slot, jobs) in kept {
        let member = format!(
            r#""{id}":{{"slot":{slot},"is_healthy":true,"is_settled":true,"jobs":[{jobs}],"lacks":["shard/4"]}}"#
        );
        assert!(plan.contains(&member), "{plan} lacks {member}");
    }
}
