//! Records that wrong clocks, other schedules and an older release have left.

use quorate_lock::{Missed, Outcome};
use serde_json::json;

use super::{EACH_SECOND, FAR_AWAY, HOUR, Scenes, now, scenes, succeed};

/// The beginning of the hour before this one.
fn last_hour() -> u64 {
    (now() / HOUR - 1) * HOUR
}

pub(super) fn scenes() -> Scenes {
    scenes! { scene:
        "a clock that was a day ahead" => {
            let done = last_hour() + 25 * HOUR;
            let from = last_hour();
            let record = json!({"done": done, "next": done + 1_000, "holder": 1, "schedule": "* * * * * * UTC", "skipped": [[from, done - 1]]});
            scene.plant(record).await;
            let mut attempts = scene.offer(scene.cron(EACH_SECOND), succeed);
            let dues = [attempts.next_due().await, attempts.next_due().await];
            assert!(dues[0] < dues[1] && dues[1] <= now(), "{dues:?}");
            assert_eq!(scene.until(|_| true).await.next_ms, Some(done + 1_000));
        },
        "a clock that is behind finished runs" => {
            let done = last_hour() + 3 * HOUR;
            scene.plant(json!({"done": done, "next": done + 1_000})).await;
            let mut attempts = scene.offer(scene.cron(EACH_SECOND), succeed);
            scene.run_now().await;
            assert_eq!(attempts.next_due().await % 2, 1, "only the requested run comes");
        },
        "an outage" => {
            let done = last_hour();
            let began = now();
            scene.plant(json!({"done": done, "next": done + 1_000})).await;
            let due = scene.offer(scene.cron(EACH_SECOND), succeed).next_due().await;
            assert!(due >= began);
            let job = scene.until(|job| !job.history.is_empty()).await;
            assert!(job.missed >= (due - done) / 1_000 - 1 && job.history.iter().any(|run| run.missed > 3_000), "{job:?}");
        },
        "an outage with Missed::Skip" => {
            scene.plant(json!({"done": 0, "next": 31_536_000_000_u64})).await;
            scene.offer(scene.cron("0 0 0 1 1 * 1971,1972,2999").missed(Missed::Skip), succeed);
            let job = scene.until(|job| !job.history.is_empty()).await;
            assert_eq!((job.missed, job.history[0].outcome, job.last), (2, Outcome::Skipped, None));
        },
        "a denser schedule with Missed::All" => {
            let done = last_hour();
            let began = now();
            scene.plant(json!({"done": done, "next": done + 48 * HOUR})).await;
            assert!(scene.offer(scene.cron(EACH_SECOND).missed(Missed::All), succeed).next_due().await >= began);
        },
        "a run that the old schedule owes" => {
            let owed = last_hour();
            scene.plant(json!({"done": owed - HOUR, "next": owed, "holder": 1, "schedule": "0 * * * * UTC"})).await;
            assert_eq!(scene.offer(scene.cron(FAR_AWAY), succeed).next_due().await, owed);
        },
        "the open run of an older release" => {
            let due = last_hour();
            let run = json!({"due": due, "attempt": 1, "node": "old", "token": 1, "steps": {}});
            scene.plant(json!({"done": due - HOUR, "next": due, "run": run})).await;
            let mut attempts = scene.offer(scene.cron("0 * * * *").missed(Missed::All), succeed);
            let first = attempts.next().await;
            assert_eq!((super::ms(first.due()), first.attempt(), attempts.next_due().await), (due, 2, due + HOUR));
        },
        "a schedule whose times have passed" => {
            let mut attempts = scene.offer(scene.cron("0 0 0 1 1 * 1999"), succeed);
            let job = scene.until(|job| job.schedule.is_some()).await;
            assert_eq!((job.next_ms, job.run), (None, None));
            scene.run_now().await;
            assert!(attempts.next_due().await > now() - HOUR);
        },
        "schedules that make no sense" => {
            for expression in ["0 0 31 2,4 *", "0 0 0 29 2 * 2027", "*/61 * * * *", "0 0 1 */13 *"] {
                assert!(scene.cron(expression).try_run(succeed).await.is_err(), "{expression}");
            }
            assert!(scene.jobs().get(scene.name).await.is_err());
        },
    }
}
