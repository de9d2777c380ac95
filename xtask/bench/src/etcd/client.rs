//! A client of etcd's gRPC protocol.

use std::time::Duration;

use quorate_etcd::api::{
    self, Compare, Done, LeaseAnswer, LeaseGrant, Put, PutAnswer, Range, RangeAnswer, Request, Txn,
    TxnAnswer, Watch, WatchCreate, Watched,
};
use tonic::codegen::http::uri::PathAndQuery;

use super::messages::{
    DeleteRange, Lock, LockAnswer, Scan, ScanAnswer, Status, StatusAnswer, Unlock,
};
use crate::load::{Connection, LOCK_TTL};

const PUT: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.KV/Put");
const RANGE: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.KV/Range");
const DELETE: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.KV/DeleteRange");
const TXN: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.KV/Txn");
const WATCH: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
const STATUS: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.Maintenance/Status");
const GRANT: PathAndQuery = PathAndQuery::from_static("/etcdserverpb.Lease/LeaseGrant");
const LOCK: PathAndQuery = PathAndQuery::from_static("/v3lockpb.Lock/Lock");
const UNLOCK: PathAndQuery = PathAndQuery::from_static("/v3lockpb.Lock/Unlock");

/// A client of one etcd node. Its clones share one connection.
#[derive(Debug, Clone)]
pub(crate) struct EtcdConnection {
    api: api::Connection,
    /// The lease of the client's locks; 0 before the first one.
    lease: i64,
}

impl EtcdConnection {
    /// Connects to a node at `address`, `host:port`.
    pub(crate) async fn open(address: &str) -> Result<Self, String> {
        Ok(Self { api: api::Connection::open(address).await?, lease: 0 })
    }

    pub(crate) async fn status(&mut self) -> Result<StatusAnswer, String> {
        self.api.call(STATUS, Status {}).await
    }

    /// The revision of this node's own state.
    pub(crate) async fn applied_revision(&mut self) -> Result<u64, String> {
        Ok(self.status().await?.header.map_or(0, |header| header.revision as u64))
    }

    /// Watches the keys below `prefix`. The returned future discards the events.
    pub(crate) async fn watch(
        &mut self,
        prefix: &str,
    ) -> Result<impl Future<Output = ()> + use<>, String> {
        let create =
            Some(WatchCreate { key: prefix.into(), range_end: end_of(prefix), start_revision: 0 });
        let mut events = self.api.stream::<_, Watched>(WATCH, Watch { create }).await?;
        Ok(async move { while let Ok(Some(_)) = events.message().await {} })
    }

    /// Sets `key` under a lease of its own, which is how etcd gives a key a TTL.
    pub(crate) async fn put_with_ttl(
        &mut self,
        key: &str,
        value: &str,
        ttl: Duration,
    ) -> Result<(), String> {
        let grant = LeaseGrant { ttl: ttl.as_secs().cast_signed() };
        let lease: LeaseAnswer = self.api.call(GRANT, grant).await?;
        let put = Put { key: key.into(), value: value.into(), lease: lease.id };
        let _: PutAnswer = self.api.call(PUT, put).await?;
        Ok(())
    }

    /// Sets all `keys` to `value` in one transaction.
    pub(crate) async fn put_together(
        &mut self,
        keys: &[String],
        value: &str,
    ) -> Result<(), String> {
        let put = |key: &String| Put { key: key.as_str().into(), value: value.into(), lease: 0 };
        let success = keys.iter().map(|key| Request::Put(put(key)).into()).collect();
        let txn = Txn { compare: Vec::new(), success, failure: Vec::new() };
        let _: TxnAnswer = self.api.call(TXN, txn).await?;
        Ok(())
    }

    /// Up to `limit` keys below `prefix`, from the key `first` on.
    pub(crate) async fn page(
        &mut self,
        prefix: &str,
        first: Vec<u8>,
        limit: i64,
        is_reverse: bool,
    ) -> Result<ScanAnswer, String> {
        let sort_order = if is_reverse { 2 } else { 0 };
        let scan =
            Scan { key: first, range_end: end_of(prefix), limit, sort_order, count_only: false };
        self.api.call(RANGE, scan).await
    }

    pub(crate) async fn count(&mut self, prefix: &str) -> Result<u64, String> {
        let scan = Scan {
            key: prefix.into(),
            range_end: end_of(prefix),
            count_only: true,
            ..Scan::default()
        };
        let answer: ScanAnswer = self.api.call(RANGE, scan).await?;
        Ok(answer.count.unsigned_abs())
    }

    /// Reads all `keys` in one transaction, and returns how many exist.
    pub(crate) async fn get_together(&mut self, keys: &[String]) -> Result<usize, String> {
        let range = |key: &String| Range { key: key.as_str().into(), ..Range::default() };
        let success = keys.iter().map(|key| Request::Range(range(key)).into()).collect();
        let answer: TxnAnswer = self.api.call(TXN, Txn { success, ..Txn::default() }).await?;
        Ok(answer.answers.into_iter().filter_map(|answer| answer.range?.items.pop()).count())
    }

    pub(crate) async fn delete_prefix(&mut self, prefix: &str) -> Result<(), String> {
        let delete = DeleteRange { key: prefix.into(), range_end: end_of(prefix) };
        let _: Done = self.api.call(DELETE, delete).await?;
        Ok(())
    }
}

/// A key above all text keys that begin with `prefix`.
fn end_of(prefix: &str) -> Vec<u8> {
    [prefix.as_bytes(), &[u8::MAX]].concat()
}

impl Connection for EtcdConnection {
    async fn put(&mut self, key: &str, value: &str) -> Result<(), String> {
        let put = Put { key: key.into(), value: value.into(), lease: 0 };
        let _: PutAnswer = self.api.call(PUT, put).await?;
        Ok(())
    }

    async fn get(&mut self, key: &str) -> Result<(), String> {
        let range = Range { key: key.into(), ..Range::default() };
        let answer: RangeAnswer = self.api.call(RANGE, range).await?;
        match answer.items.as_slice() {
            [item] if item.value.len() == crate::load::VALUE_BYTES => Ok(()),
            items => Err(format!("etcd found {} items", items.len())),
        }
    }

    async fn swap(&mut self, key: &str, old: &str, new: &str) -> Result<(), String> {
        let compare = vec![Compare::holds(key.as_bytes(), old.as_bytes())];
        let put = Request::Put(Put { key: key.into(), value: new.into(), lease: 0 });
        let txn = Txn { compare, success: vec![put.into()], failure: Vec::new() };
        let answer: TxnAnswer = self.api.call(TXN, txn).await?;
        if answer.succeeded { Ok(()) } else { Err("etcd did not swap".to_owned()) }
    }

    /// A failed transaction returns the current value, so that a retry needs no read of its own.
    async fn increment(&mut self, key: &str) -> Result<(), String> {
        let range = Range { key: key.into(), ..Range::default() };
        let mut found: RangeAnswer = self.api.call(RANGE, range.clone()).await?;
        loop {
            let item = found.items.pop().unwrap_or_default();
            let count = item.value.try_into().map_or(0, u64::from_le_bytes);
            let value = (count + 1).to_le_bytes().into();
            let txn = Txn {
                compare: vec![Compare::changed(key.as_bytes(), item.mod_revision)],
                success: vec![Request::Put(Put { key: key.into(), value, lease: 0 }).into()],
                failure: vec![Request::Range(range.clone()).into()],
            };
            let mut answer: TxnAnswer = self.api.call(TXN, txn).await?;
            if answer.succeeded {
                return Ok(());
            }
            let current = answer.answers.pop().and_then(|answer| answer.range);
            found = current.ok_or("etcd did not return the current value")?;
        }
    }

    /// As in `increment`, only the first attempt needs reads of its own.
    async fn transfer(&mut self, from: &str, to: &str) -> Result<u32, String> {
        let range = |key: &str| Range { key: key.into(), ..Range::default() };
        let mut found: Vec<RangeAnswer> =
            vec![self.api.call(RANGE, range(from)).await?, self.api.call(RANGE, range(to)).await?];
        let mut attempts = 0;
        loop {
            attempts += 1;
            let mut txn = Txn::default();
            for (index, (key, amount)) in [(from, -1), (to, 1)].into_iter().enumerate() {
                let item = found.get(index).and_then(|answer| answer.items.first());
                let item = item.ok_or("etcd did not return an account")?;
                let cents: i64 =
                    serde_json::from_slice(&item.value).map_err(|error| error.to_string())?;
                let value = (cents + amount).to_string().into();
                txn.compare.push(Compare::changed(key.as_bytes(), item.mod_revision));
                txn.success.push(Request::Put(Put { key: key.into(), value, lease: 0 }).into());
                txn.failure.push(Request::Range(range(key)).into());
            }
            let answer: TxnAnswer = self.api.call(TXN, txn).await?;
            if answer.succeeded {
                return Ok(attempts);
            }
            found = answer.answers.into_iter().filter_map(|answer| answer.range).collect();
        }
    }

    /// The lease of a client identifies it as the owner.
    async fn lock_as(&mut self, name: &str, _: &str) -> Result<(), String> {
        self.lock(name).await
    }

    async fn lock(&mut self, name: &str) -> Result<(), String> {
        if self.lease == 0 {
            let ttl = i64::try_from(LOCK_TTL.as_secs()).unwrap_or(i64::MAX);
            let lease: LeaseAnswer = self.api.call(GRANT, LeaseGrant { ttl }).await?;
            self.lease = lease.id;
        }
        let lock = Lock { name: name.into(), lease: self.lease };
        let LockAnswer { key } = self.api.call(LOCK, lock).await?;
        let _: Done = self.api.call(UNLOCK, Unlock { key }).await?;
        Ok(())
    }
}
