//! Moves a backup into PostgreSQL, and makes one from it.

use std::collections::BTreeSet;

use quorate::offline::Backup;
use quorate::state::Bytes;
use quorate_kv::Store;
use quorate_kv::internal::STATE_BYTES_DEFAULT;
use quorate_offline::internal::{backup_of, numbers_after, store_in};
use quorate_postgres::internal::{Dump, MoveError, dump, load};
use tokio::runtime::{Builder, Runtime};

use crate::exit::CommandError;
use crate::output::print_error;
use crate::progress;

pub(crate) struct Database {
    url: String,
    runtime: Runtime,
}

impl Database {
    pub(crate) fn at(url: String) -> Result<Self, CommandError> {
        let runtime = Builder::new_current_thread().enable_all().build();
        Ok(Self { url, runtime: runtime.map_err(|error| CommandError::Failed(error.to_string()))? })
    }

    /// Returns the number of keys.
    pub(crate) fn restore(&self, backup: &Backup) -> Result<u64, CommandError> {
        if backup.has_multi_master_data() {
            let why = "the backup has multi-master data, which PostgreSQL can't hold";
            return Err(CommandError::Refused(why.to_owned()));
        }
        let store = store_in(backup)?;
        let numbers = numbers_after(backup, &store)?;
        let bar = progress::share("writing and verifying", 2 * store.len() as u64);
        let loaded = self.runtime.block_on(load(&self.url, &store, numbers, &|| bar.inc(1)));
        drop(bar);
        loaded.map_err(of_move).inspect(|_| warn_of_holders(&store))
    }

    /// Returns the backup, and what stands for the cluster's ID in the name of its file.
    pub(crate) fn back_up(&self) -> Result<(Backup, String), CommandError> {
        let bar = progress::keys("reading");
        let dumped = self.runtime.block_on(dump(&self.url, &|| bar.inc(1)));
        drop(bar);
        let Dump { source, store, last_token } = dumped.map_err(of_move)?;
        if store.bytes() > STATE_BYTES_DEFAULT {
            let size = store.bytes().div_ceil(1 << 20);
            print_error(&format!(
                "a cluster needs `limits.state_bytes` above {size} MiB for this state"
            ));
        }
        let backup = backup_of(source, store, last_token)?;
        Ok((backup, source.to_string()))
    }
}

/// This is no reason to refuse, because a daily backup has holders too.
fn warn_of_holders(store: &Store) {
    let owners =
        BTreeSet::from_iter(store.locks_from(&Bytes::new()).map(|(.., place)| &place.owner));
    let Some(first) = owners.first() else { return };
    print_error(&format!(
        "WARNING: {} owners held or awaited locks when the backup was made, such as {:?}. If your service was running, its \
         later writes are missing, and it must stop before anything uses the database",
        owners.len(),
        String::from_utf8_lossy(first)
    ));
}

fn of_move(error: MoveError) -> CommandError {
    match error {
        MoveError::Refused(text) => CommandError::Refused(text),
        MoveError::Failed(text) => CommandError::Failed(text),
        MoveError::Unknown(text) => CommandError::Unknown(text),
    }
}
