//! A hunt passes only if the service ran, and its report says what happened.

use std::future::pending;
use std::time::{Duration, UNIX_EPOCH};

use quorate::Config;
use quorate_core::since_1970;
use quorate_sim::service;
use quorate_sim::service::{Me, Simulation};
use tokio::time::{Instant, sleep};

fn failure(simulation: Simulation<u32>) -> String {
    simulation
        .minimise_runs(0)
        .seeds(0..3)
        .found
        .expect("it must not pass")
        .small
        .violation
        .to_string()
}

#[test]
fn a_panic_in_a_spawned_task_fails_unless_it_is_allowed() {
    let simulation = || {
        service(1, u32::default, |me| async move {
            tokio::spawn(async { panic!("a handler") });
            me.outside().call(|calls| *calls += 1).await;
        })
    };
    assert_eq!(failure(simulation()), "panic: a handler (in a task of n0)");
    assert!(simulation().allow_panics().seeds(0..3).found.is_none());
}

#[test]
fn a_panic_in_a_destructor_fails_when_the_service_returns() {
    struct Guard;

    impl Drop for Guard {
        fn drop(&mut self) {
            panic!("a destructor");
        }
    }

    let text = failure(service(1, u32::default, |me| async move {
        me.outside().call(|calls| *calls += 1).await;
        let guard = Guard;
        tokio::spawn(async move {
            let _guard = guard;
            pending::<()>().await;
        });
    }));
    assert!(text.starts_with("panic: a destructor"), "{text}");
}

#[test]
fn a_process_without_timers_is_woken_by_a_channel_of_the_outside_world() {
    let simulation = service(1, u32::default, |me| async move {
        let (sender, message) = tokio::sync::oneshot::channel::<()>();
        me.outside().tell(move |_| drop(sender));
        let _ = message.await;
        me.outside().tell(|received| *received += 1);
    });
    assert_eq!(failure(simulation.always("none", |received| *received == 0)), "none: 1");
}

#[test]
fn a_service_that_fails_at_every_start_does_not_pass() {
    let text = failure(service(2, u32::default, |me| async move {
        me.outside().call(|calls| *calls += 1).await;
        if me.index() == 1 { Err("no such table") } else { pending::<Result<(), _>>().await }
    }));
    assert!(text.contains("n1 fails at every start") && text.contains("no such table"), "{text}");
}

#[test]
fn a_service_that_does_nothing_fails_unless_it_is_allowed() {
    let simulation = || {
        service(3, u32::default, |me| async move {
            let node = me.node(Config::builder().enable_state().build()?).await?;
            anyhow::Ok(node.state().runner().run_until_signal().await?)
        })
    };
    assert!(failure(simulation()).contains("`allow_idle`"));
    assert!(simulation().allow_idle().seeds(0..3).found.is_none());
}

#[test]
fn a_start_that_fails_after_a_long_timeout_does_not_pass() {
    let text = failure(service(1, u32::default, |me| async move {
        me.outside().call(|calls| *calls += 1).await;
        sleep(Duration::from_secs(10)).await;
        Err::<(), _>("timed out")
    }));
    assert!(text.contains("fails at every start"), "{text}");
}

#[test]
fn clients_do_not_hide_a_service_that_they_never_reach() {
    let busy = |me: Me<u32>| async move { me.outside().call(|calls| *calls += 1).await };
    let hanging = service(1, u32::default, |_| pending::<()>()).clients(1, busy);
    assert!(failure(hanging).contains("in no run did the service call"));
    let wrong_port = |me: Me<u32>| async move { drop(me.connect(0, 81).await) };
    assert!(
        failure(service(1, u32::default, busy).clients(1, wrong_port)).contains("`Me::connect`")
    );
}

#[test]
fn conditions_are_checked_after_each_tell_and_at_end_may_assert() {
    let simulation = || {
        service(1, u32::default, |me| async move {
            me.outside().tell(|inside| *inside += 2);
            me.outside().tell(|inside| *inside -= 2);
        })
    };
    assert_eq!(failure(simulation().always("alone", |inside| *inside <= 1)), "alone: 2");
    assert_eq!(failure(simulation().at_end("audit", |_| panic!("no books"))), "audit: no books");
}

#[test]
fn a_service_that_does_not_recover_fails_if_its_progress_is_reset() {
    let simulation = || {
        let once = |me: Me<u32>| async move { me.outside().tell(|work| *work += 1) };
        service(1, u32::default, once).finally("it works", |work| *work > 0)
    };
    assert!(simulation().seeds(0..3).found.is_none());
    assert!(failure(simulation().after_faults(|work| *work = 0)).starts_with("it works"));
}

#[test]
fn the_end_of_the_faults_has_the_simulated_time() {
    let ticks = |me: Me<[Option<Instant>; 2]>| async move {
        for _ in 0..1_000 {
            me.outside().tell(|[last, _]| *last = Some(Instant::now()));
            sleep(Duration::from_millis(100)).await;
        }
    };
    let hunt = service(1, Default::default, ticks)
        .after_faults(|[last, calm]| {
            *calm = Some(Instant::now());
            assert!(*last <= *calm, "the clock has gone back");
        })
        .seeds(0..3);
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
#[should_panic = "nothing would be tested"]
fn an_empty_range_of_seeds_is_refused() {
    let _ = service(1, u32::default, |_| async {}).seeds(5..5);
}

#[test]
fn a_real_socket_or_signal_names_its_replacement() {
    let socket = service(1, u32::default, |_| async {
        tokio::net::TcpListener::bind("127.0.0.1:0").await.map(drop)
    });
    assert!(failure(socket).contains("`Me::listen`"));
    assert!(
        failure(service(1, u32::default, |_| tokio::signal::ctrl_c())).contains("`Me::terminated`")
    );
}

/// On 2026-03-29, the clocks in Berlin jump from 02:00 to 03:00, at 01:00 UTC.
#[test]
fn a_nightly_job_fires_across_a_daylight_saving_change_and_is_counted() {
    let nightly = |me: Me<u32>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let work = |_| {
            let report = me.outside().call(|reports| *reports += 1);
            async {
                report.await;
                Ok(())
            }
        };
        anyhow::Ok(
            node.state().job("report").cron("0 2 * * *", "Europe/Berlin").try_run(work).await?,
        )
    };
    let hunt = service(3, u32::default, nightly)
        .starting_at(UNIX_EPOCH + Duration::from_secs(1_774_746_000 - 50))
        .lasting(Duration::from_secs(60))
        .with_correct_clocks()
        .seeds(0..3);
    let text = hunt.to_string();
    assert!(hunt.found.is_none() && hunt.nanos >= 3 * 60_000_000_000, "{text}");
    for part in ["runs of the job \"report\"", "elections", "outside calls"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn the_timeline_shows_the_write_with_the_unknown_outcome_and_folds_polling() {
    let retry = |me: Me<u64>| async move {
        let node = me.node(Config::builder().enable_state().build()?).await?;
        let state = node.state().within(Duration::from_millis(300));
        for round in 0..u32::MAX {
            let key = format!("{}/{round}", me.seed());
            while state.set(&key, "").await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
            for _ in 0..30 {
                me.outside().call(|_| ()).await;
            }
            let version = state.get(&key).await.ok().flatten().map_or(0, |item| item.version);
            me.outside().call(move |most| *most = version.max(*most)).await;
            sleep(Duration::from_millis(200)).await;
        }
        anyhow::Ok(())
    };
    let text = service(3, u64::default, retry)
        .always("written once", |most| *most <= 1)
        .minimise_runs(0)
        .seeds(0..200)
        .to_string();
    assert!(
        text.lines().any(|line| line.contains("(unknown outcome)") && line.contains(" set \"")),
        "{text}"
    );
    assert!(text.contains(" times)"), "{text}");
}

/// The hook belongs to the whole process, so the test runs in one of its own.
#[test]
fn a_service_that_replaces_the_panic_hook_does_not_pass() {
    const IS_ALONE: &str = "QUORATE_TEST_IS_ALONE";
    if std::env::var_os(IS_ALONE).is_none() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        let output = test.arg("replaces_the_panic_hook").env(IS_ALONE, "1").output().unwrap();
        return assert!(output.status.success(), "{output:?}");
    }
    let simulation = service(1, u32::default, |me| async move {
        std::panic::set_hook(Box::new(|_| {}));
        me.outside().tell(|work| *work += 1);
    });
    assert!(failure(simulation).contains("set_hook"));
}

#[test]
fn the_outside_world_and_its_conditions_read_the_simulated_date() {
    let hunt = service(1, since_1970, |me| async move {
        let first = me.outside().call(|_| since_1970()).await;
        sleep(Duration::from_secs(2)).await;
        let second = me.outside().call(|_| since_1970()).await;
        assert!(second >= first + Duration::from_secs(1), "the clock of the calls stands still");
    })
    .finally("the clock of the conditions runs", |began| {
        since_1970() >= *began + Duration::from_secs(5)
    })
    .minimise_runs(0)
    .seeds(0..3);
    assert_eq!(hunt.found.map(|found| found.small.violation.to_string()), None);
}

#[test]
fn a_panic_in_a_task_of_the_outside_world_fails() {
    let text = failure(service(1, u32::default, |me| async move {
        me.outside().call(|_| drop(tokio::spawn(async { panic!("a trigger") }))).await;
    }));
    assert_eq!(text, "panic: a trigger (in the outside world)");
}

#[test]
fn conditions_read_the_simulated_clock_of_tokio() {
    let simulation = service(
        1,
        || None::<Instant>,
        |me| async move {
            me.outside().call(|first| *first.get_or_insert_with(Instant::now)).await;
            sleep(Duration::from_secs(1_000)).await;
        },
    );
    let is_recent = |first: &Option<Instant>| first.is_none_or(|at| at.elapsed().as_secs() < 3);
    let found = simulation.always("it is recent", is_recent).minimise_runs(0).seeds(0..3).found;
    assert!(found.unwrap().small.violation.to_string().contains("it is recent"));
}
