//! Reads the whole state of a database at one moment.

use std::time::SystemTime;

use quorate_core::internal::reserved_names::STORE_ID;
use quorate_core::{ClusterId, FencingToken};
use quorate_kv::internal::{Digest, PortableStore};
use quorate_kv::{Revision, Store};

use super::{MoveError, Transaction, unix_ms};

/// What a backup of a database consists of.
#[derive(Debug)]
pub struct Dump {
    /// Identifies the database, until it moves or its tables are emptied.
    pub source: ClusterId,
    /// The keys and records.
    pub store: Store,
    /// No token that it has issued is higher.
    pub last_token: FencingToken,
}

/// Reads the state in the database at `url`, and calls `progress` for each key.
///
/// # Errors
///
/// If the database can't be read, or has no tables of quorate.
pub async fn dump(url: &str, progress: &dyn Fn()) -> Result<Dump, MoveError> {
    let transaction = Transaction::begin(url, "REPEATABLE READ", false).await?;
    let head = transaction.query(HEAD, &[]).await?;
    let number = |column| head[0].get::<_, i64>(column).unsigned_abs();
    let now_ms = unix_ms(head[0].get::<_, SystemTime>("now"));
    // A record needs a revision too, even if no key was ever written.
    let mut store = PortableStore::new(Revision(number("revision").max(1)), now_ms);
    let mut identity = Digest::new("database").bytes(head[0].get::<_, &str>("name").as_bytes());
    for (name, value) in transaction.read_records().await? {
        if name == STORE_ID {
            identity = identity.bytes(&value);
        }
        store.add_record(name, value);
    }
    let add = |key| {
        store.add(key);
        progress();
    };
    transaction.read_keys(add).await?;
    transaction.run("COMMIT").await?;
    let source = u128::from(identity.finish()) << 64 | u128::from(identity.word(1).finish());
    Ok(Dump {
        source: ClusterId(source),
        store: store.finish(),
        last_token: FencingToken(number("last_token")),
    })
}

const HEAD: &str = "
    SELECT coalesce((SELECT revision FROM quorate_head()), 0) AS revision, last_value AS last_token, now(),
        concat_ws(' ', inet_server_addr(), inet_server_port(), current_database(), current_schema()) AS name
    FROM quorate_tokens";
