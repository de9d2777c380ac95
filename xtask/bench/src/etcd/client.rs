//! A client of etcd's gRPC protocol.

use quorate_etcd::api::{
    self, Compare, Done, LeaseAnswer, LeaseGrant, Put, PutAnswer, Range, RangeAnswer, Request, Txn,
    TxnAnswer,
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

    /// Reads all `keys` in one transaction, and writes them back in another, which fails if one has changed.
    pub(crate) async fn rewrite_together(&mut self, keys: &[String]) -> Result<(), String> {
        let range = |key: &String| Range { key: key.as_str().into(), ..Range::default() };
        let success = keys.iter().map(|key| Request::Range(range(key)).into()).collect();
        let read: TxnAnswer = self.api.call(TXN, Txn { success, ..Txn::default() }).await?;
        let items = read.answers.into_iter().filter_map(|answer| answer.range?.items.pop());
        let mut txn = Txn::default();
        for (key, item) in keys.iter().zip(items) {
            txn.compare.push(Compare::changed(key.as_bytes(), item.mod_revision));
            let put = Put { key: key.as_str().into(), value: item.value, lease: 0 };
            txn.success.push(Request::Put(put).into());
        }
        let answer: TxnAnswer = self.api.call(TXN, txn).await?;
        if answer.succeeded { Ok(()) } else { Err("a key has changed".to_owned()) }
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
