//! A lock is a key with a lease. Its fencing token is the revision in which the key was created.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{FencingToken, LockService, StoreFuture, Unanswered};
use tokio::time::Instant;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Streaming};

use crate::api::{
    Compare, Connection, Delete, Done, Header, Item, LeaseAnswer, LeaseGrant, LeaseRevoke, Put,
    Range, RangeAnswer, Request, Txn, TxnAnswer, Watch, WatchCreate, Watched,
};
use crate::error::{CallError, received};
use crate::own_locks::OwnLocks;
use crate::retries_and_hedging::{ANSWER_WITHIN, Servers, within};
use crate::tls::EtcdTls;

/// Locks in an etcd cluster. Clones share their connections.
///
/// All calls go to one server. If it does not respond within 100 ms, they go to the next one. A pending call is
/// sent again every 500 ms, so if etcd's leader hangs, the call succeeds soon after the election of the next one. Both
/// times grow with etcd's latency, so that a slow cluster gets no extra requests.
///
/// The final write of `try_lock` and `compare_and_swap` is not idempotent, so it is sent only once. If a server begins
/// to hang at that very step, the call ends after 5 s with an unknown outcome.
#[derive(Debug, Clone)]
pub struct EtcdLocks {
    servers: Servers,
    own: Arc<OwnLocks>,
    /// How long each request may take.
    wait: Duration,
}

impl EtcdLocks {
    /// Uses the etcd nodes at `urls`, such as `http://10.0.0.1:2379`. It connects when the first call needs
    /// it.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if there is no address, or one that is not an `http://` URL. For `https://`, call
    /// [`connect_tls`](Self::connect_tls).
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn connect<A: Into<String>>(urls: impl IntoIterator<Item = A>) -> Result<Self, Unanswered> {
        Self::new(urls.into_iter().map(Into::into), None)
    }

    /// Like [`connect`](Self::connect), for `https://` URLs. Each server's certificate must name the host of its URL.
    ///
    /// ```no_run
    /// use quorate_etcd::{EtcdLocks, EtcdTls};
    ///
    /// let tls = EtcdTls::new("ca.pem").with_client_certificate("shop.pem", "shop.key");
    /// let etcd = EtcdLocks::connect_tls(["https://10.0.0.1:2379"], &tls)?;
    /// # Ok::<_, quorate_core::Unanswered>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] if there is no address, one that is not an `https://` URL, or a file that can't be used.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn connect_tls<A: Into<String>>(
        urls: impl IntoIterator<Item = A>,
        tls: &EtcdTls,
    ) -> Result<Self, Unanswered> {
        tls.load().map_err(Unanswered::Refused)?;
        Self::new(urls.into_iter().map(Into::into), Some(tls))
    }

    fn new(urls: impl Iterator<Item = String>, tls: Option<&EtcdTls>) -> Result<Self, Unanswered> {
        let servers = Servers::new(urls, tls).map_err(Unanswered::Refused)?;
        Ok(Self { servers, own: Arc::default(), wait: ANSWER_WITHIN })
    }

    /// Every request goes through this.
    async fn send<T>(
        &self,
        request: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, Unanswered> {
        self.servers.choose_cluster().await?;
        Ok(within(self.wait, request).await?)
    }

    /// Sends a request in a task, which lets it finish even if another attempt wins. The HTTP/2 client counts each late
    /// response to a cancelled request as an error, and closes the connection after 1,024 of them.
    async fn attempt<T, F>(
        &self,
        server: Connection,
        request: impl FnOnce(Connection) -> F,
    ) -> Result<T, CallError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, CallError>> + Send + 'static,
    {
        let response = tokio::spawn(within(self.wait, request(server.clone()))).await;
        response
            .map_err(|error| CallError::new(&error))?
            .map_err(|error| error.at(server.address()))
    }

    /// Sends a request that etcd may carry out several times, even after this call has returned.
    ///
    /// Reads and watches change nothing. Renewing or revoking a lease is idempotent, and so is a release, because it
    /// names the revision of its lock. A repeated grant leaves a spare lease, which never gets a key and expires.
    async fn call<Q, A>(&self, path: &'static str, request: Q) -> Result<A, Unanswered>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        let call = self.servers.ask(|server| {
            let request = request.clone();
            self.attempt(server, |mut server| async move {
                server.try_call(PathAndQuery::from_static(path), request).await
            })
        });
        self.send(call).await
    }

    /// As [`call`](Self::call), for a stream of answers. Waits for the first one.
    async fn stream<Q, A>(
        &self,
        path: &'static str,
        request: Q,
    ) -> Result<(A, Streaming<A>), Unanswered>
    where
        Q: prost::Message + Clone + Unpin + 'static,
        A: prost::Message + Default + 'static,
    {
        let call = self.servers.ask(|server| {
            let request = request.clone();
            self.attempt(server, |mut server| async move {
                let mut answers =
                    server.try_stream(PathAndQuery::from_static(path), request).await?;
                Ok((received(answers.message().await)?, answers))
            })
        });
        self.send(call).await
    }

    /// Sends a transaction once: if a second server repeated it, the answer would be wrong. Make a
    /// [`call`](Self::call) first, which finds a server that answers.
    async fn txn_once(&self, txn: Txn) -> Result<TxnAnswer, Unanswered> {
        let call = self.servers.ask_once(|mut server| {
            let txn = txn.clone();
            async move { server.try_call(PathAndQuery::from_static(TXN), txn).await }
        });
        self.send(call).await
    }

    async fn item(&self, key: &str) -> Result<Option<Item>, Unanswered> {
        let range = Range { key: key.into(), ..Range::default() };
        let answer: RangeAnswer = self.call("/etcdserverpb.KV/Range", range).await?;
        Ok(answer.items.into_iter().next())
    }

    async fn record(&self, key: &str) -> Result<Option<Item>, Unanswered> {
        match self.item(key).await? {
            Some(item) if item.lease != 0 => Err(in_use(key, "lock")),
            item => Ok(item),
        }
    }

    /// Returns the token and the lease with which `owner` holds the lock.
    async fn acquire(
        &self,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<(FencingToken, i64)>, Unanswered> {
        // etcd counts whole seconds, and a lock must not expire early.
        let ttl = i64::try_from(ttl.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX);
        let lease: LeaseAnswer =
            self.call("/etcdserverpb.Lease/LeaseGrant", LeaseGrant { ttl }).await?;
        let put = Request::Put(Put { key: name.into(), value: owner.into(), lease: lease.id });
        let range = Request::Range(Range { key: name.into(), ..Range::default() });
        // After an unknown outcome the lease expires, with its key if there is one.
        let answer =
            self.txn_once(txn(Compare::created(name.as_bytes(), 0), put, Some(range))).await?;
        if answer.succeeded {
            return Ok(Some((FencingToken(revision(answer.header.as_ref())), lease.id)));
        }
        // If this fails, the unused lease expires.
        let _: Result<Done, _> =
            self.call("/etcdserverpb.Lease/LeaseRevoke", LeaseRevoke { id: lease.id }).await;
        let found = answer.answers.into_iter().find_map(|answer| answer.range);
        let held = found.and_then(|range| range.items.into_iter().next());
        if held.as_ref().is_some_and(|item| item.lease == 0) {
            return Err(in_use(name, "record"));
        }
        Ok(held
            .filter(|item| item.value == owner.as_bytes())
            .map(|item| (ticket(&item), item.lease)))
    }

    async fn renew(&self, name: &str, held: FencingToken) -> Result<bool, Unanswered> {
        let Some(own) = self.own.get(name, held) else {
            return match self.item(name).await? {
                Some(item) if ticket(&item) == held => self.keep_alive(item.lease).await,
                _ => Ok(false),
            };
        };
        // A lease outlives the deletion of its key, so the key is checked too.
        let (item, is_alive) =
            tokio::try_join!(biased; self.item(name), self.keep_alive(own.lease))?;
        let is_own = |item: Item| {
            ticket(&item) == held && item.lease == own.lease && item.value == own.owner.as_bytes()
        };
        Ok(is_alive && item.is_some_and(is_own))
    }

    async fn keep_alive(&self, lease: i64) -> Result<bool, Unanswered> {
        let call = self.servers.ask(|server| {
            self.attempt(server, |mut server| async move { server.keep_alive(lease).await })
        });
        let renewed = self.send(call).await?;
        // The lease and its key expire together.
        Ok(renewed.ttl > 0)
    }

    async fn wait(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        if seen == 0 {
            let range = Range { key: prefix.into(), limit: 1, ..Range::default() };
            let answer: RangeAnswer = self.call("/etcdserverpb.KV/Range", range).await?;
            return Ok(revision(answer.header.as_ref()));
        }
        let began = Instant::now();
        loop {
            // The server of a watch may hang meanwhile. The next watch finds another one.
            let left = wait.saturating_sub(began.elapsed());
            match self.watch(prefix, seen, left.min(WATCH_MAX)).await? {
                Watching::Changed(revision) => return Ok(revision),
                // Otherwise each watch of an idle job would make etcd search a longer history.
                Watching::Quiet { began_at } if began.elapsed() >= wait => {
                    return Ok(began_at.max(seen));
                }
                Watching::Quiet { .. } => {}
            }
        }
    }

    /// Waits for a change after the revision `seen`, but not longer than `wait`.
    async fn watch(&self, prefix: &str, seen: u64, wait: Duration) -> Result<Watching, Unanswered> {
        let start_revision = number(seen).saturating_add(1);
        let key = prefix.into();
        let range_end = prefix_end(prefix.as_bytes());
        let create = Some(WatchCreate { key, range_end, start_revision });
        // The first answer only confirms the watch.
        let (mut answer, mut answers): (Watched, _) =
            self.stream("/etcdserverpb.Watch/Watch", Watch { create }).await?;
        let quiet = Watching::Quiet { began_at: revision(answer.header.as_ref()) };
        let change = async {
            while !answer.canceled && answer.events.is_empty() {
                answer = match answers.message().await {
                    // etcd sends the missed changes with their values in one message, which can exceed tonic's 4 MiB.
                    Err(status) if status.code() == Code::OutOfRange => {
                        return Ok(Watching::Changed(0));
                    }
                    message => received(message)?,
                };
            }
            let is_compacted = answer.canceled;
            Ok(Watching::Changed(if is_compacted {
                0
            } else {
                revision(answer.header.as_ref()).max(seen)
            }))
        };
        tokio::time::timeout(wait, change).await.unwrap_or(Ok(quiet))
    }
}

/// How a watch has ended.
enum Watching {
    /// The revision after the change; 0 if the changes in question were compacted, or are too large to receive.
    Changed(u64),
    /// There was no change. etcd was at this revision when the watch began.
    Quiet { began_at: u64 },
}

impl LockService for EtcdLocks {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        Box::pin(async move {
            let Some((token, lease)) = self.acquire(name, owner, ttl).await? else {
                return Ok(None);
            };
            self.own.acquired(name, token, owner, lease, ttl);
            Ok(Some(token))
        })
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        Box::pin(self.renew(name, ticket))
    }

    fn extend_within<'a>(
        &'a self,
        name: &'a str,
        ticket: FencingToken,
        wait: Duration,
    ) -> StoreFuture<'a, bool> {
        let patient = Self { wait, ..self.clone() };
        Box::pin(async move { patient.renew(name, ticket).await })
    }

    fn extends_only_own_locks(&self) -> bool {
        true
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let held = Compare::created(name.as_bytes(), number(ticket.0));
            let delete = Request::Delete(Delete { key: name.into() });
            let mut release = txn(held, delete, None);
            if let Some(own) = self.own.get(name, ticket) {
                release.compare.push(Compare::holds(name.as_bytes(), own.owner.as_bytes()));
            }
            let _: TxnAnswer = self.call(TXN, release).await?;
            self.own.released(name, ticket);
            Ok(())
        })
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        Box::pin(async move {
            let item = self.item(name).await?;
            Ok(item.map(|item| (String::from_utf8_lossy(&item.value).into_owned(), ticket(&item))))
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move {
            let item = self.record(key).await?;
            Ok(item.map(|item| (item.value, item.mod_revision.unsigned_abs())))
        })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let found = self.record(key).await?.map_or(0, |item| item.mod_revision);
            if found != number(version) {
                return Ok(false);
            }
            let put = Request::Put(Put { key: key.into(), value, lease: 0 });
            let expected = Compare::changed(key.as_bytes(), found);
            Ok(self.txn_once(txn(expected, put, None)).await?.succeeded)
        })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let found = self.record(key).await?.map(|item| item.mod_revision);
            if found != Some(number(version)) {
                return Ok(false);
            }
            let delete = Request::Delete(Delete { key: key.into() });
            let expected = Compare::changed(key.as_bytes(), number(version));
            Ok(self.txn_once(txn(expected, delete, None)).await?.succeeded)
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(self.wait(prefix, seen, wait))
    }

    fn election_max(&self) -> Duration {
        ELECTION_MAX
    }
}

fn txn(compare: Compare, then: Request, otherwise: Option<Request>) -> Txn {
    let failure = otherwise.into_iter().map(Into::into).collect();
    Txn { compare: vec![compare], success: vec![then.into()], failure }
}

/// Locks and records share the keys of etcd, and only locks have a lease.
fn in_use(name: &str, by: &str) -> Unanswered {
    Unanswered::Refused(format!(
        "the key {name:?} in etcd holds a {by}. A job's name must not be that of another job followed by `/runs` or `/last`"
    ))
}

const fn ticket(item: &Item) -> FencingToken {
    FencingToken(item.create_revision.unsigned_abs())
}

fn revision(header: Option<&Header>) -> u64 {
    header.map_or(0, |header| header.revision.unsigned_abs())
}

fn number(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}

/// The first key after all keys that begin with `prefix`.
fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    match last {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
        // A single zero means "to the end of all keys".
        None => vec![0],
    }
}

const TXN: &str = "/etcdserverpb.KV/Txn";

/// How long one server is watched at a time, because a server that hangs would never report a change.
const WATCH_MAX: Duration = Duration::from_secs(2);

/// etcd waits for one to two times its option `--election-timeout`, which is 1 s by default.
const ELECTION_MAX: Duration = Duration::from_secs(2);
