use std::time::Duration;

use quorate_core::{BootClock, Clock as _, LockService as _, Unanswered};
use quorate_lock::{Lock, MemoryLocks, check_lock_service, hold};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

const TTL: Duration = Duration::from_millis(600);

/// How long a holder may rely on a lock with this TTL.
const CERTAIN: Duration = Duration::from_millis(480);

async fn acquire(service: &MemoryLocks) -> Lock<MemoryLocks> {
    let sent = BootClock.now();
    let ticket = service.try_lock("x", "a", TTL).await.expect("an answer").expect("a free lock");
    let (lock, keeping) = hold(service.clone(), ("x".to_owned(), ticket), sent, TTL);
    tokio::spawn(keeping);
    lock
}

/// Waits until the lock `x` is free.
async fn freed(service: &MemoryLocks) {
    let mut seen = 0;
    while service.holder("x").await.expect("an answer").is_some() {
        let changed = service.changed("x", seen, Duration::from_millis(50)).await;
        seen = changed.expect("an answer");
    }
}

#[test]
fn locks_in_memory_pass_the_suite() {
    in_simulated_time(async {
        assert_eq!(check_lock_service(&MemoryLocks::new(), "suite").await, Ok(()));
    });
}

#[test]
fn z1_a_holder_stops_relying_on_a_lost_lock() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let lock = acquire(&service).await;
        let left = lock.until() - tokio::time::Instant::now();
        assert!(left <= CERTAIN && left > Duration::ZERO, "{left:?}");
        // Another holder takes the lock. The guard learns this with its next extension.
        service.release("x", lock.token()).await.unwrap();
        service.try_lock("x", "b", TTL).await.unwrap().unwrap();
        lock.lost().await;
        lock.ends().await;
        assert!(lock.until() <= tokio::time::Instant::now());
        // The lost guard releases nothing.
        assert_eq!(lock.release().await, Ok(()));
        assert_eq!(service.holder("x").await.unwrap().unwrap().0, "b");
    });
}

#[test]
fn z1_a_holder_without_extensions_gives_up_in_time() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let sent = BootClock.now();
        let ticket = service.try_lock("x", "a", TTL).await.unwrap().unwrap();
        let (lock, keeper) = Lock::new(service, "x".to_owned(), ticket, sent + CERTAIN);
        lock.lost().await;
        assert!(BootClock.now().since(sent) >= CERTAIN);
        drop(keeper);
        assert_eq!(lock.release().await, Err(Unanswered::Stopped));
    });
}

#[test]
fn a_task_that_outlives_lost_work_does_not_keep_the_lock() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let ticket = service.try_lock("x", "a", TTL).await.unwrap().unwrap();
        let (lock, keeping) = hold(service.clone(), ("x".to_owned(), ticket), BootClock.now(), TTL);
        let mut orphan = None;
        let work = |lock| {
            orphan = Some(lock);
            std::future::pending::<()>()
        };
        assert_eq!(lock.run(work).await, None);
        // The renewal is late, but the service still has the lock.
        tokio::spawn(keeping);
        tokio::time::timeout(10 * TTL, freed(&service)).await.expect("it is released");
        assert!(orphan.is_some());
    });
}

#[test]
fn work_that_loses_its_lock_after_its_last_await_has_no_result() {
    in_simulated_time(async {
        let token = quorate_core::FencingToken(1);
        let (lock, keeper) =
            Lock::new(MemoryLocks::new(), "x".to_owned(), token, BootClock.now() + TTL);
        assert_eq!(lock.run(|_| async { keeper.lost() }).await, None);
    });
}

#[test]
fn a_release_without_a_response_ends_after_five_seconds() {
    in_simulated_time(async {
        let service = FaultyStore::new(MemoryLocks::new(), |call| {
            (call == Call::Release).then_some(Fault::Hangs)
        });
        let ticket = service.try_lock("x", "a", TTL).await.unwrap().unwrap();
        let (lock, keeping) = hold(service, ("x".to_owned(), ticket), BootClock.now(), TTL);
        tokio::spawn(keeping);
        let released = tokio::time::timeout(Duration::from_secs(6), lock.release()).await;
        assert!(matches!(released, Ok(Err(Unanswered::Unknown(_)))), "{released:?}");
    });
}

#[test]
fn a_guard_extends_its_lock() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let lock = acquire(&service).await;
        let first = lock.until();
        let mut seen = 0;
        while lock.until() <= first + TTL {
            seen = service.changed("x", seen, TTL / 10).await.unwrap();
        }
        let holder = service.holder("x").await.unwrap();
        assert_eq!(holder, Some(("a".to_owned(), lock.token())));
    });
}

#[test]
fn z2_a_dropped_lock_is_released() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let lock = acquire(&service).await;
        drop(lock);
        freed(&service).await;
        let lock = acquire(&service).await;
        assert_eq!(lock.release().await, Ok(()));
        assert_eq!(service.holder("x").await, Ok(None));
    });
}
