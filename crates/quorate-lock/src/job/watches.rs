//! [`Watches`]: lets all jobs of a process wait for changes with a bounded number of requests.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::limit;
use quorate_core::{LockService, Unanswered};
use tokio::sync::{Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::change_hints::ChangeHints;
use crate::paused_time::check_interval;

/// With few jobs, each has a request of its own. Beyond that, the prefixes are cut to a length at which few enough remain, and
/// a change wakes the whole group of jobs whose names begin alike. The jobs that share this must have one store.
#[derive(Debug)]
pub(super) struct Watches {
    groups: Mutex<Groups>,
    reads: Semaphore,
}

// No code of a caller runs while the groups are locked.
impl UnwindSafe for Watches {}
impl RefUnwindSafe for Watches {}

#[derive(Debug, Default)]
struct Groups {
    /// The length to which prefixes are cut.
    cut: Option<usize>,
    by_prefix: BTreeMap<String, Weak<Group>>,
}

/// The request for one prefix. It ends with its last watch.
#[derive(Debug)]
struct Group {
    hints: watch::Sender<Hint>,
    task: AbortHandle,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hint {
    /// The store has not responded yet.
    Starting,
    MayHaveChanged,
    /// The prefixes have been cut shorter, so the watches need other groups.
    Dissolved,
    Stopped,
}

/// One job's interest in the locks and keys below a prefix.
pub(super) struct Watch<'a, S> {
    watches: &'a Watches,
    service: &'a S,
    prefix: &'a str,
    /// `None` until the first wait.
    joined: Option<(Arc<Group>, watch::Receiver<Hint>)>,
}

impl Default for Watches {
    fn default() -> Self {
        Self { groups: Mutex::default(), reads: Semaphore::new(READS_MAX) }
    }
}

impl Watches {
    /// Runs the `read` that follows a hint, when it is its turn. Most hints of a large group are for another job, and thousands
    /// of such reads at once would hold up the calls of the jobs that are changing hands.
    pub(super) async fn in_turn<T>(&self, read: impl Future<Output = T>) -> T {
        // The semaphore is never closed.
        let _turn = self.reads.acquire().await;
        read.await
    }

    pub(super) const fn watch<'a, S>(&'a self, service: &'a S, prefix: &'a str) -> Watch<'a, S> {
        Watch { watches: self, service, prefix, joined: None }
    }
}

impl<S: LockService + Clone + 'static> Watch<'_, S> {
    /// Returns when something may have changed since the previous call has returned, or else after `wait`. The first
    /// call returns as soon as the store reports changes. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Only [`Unanswered::Stopped`].
    pub(super) async fn changed(&mut self, wait: Duration) -> Result<(), Unanswered> {
        timeout(wait, self.next_hint()).await.unwrap_or(Ok(()))
    }

    async fn next_hint(&mut self) -> Result<(), Unanswered> {
        loop {
            let (_, hints) = self.joined.get_or_insert_with(|| {
                let group = self.watches.groups.lock().group_of(self.prefix, self.service);
                let mut hints = group.hints.subscribe();
                hints.mark_changed();
                (group, hints)
            });
            // The group keeps the sender.
            let _ = hints.changed().await;
            let hint = *hints.borrow_and_update();
            match hint {
                Hint::Starting => {}
                Hint::MayHaveChanged => return Ok(()),
                Hint::Dissolved => self.joined = None,
                Hint::Stopped => return Err(Unanswered::Stopped),
            }
        }
    }
}

impl Groups {
    fn group_of(
        &mut self,
        prefix: &str,
        service: &(impl LockService + Clone + 'static),
    ) -> Arc<Group> {
        if let Some(group) = self.by_prefix.get(self.shorten(prefix)).and_then(Weak::upgrade) {
            return group;
        }
        self.make_room(prefix);
        let prefix = self.shorten(prefix);
        let hints = watch::Sender::new(Hint::Starting);
        let task = tokio::spawn(follow(service.clone(), prefix.to_owned(), hints.clone()));
        let group = Arc::new(Group { hints, task: task.abort_handle() });
        self.by_prefix.insert(prefix.to_owned(), Arc::downgrade(&group));
        group
    }

    fn shorten<'a>(&self, prefix: &'a str) -> &'a str {
        self.cut.map_or(prefix, |length| start_of(prefix, length))
    }

    fn make_room(&mut self, prefix: &str) {
        self.by_prefix.retain(|_, group| group.strong_count() > 0);
        if self.by_prefix.is_empty() {
            self.cut = None;
        }
        let groups_max = limit("small-waits", GROUPS_MAX, 3);
        if self.by_prefix.len() < groups_max {
            return;
        }
        let prefixes = || self.by_prefix.keys().map(String::as_str).chain([self.shorten(prefix)]);
        let count_at =
            |length| BTreeSet::from_iter(prefixes().map(|it| start_of(it, length))).len();
        let longest = prefixes().map(str::len).max().unwrap_or(0);
        let cut = (0..longest).rev().find(|length| count_at(*length) <= groups_max);
        self.cut = cut;
        for group in std::mem::take(&mut self.by_prefix).values().filter_map(Weak::upgrade) {
            group.task.abort();
            group.hints.send_replace(Hint::Dissolved);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn start_of(prefix: &str, length: usize) -> &str {
    &prefix[..prefix.floor_char_boundary(length)]
}

/// Passes on every return of the store's wait, because one that fails or ends early also calls for a read.
async fn follow(service: impl LockService, prefix: String, hints: watch::Sender<Hint>) {
    // An aborted task may still finish its step on another thread.
    let send = |hint| {
        hints.send_modify(|current| {
            if *current != Hint::Dissolved {
                *current = hint;
            }
        });
    };
    let changes = ChangeHints::default();
    let mut seen = 0;
    while let Ok(next) = changes.wait(&service, &prefix, seen, check_interval(WATCH_FOR)).await {
        seen = next;
        send(Hint::MayHaveChanged);
        if let Ok(others @ 1..) = u32::try_from(hints.receiver_count().saturating_sub(1)) {
            sleep(PAUSE_PER_WATCH.saturating_mul(others).min(PAUSE_MAX)).await;
        }
    }
    send(Hint::Stopped);
}

/// This leaves a quarter of the 512 requests that a client lets wait at its node to streams and mirrors.
const GROUPS_MAX: usize = 384;

const READS_MAX: usize = 32;

/// How long one request waits for a change.
pub(super) const WATCH_FOR: Duration = Duration::from_secs(50);

/// Each hint makes all watches of a group read the store, so a large group gets them less often.
const PAUSE_PER_WATCH: Duration = Duration::from_millis(40);
const PAUSE_MAX: Duration = Duration::from_secs(1);
