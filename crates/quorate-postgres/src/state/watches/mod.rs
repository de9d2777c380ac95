//! Watches. One task reads the changes for all of them, and puts each into the inboxes of the watches that it concerns.

mod inboxes;
mod scan;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_dist_state::{ChangeSource, Error};
use quorate_kv::{NotDone, Revision, Seen, Watched};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until, timeout};

use self::inboxes::{Inbox, InboxId, Inboxes, Next};
use super::Postgres;
use crate::connection::{Connection, Lane, Listener, Tasks};
use crate::locks::SOON;

/// How often a quiet watch reports its position: a tenth of the time for which the database retains changes.
const POSITION_EVERY: Duration = Duration::from_secs(30);

/// The watches of a process.
pub(super) struct Watches {
    inboxes: Arc<Mutex<Inboxes>>,
    /// Tells the task that a scan may be due earlier than it thought.
    alarm: mpsc::Sender<()>,
    /// Tells it that some process has changed a key.
    committed: Arc<Notify>,
    listener: Listener,
}

pub(super) struct Watch {
    link: Postgres,
    id: InboxId,
    filled: Arc<Notify>,
    seen: Seen,
}

impl Watches {
    pub(super) fn start(tasks: &Tasks, connection: &Connection, listener: Listener) -> Self {
        let inboxes = Arc::default();
        let committed = Arc::default();
        let (alarm, alarms) = mpsc::channel(1);
        let feeding = run(connection.lane(1), Arc::clone(&inboxes), alarms, Arc::clone(&committed));
        tasks.spawn("feeding the watches", feeding);
        Self { inboxes, alarm, committed, listener }
    }

    fn add(&self, inbox: Inbox) -> InboxId {
        let committed = Arc::clone(&self.committed);
        self.listener.subscribe("quorate_commits", move |_| committed.notify_one());
        self.inboxes.lock().add(inbox)
    }

    fn wake(&self) {
        // A full channel means that the task will wake up anyway.
        let _ = self.alarm.try_send(());
    }
}

impl Watch {
    pub(super) fn new(link: Postgres, prefix: Bytes, seen: Seen) -> Self {
        let filled = Arc::new(Notify::new());
        let last_read = *link.0.last_read.lock();
        let inbox = Inbox::new(prefix, seen, last_read, Arc::clone(&filled));
        let id = link.0.watches.add(inbox);
        Self { link, id, filled, seen }
    }

    /// The next change, or `Ok(None)` if there is none up to `until`.
    async fn next(&mut self, until: Option<Revision>) -> Option<Result<Option<Watched>, Error>> {
        let watches = &self.link.0.watches;
        loop {
            let (next, wants_scan) = watches.inboxes.lock().take(self.id, until, Instant::now())?;
            if wants_scan {
                watches.wake();
            }
            match next {
                Next::Item(watched, seen) => {
                    self.seen = seen;
                    return Some(Ok(watched));
                }
                Next::Failed(fault) => return Some(Err(NotDone::from(fault).into())),
                Next::Empty => tokio::select! {
                    biased;
                    () = self.filled.notified() => {}
                    // The task has ended with its runtime.
                    () = watches.alarm.closed() => return None,
                },
            }
        }
    }
}

impl ChangeSource for Watch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        self.next(None).await?.transpose()
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        self.next(Some(revision)).await
    }

    async fn next_change_or_position(&mut self) -> Option<Result<Option<Watched>, Error>> {
        match timeout(POSITION_EVERY, self.next(None)).await {
            Ok(next) => next,
            Err(_) => self.next(Some(self.seen.revision)).await,
        }
    }

    fn position(&self) -> Seen {
        self.seen
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.link.0.watches.inboxes.lock().remove(self.id);
    }
}

async fn run(
    lane: Lane,
    inboxes: Arc<Mutex<Inboxes>>,
    mut alarms: mpsc::Receiver<()>,
    committed: Arc<Notify>,
) {
    // The earliest time to which a commit may move the next scan; `None` once one has.
    let mut earliest = Some(Instant::now());
    loop {
        let due = inboxes.lock().next_due();
        let now = Instant::now();
        if due.is_none_or(|due| due > now) {
            tokio::select! {
                biased;
                alarm = alarms.recv() => if alarm.is_none() { return },
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
                () = committed.notified(), if earliest.is_some() => {
                    inboxes.lock().scan_by(earliest.take().unwrap_or(now));
                }
            }
            continue;
        }
        let Some((scan, ids)) = inboxes.lock().plan() else { continue };
        let scanned = scan.run(&lane).await;
        match &scanned {
            Ok(scanned) => inboxes.lock().deliver(&ids, scanned, Instant::now()),
            Err(fault) => inboxes.lock().fail(&ids, fault, Instant::now()),
        }
        // The gets keep half of their connection's time, and commits of other keys cause few scans.
        let has_found_changes = scanned.is_ok_and(|scanned| !scanned.changes.is_empty());
        let pause = if has_found_changes { now.elapsed() } else { now.elapsed().max(SOON) };
        earliest = Some(Instant::now() + pause);
    }
}
