//! `check_checker` accepts a correct checker, and finds planted defects.

use std::future::pending;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_core::BoxFuture;
use quorate_health::{Checker, Finding, check_checker};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

#[derive(Debug, Clone, Copy, PartialEq, Default)]
enum Defect {
    #[default]
    None,
    NeverResponds,
    StaleResult,
    StaysBusyWhenCancelled,
    NeverReconnects,
    BlocksBeforeItsFuture,
    StaysBusyWhenCancelledLate,
    StaysBusyAfterTimeout,
    ReportsAnOutageOnce,
    CachesForAMinute,
    Alternates,
    BlocksDuringAnOutage,
    /// The trait allows this.
    HangsDuringAnOutage,
}

#[derive(Default)]
struct Flawed {
    defect: Defect,
    is_broken: AtomicBool,
    is_busy: AtomicBool,
    has_failed: AtomicBool,
    is_odd_check: AtomicBool,
    first_check: OnceLock<Instant>,
}

impl Flawed {
    /// Runs one step of a check. With `defect`, later checks hang if this one is dropped meanwhile.
    async fn step(&self, defect: Defect, step: impl Future<Output = ()>) {
        if self.defect == defect && self.is_busy.swap(true, Relaxed) {
            pending::<()>().await;
        }
        step.await;
        if self.defect == defect {
            self.is_busy.store(false, Relaxed);
        }
    }

    /// Blocks the thread as a synchronous client would, if the checker has `defect`.
    fn block(&self, defect: Defect) {
        if self.defect == defect {
            std::thread::park_timeout(Duration::from_millis(600));
        }
    }

    fn is_healthy(&self, is_broken: bool) -> bool {
        let has_failed = self.has_failed.fetch_or(is_broken, Relaxed);
        let age = self.first_check.get_or_init(Instant::now).elapsed();
        match self.defect {
            Defect::StaleResult => true,
            Defect::NeverReconnects => !is_broken && !has_failed,
            Defect::ReportsAnOutageOnce => !is_broken || has_failed,
            Defect::CachesForAMinute => !is_broken || age < Duration::from_secs(60),
            Defect::Alternates => self.is_odd_check.fetch_not(Relaxed),
            _ => !is_broken,
        }
    }
}

impl Checker for Flawed {
    fn check(&self) -> BoxFuture<'_, Finding> {
        self.block(Defect::BlocksBeforeItsFuture);
        Box::pin(async {
            self.step(Defect::StaysBusyWhenCancelled, yield_now()).await;
            self.step(Defect::StaysBusyWhenCancelledLate, sleep(Duration::from_millis(1))).await;
            let is_broken = self.is_broken.load(Relaxed);
            let hangs = match self.defect {
                Defect::NeverResponds => true,
                Defect::StaysBusyAfterTimeout | Defect::HangsDuringAnOutage => is_broken,
                _ => false,
            };
            let response = async {
                if hangs {
                    pending::<()>().await;
                }
            };
            self.step(Defect::StaysBusyAfterTimeout, response).await;
            if is_broken {
                self.block(Defect::BlocksDuringAnOutage);
            }
            match self.is_healthy(is_broken) {
                true => Finding::healthy(),
                false => Finding::unhealthy("no connection"),
            }
        })
    }
}

async fn check(defect: Defect) -> Result<(), String> {
    let checker = Flawed { defect, ..Flawed::default() };
    check_checker(&checker, async |works| checker.is_broken.store(!works, Relaxed)).await
}

#[tokio::test(start_paused = true)]
async fn correct_checkers_pass() {
    assert_eq!(check(Defect::None).await, Ok(()));
    assert_eq!(check(Defect::HangsDuringAnOutage).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn each_planted_defect_is_named() {
    let mut wrong = Vec::new();
    for (defect, rule) in [
        (Defect::NeverResponds, "a working component"),
        (Defect::StaleResult, "a broken component"),
        (Defect::StaysBusyWhenCancelled, "a cancelled check"),
        (Defect::NeverReconnects, "a repaired component"),
        (Defect::BlocksBeforeItsFuture, "must not block"),
        (Defect::StaysBusyWhenCancelledLate, "a cancelled check"),
        (Defect::StaysBusyAfterTimeout, "a repaired component"),
        (Defect::ReportsAnOutageOnce, "a broken component"),
        (Defect::CachesForAMinute, "a broken component"),
        (Defect::Alternates, "a working component"),
        (Defect::BlocksDuringAnOutage, "must not block"),
    ] {
        let found = check(defect).await.err();
        if !found.as_ref().is_some_and(|found| found.contains(rule)) {
            wrong.push((defect, found));
        }
    }
    assert_eq!(wrong, []);
}
