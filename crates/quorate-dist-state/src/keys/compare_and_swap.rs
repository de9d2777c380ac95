//! Compare-and-swap of one key.

use std::time::Duration;

use bytes::Bytes;
use quorate_kv::internal::swap_op;
use quorate_kv::{Expected, Op, Reply, Swapped};

use super::into_bytes::IntoBytes;
use crate::error::{Error, unexpected};
use crate::state::State;

impl State {
    /// Sets `key` to `new` if it holds `expected`. In both, `None` means that the key does not
    /// exist. A key with a TTL keeps its deadline.
    ///
    /// # Errors
    ///
    /// As [`set`](Self::set). A different value is not an error: see [`Swapped`].
    pub async fn compare_and_swap(
        &self,
        key: impl IntoBytes + Send,
        expected: Option<Bytes>,
        new: Option<Bytes>,
    ) -> Result<Swapped, Error> {
        let expected = expected.map_or(Expected::Absent, Expected::Value);
        self.run_swap(Op::CompareAndSwap { key: key.into_bytes(), expected, new }).await
    }

    async fn run_swap(&self, swap: Op) -> Result<Swapped, Error> {
        match self.run(swap).await? {
            Reply::Swapped { swapped, current, .. } => Ok(Swapped { swapped, current }),
            other => Err(unexpected(&other)),
        }
    }
}

/// As [`State::compare_and_swap`], but the key gets `ttl` if the swap creates it.
pub async fn swap_with_ttl(
    state: &State,
    key: Bytes,
    expected: Option<Bytes>,
    new: Bytes,
    ttl: Duration,
) -> Result<Swapped, Error> {
    let expected = expected.map_or(Expected::Absent, Expected::Value);
    state.run_swap(swap_op(key, expected, new, Some(ttl))).await
}
