//! A client of quorate's client protocol.

use std::time::Duration;

use quorate_client::Client;

use crate::load::{Connection, LOCK_TTL, VALUE_BYTES};

/// A client. Its clones share one connection.
#[derive(Debug, Clone)]
pub(crate) struct NativeConnection {
    client: Client,
}

impl NativeConnection {
    /// Connects to the cluster port at `address`.
    pub(crate) async fn open(address: &str) -> Result<Self, String> {
        let client = Client::builder().cluster_name(crate::system::CLUSTER).connect([address]);
        Ok(Self { client: client.await.map_err(|error| error.to_string())? })
    }
}

impl Connection for NativeConnection {
    async fn lock(&mut self, name: &str) -> Result<(), String> {
        let wait = Duration::from_secs(30);
        let acquired = self.client.acquire_lock(name, LOCK_TTL, wait).await;
        let ticket = acquired.map_err(|error| error.to_string())?.ok_or("the lock stays taken")?;
        self.client.release_lock(name, ticket).await.map(drop).map_err(|error| error.to_string())
    }

    async fn increment(&mut self, key: &str) -> Result<(), String> {
        let counters = self.client.collection::<u64>("");
        let updated = counters.update_or_default(key, |count| *count += 1).await;
        updated.map(drop).map_err(|error| error.to_string())
    }

    async fn put(&mut self, key: &str, value: &str) -> Result<(), String> {
        let written = self.client.set(key.to_owned(), value.to_owned()).await;
        let written = written.map_err(|error| error.to_string())?;
        // Checks the number of copies, because the benchmark compares writes with equal guarantees.
        if written.acked.len() > 1 {
            return Ok(());
        }
        Err(format!("acknowledged without a majority: {written:?}"))
    }

    async fn get(&mut self, key: &str) -> Result<(), String> {
        let found = self.client.get(key.to_owned()).await.map_err(|error| error.to_string())?;
        if found.as_ref().is_some_and(|item| item.value.len() == VALUE_BYTES) {
            return Ok(());
        }
        Err(format!("not the value that was put: {found:?}"))
    }

    async fn swap(&mut self, key: &str, old: &str, new: &str) -> Result<(), String> {
        let old = Some(old.to_owned().into());
        let new = Some(new.to_owned().into());
        let swapped = self.client.compare_and_swap(key.to_owned(), old, new).await;
        let swapped = swapped.map_err(|error| error.to_string())?;
        if swapped.swapped { Ok(()) } else { Err(format!("not swapped: {swapped:?}")) }
    }
}
