//! Limits, shutdown and the commands of operators.

use std::time::Duration;

use quorate_lock::{JobError, JobState, Outcome};
use tokio::sync::{mpsc, oneshot};

use super::{EACH_SECOND, FAR_AWAY, Scenes, hang, scenes, succeed};

const HOUR: Duration = Duration::from_secs(3_600);

pub(super) fn scenes() -> Scenes {
    let mut scenes = limits_and_commands();
    scenes.extend(shutdowns_and_failures());
    scenes
}

fn limits_and_commands() -> Scenes {
    scenes! { scene:
        "limits of time and attempts" => {
            let job = scene.cron(EACH_SECOND).timeout(Duration::from_millis(50)).attempts(2);
            let mut attempts = scene.offer(job, hang);
            let runs = [attempts.next().await, attempts.next().await, attempts.next().await];
            assert_eq!(runs.each_ref().map(quorate_lock::Run::attempt), [1, 2, 1]);
            // The scene still has the guards of the earlier attempts.
            assert!(runs[0].token() < runs[1].token() && runs[1].due() < runs[2].due());
            let job = scene.until(|job| job.failed_attempts > 0).await;
            let first = job.history.last().unwrap();
            assert_eq!((first.outcome, first.error.as_deref()), (Outcome::GaveUp, Some("timed out after 50ms")));
        },
        "a run while paused" => {
            let mut attempts = scene.offer(scene.cron(EACH_SECOND), succeed);
            attempts.next().await;
            scene.jobs().pause(scene.name).await.unwrap();
            // A holder that dies before it has added the job to the index leaves that to the next one.
            scene.until_listed().await;
            scene.offers.shutdown().await;
            // Another run may have begun before the pause, and its guard would keep the lock.
            drop(attempts);
            let mut attempts = scene.offer(scene.cron(EACH_SECOND), succeed);
            let paused = scene.until(|job| job.state == JobState::Paused && job.node.is_some() && !job.ignores_commands).await;
            scene.jobs().run_now(scene.name).await.unwrap();
            // The pause may have caught a run that was dropped, and that one comes first.
            let due = attempts.next_due().await;
            assert!(paused.run.map_or(due % 2 == 1, |run| run.due_ms == due));
            let job = scene.until(|job| job.run.is_none() && !job.is_run_requested).await;
            assert!(job.next_ms == paused.next_ms && attempts.0.is_empty());
            scene.jobs().resume(scene.name).await.unwrap();
            assert_eq!(attempts.next_due().await % 1_000, 0);
        },
        "requests that a continuous job cannot fulfil" => {
            let (begin, mut begun) = mpsc::channel(10);
            scene.offers.spawn(scene.job().try_run(move |_| {
                let _ = begin.try_send(());
                std::future::pending()
            }));
            begun.recv().await;
            assert!(matches!(scene.jobs().run_now(scene.name).await, Err(JobError::AlreadyRunning(_))));
            scene.jobs().pause(scene.name).await.unwrap();
            assert!(matches!(scene.jobs().run_now(scene.name).await, Err(JobError::Paused(_))));
            let job = scene.until(|job| job.state == JobState::Paused).await;
            assert!(!job.is_run_requested && begun.is_empty());
        },
        "a cancelled run and the next one" => {
            let mut attempts = scene.offer(scene.cron(FAR_AWAY), hang);
            scene.run_now().await;
            let first = attempts.next().await;
            scene.jobs().cancel(scene.name).await.unwrap();
            scene.until(|job| job.history.first().is_some_and(|run| run.outcome == Outcome::Cancelled)).await;
            assert!(matches!(scene.jobs().cancel(scene.name).await, Err(JobError::NoRun(_))));
            scene.run_now().await;
            assert_ne!(attempts.next().await.key("pay"), first.key("pay"));
            assert_eq!(scene.until(|_| true).await.state, JobState::Running);
        },
    }
}

fn shutdowns_and_failures() -> Scenes {
    scenes! { scene:
        "a shutdown that lets the run finish" => {
            let (stop, stopped) = oneshot::channel::<()>();
            let work = async |run: quorate_lock::Run<_>| {
                run.ends().await;
                run.step("clean up", async || Ok::<_, String>(())).await
            };
            let mut attempts = scene.offer(scene.cron(EACH_SECOND).until(stopped), work);
            let _guard = attempts.next().await;
            drop(stop);
            assert_eq!(scene.offers.join_next().await.unwrap().unwrap(), Ok(()));
            let job = scene.until(|_| true).await;
            assert_eq!((job.state, job.history.len(), job.history[0].outcome), (JobState::NotOffered, 1, Outcome::Succeeded));
        },
        "a shutdown that interrupts the run, and a removed job" => {
            let (stop, stopped) = oneshot::channel::<()>();
            let mut attempts = scene.offer(scene.cron(EACH_SECOND).finish_within(Duration::ZERO).until(stopped), hang);
            attempts.next().await;
            scene.until_listed().await;
            assert!(matches!(scene.jobs().forget(scene.name).await, Err(JobError::Offered(_))));
            drop(stop);
            assert_eq!(scene.offers.join_next().await.unwrap().unwrap(), Ok(()));
            let job = scene.until(|_| true).await;
            assert_eq!((job.failed_attempts, job.history[0].outcome), (0, Outcome::Interrupted));
            scene.jobs().cancel(scene.name).await.unwrap();
            assert!(!job.is_cancel_requested && scene.until(|_| true).await.is_cancel_requested);
            scene.jobs().pause(scene.name).await.unwrap();
            scene.jobs().forget(scene.name).await.unwrap();
            assert!(matches!(scene.jobs().pause(scene.name).await, Err(JobError::NotFound(_))));
            assert_eq!(scene.offer(scene.cron(EACH_SECOND), succeed).next().await.attempt(), 1);
        },
        "a continuous job that is paused, and gives up" => {
            let (begin, mut begun) = mpsc::channel(8);
            let mut calls = 0;
            scene.offers.spawn(scene.job().attempts(1).try_run(move |lock| {
                calls += 1;
                let begin = begin.clone();
                let call = calls;
                async move {
                    begin.send(call).await?;
                    if call == 2 {
                        return Err("no connection".into());
                    }
                    lock.ends().await;
                    Ok(())
                }
            }));
            assert_eq!(begun.recv().await, Some(1));
            scene.jobs().pause(scene.name).await.unwrap();
            scene.until(|job| job.state == JobState::Paused && job.node.is_some()).await;
            scene.jobs().resume(scene.name).await.unwrap();
            let job = scene.until(|job| job.state == JobState::GaveUp).await;
            assert_eq!((job.failed_attempts, job.history.len(), begun.len()), (1, 1, 1));
            scene.jobs().pause(scene.name).await.unwrap();
            assert!(matches!(scene.jobs().retry(scene.name).await, Err(JobError::Paused(_))));
            scene.jobs().resume(scene.name).await.unwrap();
            scene.run_now().await;
            assert_eq!(scene.until(|job| job.state == JobState::Running).await.failed_attempts, 0);
        },
        "a periodic job that fails and is run again" => {
            let mut calls = 0;
            scene.offers.spawn(scene.job().every(HOUR).try_run(move |_| {
                calls += 1;
                std::future::ready(if calls == 1 { Err("no connection".into()) } else { Ok(()) })
            }));
            let first = scene.until(|job| job.last.is_some()).await;
            assert_eq!(first.history[0].attempts, 2);
            scene.run_now().await;
            let second = scene.until(|job| job.history.len() == 2).await;
            assert!(second.history[0].is_manual && second.next_ms > first.next_ms);
            let last = scene.store.get(&format!("\0quorate/job/{}/last", scene.name)).await.unwrap().unwrap().0;
            assert_eq!(last, (second.next_ms.unwrap() - super::HOUR).to_string().as_bytes());
        },
    }
}
