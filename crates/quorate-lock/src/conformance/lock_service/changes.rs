//! The rules for `LockService::changed`: one connection waits for the changes of the other.

use std::time::Duration;

use quorate_core::{BootClock, Clock as _};
use tokio::time::sleep;

use super::connection::{Connection, Pair};
use super::patience::{PATIENCE, POLL, within};
use super::{LONG_TTL, expect};

/// How long a caller offers to wait for a change. A correct store wakes it much earlier.
const LONG_WAIT: Duration = Duration::from_secs(50);

/// How long a caller waits if it expects no change.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// A call that returns sooner has not waited.
const AT_ONCE: Duration = Duration::from_millis(10);

pub(super) async fn check(Pair { one, other }: Pair<'_>, prefix: &str) -> Result<(), String> {
    let lock = format!("{prefix}lock");
    let key = format!("{prefix}key");
    let mut watcher = Watcher { connection: one, prefix, seen: 0 };
    watcher.seen = watcher.wait(LONG_WAIT, "0 returns at once").await?;
    watcher.waits_without_a_change().await?;

    let before_the_holder = watcher.seen;
    let ticket = other.acquire(&lock, LONG_TTL).await?;
    watcher.is_told("a new holder is a change").await?;
    let release = async {
        // This gives the request of the watcher time to arrive. The rule holds in either order.
        sleep(POLL).await;
        other.release(&lock, ticket).await
    };
    tokio::try_join!(watcher.is_told("a release wakes a waiting caller"), release)?;

    // A standby may meet a holder between two calls. The store knows of the release by now, so it can't pass by chance.
    watcher.seen = before_the_holder;
    watcher.is_told("a holder that came and went is a change").await?;

    other.create(&key, b"1").await?;
    watcher.is_told("a new key is a change").await?;
    let (_, version) = other.get_existing(&key).await?;
    expect(other.swap(&key, version, b"2").await?, "the right version replaces a value")?;
    watcher.is_told("a new value is a change").await?;
    let (_, version) = other.get_existing(&key).await?;
    expect(other.delete(&key, version).await?, "the right version deletes a key")?;
    watcher.is_told("a deleted key is a change").await
}

/// A caller of `changed`.
struct Watcher<'a> {
    connection: Connection<'a>,
    prefix: &'a str,
    seen: u64,
}

impl Watcher<'_> {
    /// Makes one call, and fails with `rule` if it doesn't return soon.
    async fn wait(&self, wait: Duration, rule: &str) -> Result<u64, String> {
        within(PATIENCE, self.connection.changed(self.prefix, self.seen, wait)).await.ok_or(rule)?
    }

    async fn wait_briefly(&self) -> Result<u64, String> {
        self.wait(SHORT_WAIT, "`changed` returns after its `wait`").await
    }

    /// Other users of the store may wake any call, so this fails only if many calls in a row return at once with
    /// nothing to report.
    async fn waits_without_a_change(&mut self) -> Result<(), String> {
        for _ in 0..50 {
            let began = BootClock.now();
            let number = self.wait_briefly().await?;
            if number != self.seen || BootClock.now().since(began) >= AT_ONCE {
                self.seen = number;
                return self.catch_up().await;
            }
        }
        Err("`changed` waits while nothing changes".to_owned())
    }

    /// Waits until a change is reported.
    async fn is_told(&mut self, rule: &str) -> Result<(), String> {
        let report = async {
            loop {
                let number = self.connection.changed(self.prefix, self.seen, LONG_WAIT).await?;
                if number != self.seen {
                    return Ok::<_, String>(number);
                }
                sleep(AT_ONCE).await;
            }
        };
        let unreported = || format!("{rule}, for which `changed` returns a new number");
        self.seen = within(PATIENCE, report).await.ok_or_else(unreported)??;
        self.catch_up().await
    }

    /// Reads the reports that are still due, so that none of them is taken for the next change. A store that polls
    /// never runs out of them.
    async fn catch_up(&mut self) -> Result<(), String> {
        for _ in 0..3 {
            let number = self.wait_briefly().await?;
            if number == self.seen {
                break;
            }
            self.seen = number;
        }
        Ok(())
    }
}
