//! Moves a whole state into a database, or out of it, in one transaction.

pub(crate) mod dump;
pub(crate) mod load;

use std::pin::pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use quorate_core::{Unanswered, millis};
use quorate_kv::internal::{PortableKey, is_portable_record};
use quorate_kv::{Item, Revision};
use tokio_postgres::binary_copy::BinaryCopyOutStream;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, Row};

use crate::connection::{Database, Fault, Kind, Param, Session, param, respond_within};
use crate::sql_values::unescape;

/// Why a state was not moved.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    /// Nothing was changed, and somebody has to fix the cause.
    #[error("{0}")]
    Refused(String),
    /// Nothing was changed.
    #[error("{0}")]
    Failed(String),
    /// The commit got no response.
    #[error("{0}")]
    Unknown(String),
}

/// Before the commit, no fault has an effect.
impl From<Fault> for MoveError {
    fn from(fault: Fault) -> Self {
        match fault.kind {
            Kind::Refused => Self::Refused(fault.text),
            Kind::Unavailable | Kind::Unknown => Self::Failed(fault.text),
        }
    }
}

/// An open transaction. Dropping it rolls it back.
struct Transaction(Session);

impl Transaction {
    async fn begin(url: &str, isolation: &str, may_create_tables: bool) -> Result<Self, MoveError> {
        let refused = |why: Unanswered| MoveError::Refused(why.to_string());
        let database = Database::from_url(url).map_err(refused)?;
        let (session, schema) = database.open_own(may_create_tables).await?;
        let transaction = Self(session);
        transaction.run(&format!("BEGIN ISOLATION LEVEL {isolation}; {SETTINGS}")).await?;
        let pin_schema = "SELECT set_config('search_path', quote_ident($1), true)";
        transaction.query(pin_schema, &[param(&schema)]).await?;
        // Hidden rows would look absent.
        transaction
            .run("SELECT quorate_end_read('quorate_keys'), quorate_end_read('quorate_records')")
            .await?;
        Ok(transaction)
    }

    const fn client(&self) -> &Client {
        self.0.client()
    }

    async fn run(&self, statements: &str) -> Result<(), Fault> {
        respond(self.client().batch_execute(statements)).await
    }

    async fn query(&self, statement: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Fault> {
        respond(self.client().query_typed(statement, params)).await
    }

    /// Visits the keys that belong to no session, in any order.
    async fn read_keys(&self, mut visit: impl FnMut(PortableKey)) -> Result<(), Fault> {
        let statement = format!(
            "COPY (SELECT {COLUMNS} FROM quorate_keys WHERE session IS NULL) TO STDOUT BINARY"
        );
        let copy = respond(self.client().copy_out(&statement)).await?;
        let mut rows = pin!(BinaryCopyOutStream::new(copy, &TYPES));
        while let Some(row) = respond(rows.try_next()).await? {
            let bytes = |column| Bytes::copy_from_slice(row.get(column));
            let number = |column| row.get::<i64>(column).unsigned_abs();
            let item = Item {
                value: bytes(1),
                create_revision: Revision(number(2)),
                mod_revision: Revision(number(3)),
                version: number(4),
            };
            let expires_ms = row.get::<Option<SystemTime>>(5).map(unix_ms);
            visit(PortableKey { key: bytes(0), item, expires_ms });
        }
        Ok(())
    }

    /// The records that move, with their values.
    async fn read_records(&self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        let rows = self.query("SELECT name, value FROM quorate_records", &[]).await?;
        let record = |row: &Row| (unescape(row.get(0)).into(), Bytes::copy_from_slice(row.get(1)));
        let records = rows.iter().map(record);
        Ok(records.filter(|(name, _): &(Bytes, _)| is_portable_record(name)).collect())
    }
}

async fn respond<T>(statement: impl Future<Output = Result<T, Error>>) -> Result<T, Fault> {
    respond_within(SILENCE_MAX, statement).await
}

fn unix_ms(time: SystemTime) -> u64 {
    millis(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}

const COLUMNS: &str = "key, value, create_revision, mod_revision, version, expires_at";
const TYPES: [Type; 6] =
    [Type::BYTEA, Type::BYTEA, Type::INT8, Type::INT8, Type::INT8, Type::TIMESTAMPTZ];

/// A move takes as long as its data needs, but a client that has vanished must not keep its locks.
const SETTINGS: &str = "SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = '20s';
    SET LOCAL idle_in_transaction_session_timeout = '2min'";

/// How long the server may take for a statement, or for the next row of one.
const SILENCE_MAX: Duration = Duration::from_secs(120);
