//! The identity of a lock store. Fencing tokens of different stores cannot be compared.

use quorate_core::internal::reserved_names::STORE_ID;
use quorate_core::{LockService, Unanswered, entropy};

/// How the ID of a store begins. `quorate-failover` recognises it in place of its record.
pub const STORE_ID_PREFIX: &str = "store ";

/// The random ID of `store`, which the first caller creates.
pub async fn store_id(store: &dyn LockService) -> Result<Vec<u8>, Unanswered> {
    loop {
        if let Some((id, _)) = store.get(STORE_ID).await? {
            return Ok(id);
        }
        let id = format!("{STORE_ID_PREFIX}{:016x}{:016x}", entropy(), entropy());
        store.compare_and_swap(STORE_ID, 0, id.into_bytes()).await?;
    }
}
