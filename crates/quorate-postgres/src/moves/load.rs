//! Writes a whole state into a database that has none.

use std::pin::pin;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use quorate_core::internal::reserved_names::STORE_ID;
use quorate_core::{FencingToken, millis, since_1970};
use quorate_kv::internal::{Digest, PortableKey, portable_keys, portable_records};
use quorate_kv::{Revision, Store};
use tokio_postgres::binary_copy::BinaryCopyInWriter;

use super::{COLUMNS, MoveError, TYPES, Transaction, respond};
use crate::connection::{Fault, param};
use crate::sql_values::{bigint, escape};
use crate::state::limits;

/// Writes the portable part of `store` into the database at `url`, all or nothing, and returns the number of keys. Revisions
/// and tokens continue above `numbers`. `progress` is called twice for each key.
///
/// # Errors
///
/// [`MoveError::Refused`] if the database has a state, or can't hold this one.
pub async fn load(
    url: &str,
    store: &Store,
    numbers: (Revision, FencingToken),
    progress: &dyn Fn(),
) -> Result<u64, MoveError> {
    check_fits(store)?;
    let transaction = Transaction::begin(url, "READ COMMITTED", true).await?;
    transaction.run(EXCLUDE_WRITERS).await?;
    check_is_empty(&transaction).await?;
    let mut written = Checksum::default();
    write_records(&transaction, store, &mut written).await?;
    let count = write_keys(&transaction, store, &mut written, progress).await?;
    continue_numbers(&transaction, numbers).await?;
    if read_back(&transaction, progress).await? != written {
        let why = "the rows in the database differ from the backup, so nothing was changed: check for triggers and row \
                   security on the tables `quorate_*`";
        return Err(MoveError::Failed(why.to_owned()));
    }
    commit(&transaction).await?;
    Ok(count)
}

fn keys(store: &Store) -> impl Iterator<Item = PortableKey> {
    portable_keys(store, Bytes::new(), millis(since_1970()))
}

fn check_fits(store: &Store) -> Result<(), MoveError> {
    if let Some(machine) = store.state_machine() {
        return Err(MoveError::Refused(format!(
            "the backup has the state machine `{}`, which PostgreSQL can't run",
            machine.name()
        )));
    }
    let limit = limits().key_bytes_max;
    let names = keys(store).map(|it| it.key).chain(portable_records(store).map(|(name, _)| name));
    let mut long = names.filter(|name| name.len() as u64 > limit);
    let Some(first) = long.next() else { return Ok(()) };
    Err(MoveError::Refused(format!(
        "a key in PostgreSQL has at most {limit} bytes, and the backup has {} longer ones: delete or rename them, and make \
         a new backup. The first is {:?}",
        1 + long.count(),
        String::from_utf8_lossy(&first)
    )))
}

async fn check_is_empty(transaction: &Transaction) -> Result<(), MoveError> {
    let id = escape(STORE_ID);
    let found = transaction.query(CONTENTS, &[param(&id)]).await?;
    if found.is_empty() {
        return Ok(());
    }
    let contents: Vec<&str> = found.iter().map(|row| row.get(0)).collect();
    Err(MoveError::Refused(format!(
        "the database already has {}, so nothing was changed. Use another database or schema, or stop all services that \
         use this one and discard their state with `{DISCARD}`",
        contents.join(" and ")
    )))
}

async fn write_records(
    transaction: &Transaction,
    store: &Store,
    written: &mut Checksum,
) -> Result<(), Fault> {
    // The only one is the ID of the empty store.
    transaction.run("DELETE FROM quorate_records").await?;
    let records: Vec<_> = portable_records(store).collect();
    let names: Vec<_> =
        records.iter().map(|(name, _)| escape(&String::from_utf8_lossy(name))).collect();
    let values: Vec<_> = records.iter().map(|(_, value)| &value[..]).collect();
    let insert = "INSERT INTO quorate_records SELECT *, 1 FROM unnest($1::text[], $2::bytea[])";
    transaction.query(insert, &[param(&names), param(&values)]).await?;
    for (name, value) in &records {
        written.add(name, value, None);
    }
    Ok(())
}

async fn write_keys(
    transaction: &Transaction,
    store: &Store,
    written: &mut Checksum,
    progress: &dyn Fn(),
) -> Result<u64, Fault> {
    let statement = format!("COPY quorate_keys ({COLUMNS}) FROM STDIN BINARY");
    let sink = respond(transaction.client().copy_in(&statement)).await?;
    let mut rows = pin!(BinaryCopyInWriter::new(sink, &TYPES));
    for PortableKey { key, item, expires_ms } in keys(store) {
        written.add(&key, &item.value, expires_ms);
        let [created, changed, version] =
            [item.create_revision.0, item.mod_revision.0, item.version].map(bigint);
        let expires_at = expires_ms.map(|ms| UNIX_EPOCH + Duration::from_millis(ms));
        let key = &key[..];
        let value = &item.value[..];
        respond(rows.as_mut().write(&[&key, &value, &created, &changed, &version, &expires_at]))
            .await?;
        progress();
    }
    respond(rows.finish()).await
}

async fn continue_numbers(
    transaction: &Transaction,
    (revision, token): (Revision, FencingToken),
) -> Result<(), Fault> {
    // Without the earlier commits, a watch that is still open gets a gap.
    let restart_history = "
        WITH old AS (DELETE FROM quorate_commits RETURNING revision), changes AS (DELETE FROM quorate_changes)
        INSERT INTO quorate_commits SELECT greatest($1, max(revision) + 1), clock_timestamp() FROM old";
    transaction.query(restart_history, &[param(&bigint(revision.0))]).await?;
    // A fence keeps its token, which still refuses the old holders, but forgets which store had issued it.
    let raise_tokens = "
        WITH fences AS (UPDATE quorate_fences SET store = NULL RETURNING token)
        SELECT setval('quorate_tokens', greatest($1, last_value, (SELECT max(token) FROM fences))) FROM quorate_tokens";
    transaction.query(raise_tokens, &[param(&bigint(token.0))]).await.map(drop)
}

async fn read_back(transaction: &Transaction, progress: &dyn Fn()) -> Result<Checksum, Fault> {
    let mut read = Checksum::default();
    for (name, value) in transaction.read_records().await? {
        read.add(&name, &value, None);
    }
    let add = |key: PortableKey| {
        read.add(&key.key, &key.item.value, key.expires_ms);
        progress();
    };
    transaction.read_keys(add).await?;
    Ok(read)
}

async fn commit(transaction: &Transaction) -> Result<(), MoveError> {
    transaction.run("SELECT quorate_wait_for_standby()").await?;
    transaction.run("COMMIT").await.map_err(|fault| {
        MoveError::Unknown(format!(
            "{fault}. The database has either all of the backup or nothing: repeat the command, which is refused in the \
             first case"
        ))
    })
}

/// A digest of keys in any order.
#[derive(Default, PartialEq, Eq)]
struct Checksum(u64);

impl Checksum {
    fn add(&mut self, key: &[u8], value: &[u8], expires_ms: Option<u64>) {
        let digest =
            Digest::new("row").bytes(key).bytes(value).word(expires_ms.unwrap_or(u64::MAX));
        self.0 = self.0.wrapping_add(digest.finish());
    }
}

/// Takes the locks of acquisitions, commits and records, in the order in which those take them.
const EXCLUDE_WRITERS: &str = "
    SELECT pg_advisory_xact_lock('quorate_locks'::regclass::oid::int, -2);
    SELECT pg_advisory_xact_lock('quorate_commits'::regclass::oid::int, -2);
    LOCK TABLE quorate_records IN EXCLUSIVE MODE";

const CONTENTS: &str = "
    SELECT 'keys' WHERE EXISTS (SELECT FROM quorate_keys)
    UNION ALL SELECT 'records of jobs or failover' WHERE EXISTS (SELECT FROM quorate_records WHERE name <> $1)
    UNION ALL SELECT 'held locks'
    WHERE EXISTS (SELECT FROM quorate_locks WHERE owner IS NOT NULL AND quorate_overdue(beat_at, ttl_ms) <= 0)";

const DISCARD: &str = "TRUNCATE quorate_keys, quorate_records, quorate_locks";
