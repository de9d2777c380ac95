//! `check_checker` accepts a correct checker, and finds planted defects.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use quorate_core::BoxFuture;
use quorate_health::{Checker, Finding, check_checker};

#[derive(Debug, Clone, Copy, PartialEq, Default)]
enum Defect {
    #[default]
    None,
    NeverResponds,
    StaleResult,
    StaysBusyWhenCancelled,
    NeverReconnects,
}

#[derive(Default)]
struct Flawed {
    defect: Defect,
    is_broken: AtomicBool,
    is_busy: AtomicBool,
    has_failed: AtomicBool,
}

impl Checker for Flawed {
    fn check(&self) -> BoxFuture<'_, Finding> {
        Box::pin(async {
            let was_busy = self.is_busy.swap(true, Relaxed);
            if self.defect == Defect::NeverResponds
                || was_busy && self.defect == Defect::StaysBusyWhenCancelled
            {
                std::future::pending::<()>().await;
            }
            tokio::task::yield_now().await;
            self.is_busy.store(false, Relaxed);
            let is_broken = self.is_broken.load(Relaxed) && self.defect != Defect::StaleResult;
            let has_failed = self.has_failed.fetch_or(is_broken, Relaxed);
            if is_broken || has_failed && self.defect == Defect::NeverReconnects {
                return Finding::unhealthy("no connection");
            }
            Finding::healthy()
        })
    }
}

async fn check(defect: Defect) -> Result<(), String> {
    let checker = Flawed { defect, ..Flawed::default() };
    check_checker(&checker, async |works| checker.is_broken.store(!works, Relaxed)).await
}

#[tokio::test(start_paused = true)]
async fn each_planted_defect_is_named() {
    assert_eq!(check(Defect::None).await, Ok(()));
    for (defect, rule) in [
        (Defect::NeverResponds, "a working component"),
        (Defect::StaleResult, "a broken component"),
        (Defect::StaysBusyWhenCancelled, "a cancelled check"),
        (Defect::NeverReconnects, "a repaired component"),
    ] {
        let found = check(defect).await.unwrap_err();
        assert!(found.contains(rule), "{defect:?}: {found}");
    }
}
