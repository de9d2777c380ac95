//! Watches. One task polls for all of them, and a watch asks for a page only when it has consumed the last one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_dist_state::running::{ChangeSource, Error};
use quorate_dist_state::{KeyChange, NotDone, Revision, Seen, Watched};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Row;

use super::Postgres;
use super::rows::{bytes, unsigned};
use crate::connection::{Connection, Fault, param};
use crate::sql_values::bigint;

pub(super) struct Watch {
    link: Postgres,
    prefix: Bytes,
    page: Page,
}

/// Changes, each with the position after it.
struct Page {
    /// The position before `changes`.
    seen: Seen,
    /// The [`History::restores`] to which that position belongs; `None` before the first poll.
    restores: Option<u64>,
    changes: VecDeque<(Watched, Seen)>,
    /// Whether more changes may be waiting, so that the next poll should not wait for its tick.
    has_more: bool,
    fault: Option<Fault>,
}

pub(super) struct Request {
    prefix: Bytes,
    seen: Seen,
    restores: Option<u64>,
    /// The revision at which the watch wants its page even if that is empty.
    until: Option<Revision>,
    is_urgent: bool,
    reply: oneshot::Sender<Page>,
}

impl Watch {
    pub(super) const fn new(link: Postgres, prefix: Bytes, seen: Seen) -> Self {
        Self {
            link,
            prefix,
            page: Page {
                seen,
                restores: None,
                changes: VecDeque::new(),
                has_more: true,
                fault: None,
            },
        }
    }

    /// The next change, or `Ok(None)` if there is none up to `until`.
    async fn next(&mut self, until: Option<Revision>) -> Option<Result<Option<Watched>, Error>> {
        if self.page.changes.is_empty() {
            let (reply, page) = oneshot::channel();
            let request = Request {
                prefix: self.prefix.clone(),
                seen: self.page.seen,
                restores: self.page.restores,
                until,
                is_urgent: self.page.has_more || until.is_some(),
                reply,
            };
            self.link.0.watches.send(request).await.ok()?;
            self.page = page.await.ok()?;
        }
        if let Some(fault) = self.page.fault.take() {
            return Some(Err(NotDone::from(fault).into()));
        }
        let Some((change, seen)) = self.page.changes.pop_front() else { return Some(Ok(None)) };
        self.page.seen = seen;
        Some(Ok(Some(change)))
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

    fn position(&self) -> Seen {
        self.page.seen
    }
}

pub(super) async fn run(connection: Arc<Connection>, mut requests: mpsc::Receiver<Request>) {
    let mut waiting = Vec::<Request>::new();
    let mut next = Instant::now();
    let mut history = History::default();
    loop {
        while !waiting.iter().any(|request| request.is_urgent) {
            let request = if waiting.is_empty() {
                Ok(requests.recv().await)
            } else {
                timeout_at(next, requests.recv()).await
            };
            match request {
                Ok(Some(request)) => waiting.push(request),
                Ok(None) => return,
                Err(_) => break,
            }
        }
        for _ in 0..requests.len() {
            let Ok(request) = requests.try_recv() else { break };
            waiting.push(request);
        }
        waiting.retain(|request| !request.reply.is_closed());
        next = Instant::now() + EVERY;
        let pages = poll(&connection, &waiting, &mut history).await;
        for (request, page) in std::mem::take(&mut waiting).into_iter().zip(pages) {
            let is_reached = request.until.is_some_and(|until| page.seen.revision >= until);
            if page.changes.is_empty() && page.fault.is_none() && !is_reached {
                let Page { seen, restores, has_more, .. } = page;
                waiting.push(Request { seen, restores, is_urgent: has_more, ..request });
            } else {
                // An error means that the watch was dropped.
                let _ = request.reply.send(page);
            }
        }
    }
}

/// Notices when the database goes back in time. Its revisions are then used again, so each poll checks that the newest
/// commit of the previous one still has the same timestamp.
#[derive(Default)]
struct History {
    /// The revision and the timestamp of that commit.
    newest: Option<(Revision, u64)>,
    /// How often the check has failed.
    restores: u64,
}

impl History {
    /// `found` is the timestamp that the remembered commit has now, if it isn't older than `oldest`.
    fn update(&mut self, found: u64, oldest: Revision, newest: (Revision, u64)) {
        if let Some((revision, at)) = self.newest.replace(newest)
            && revision >= oldest
            && found != at
        {
            tracing::warn!("the database has gone back in time, so all watches have a gap");
            self.restores += 1;
        }
    }
}

/// The next page of each watch.
async fn poll(connection: &Connection, watches: &[Request], history: &mut History) -> Vec<Page> {
    let mut prefixes = Vec::with_capacity(watches.len());
    let mut revisions = Vec::with_capacity(watches.len());
    let mut parts = Vec::with_capacity(watches.len());
    for watch in watches {
        prefixes.push(&watch.prefix[..]);
        revisions.push(bigint(watch.seen.revision.0).min(i64::MAX / 2));
        parts.push(i64::from(watch.seen.part));
    }
    let window = bigint(WINDOW);
    let page_max = bigint(PAGE_MAX as u64);
    let page_bytes_max = bigint(PAGE_BYTES_MAX as u64);
    let remembered = bigint(history.newest.map_or(0, |(revision, _)| revision.0));
    let params = [
        param(&prefixes),
        param(&revisions),
        param(&parts),
        param(&window),
        param(&page_max),
        param(&page_bytes_max),
        param(&remembered),
    ];
    let rows = match connection.read(POLL, &params).await {
        Ok(rows) => rows,
        Err(fault) => {
            let failed = |watch: &Request| Page {
                seen: watch.seen,
                restores: watch.restores,
                changes: VecDeque::new(),
                has_more: true,
                fault: Some(fault.clone()),
            };
            return watches.iter().map(failed).collect();
        }
    };
    // The places up to 0 have the timestamps of the remembered commit and of the newest one, the oldest revision whose
    // successors are retained, and the newest revision.
    let number = |at: usize| rows.get(at).map_or(0, |row| unsigned(row, "revision"));
    let oldest = Revision(number(2));
    let newest = Revision(number(3));
    history.update(number(0), oldest, (newest, number(1)));
    let mut rest = rows.get(4..).unwrap_or_default();
    let mut pages = Vec::with_capacity(watches.len());
    for (watch, place) in watches.iter().zip(1..) {
        let count = rest.partition_point(|row| unsigned(row, "place") == place);
        pages.push(page(watch, &rest[..count], oldest, newest, history.restores));
        rest = &rest[count..];
    }
    pages
}

fn page(watch: &Request, rows: &[Row], oldest: Revision, newest: Revision, restores: u64) -> Page {
    let seen = watch.seen;
    let is_restored = seen.revision > newest || watch.restores.is_some_and(|it| it != restores);
    let restores = Some(restores);
    if seen.revision < oldest || is_restored {
        let changes = [(Watched::Gap { from: seen.revision, to: newest }, newest.into())].into();
        return Page { seen, restores, changes, has_more: false, fault: None };
    }
    let mut changes = VecDeque::new();
    let mut size = 0;
    for row in rows {
        let revision = unsigned(row, "revision");
        let part = row.get::<_, i32>("part").unsigned_abs();
        let value = row.get::<_, Option<Vec<u8>>>("value").map(Bytes::from);
        size += value.as_ref().map_or(0, Bytes::len);
        let change = KeyChange { revision: Revision(revision), key: bytes(row, "key"), value };
        changes.push_back((
            Watched::Changed(change),
            Seen { revision: Revision(revision - 1), part: part + 1 },
        ));
    }
    let scanned = newest.min(Revision(seen.revision.0.saturating_add(WINDOW)));
    let is_full = changes.len() >= PAGE_MAX || size >= PAGE_BYTES_MAX;
    let mut page =
        Page { seen, restores, changes, has_more: is_full || scanned < newest, fault: None };
    if !is_full && scanned > seen.revision {
        // Nothing else changed up to `scanned`, so the next poll can begin there.
        match page.changes.back_mut() {
            Some((_, after)) => *after = scanned.into(),
            None => page.seen = scanned.into(),
        }
    }
    page
}

const POLL: &str = "
    SELECT -3::bigint AS place, coalesce((extract(epoch FROM max(at)) * 1e6)::bigint, 0) AS revision, 0 AS part,
        NULL::bytea AS key, NULL::bytea AS value FROM (SELECT at FROM quorate_commits WHERE revision = $7 LIMIT 1) AS remembered
    UNION ALL SELECT -2, coalesce((extract(epoch FROM max(at)) * 1e6)::bigint, 0), 0, NULL, NULL
        FROM (SELECT at FROM quorate_commits ORDER BY revision DESC LIMIT 1) AS newest
    UNION ALL SELECT -1, min(revision), 0, NULL, NULL FROM quorate_commits
    UNION ALL SELECT 0, max(revision), 0, NULL, NULL FROM quorate_commits
    UNION ALL SELECT place, revision, part, key, value
    FROM unnest($1, $2, $3) WITH ORDINALITY AS watch (prefix, seen, seen_parts, place), LATERAL (
        SELECT *, sum(octet_length(value)) OVER (ORDER BY revision, part ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS bytes
        FROM quorate_changes
        WHERE revision > seen AND revision <= seen + $4 AND (revision > seen + 1 OR part >= seen_parts)
            AND substr(key, 1, length(prefix)) = prefix
        ORDER BY revision, part LIMIT $5
    ) AS change WHERE coalesce(bytes, 0) < $6
    ORDER BY place, revision, part";

const EVERY: Duration = Duration::from_millis(100);

/// The most revisions that one poll scans for a watch.
const WINDOW: u64 = 10_000;
const PAGE_MAX: usize = 1_000;
const PAGE_BYTES_MAX: usize = 2 << 20;
