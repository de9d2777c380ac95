//! Transactions whose work is a Python function.

use std::sync::{Arc, Weak};

use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use quorate_dist_state::internal::BytesTx;

use crate::bridge::call::Call;
use crate::bridge::fork_safety::Owned;
use crate::bridge::value::{CallResult, Raise, Value};
use crate::keys::attempts::{Attempts, Function, Response};
use crate::state::{copy, copy_all, seconds};

pub(crate) fn start(state: quorate::State) -> Attempts {
    Attempts::start(|function| async move { state.transact(|tx| run(function.clone(), tx)).await })
}

/// Python aborts by cancelling the whole call, so this never fails.
async fn run(function: Function, tx: quorate::Tx) -> Result<(), quorate::Error> {
    let owner = Arc::new(BytesTx::new(tx));
    let tx = Owned::new(Arc::downgrade(&owner));
    function.run(|response| Value::object(TxAttempt { tx, response })).await;
    Ok(())
}

/// One run of the function. Once it is over, its reads and writes raise `Interrupted`.
#[pyclass(frozen)]
pub(crate) struct TxAttempt {
    /// Weak, so that a traceback can't keep a client connected.
    tx: Owned<Weak<BytesTx>>,
    response: Response<()>,
}

#[pymethods]
impl TxAttempt {
    /// Returns `None` if there is nothing to wait for.
    fn load(&self, keys: Vec<PyBackedBytes>) -> Result<Option<Call>, Raise> {
        let keys = copy_all(keys);
        let tx = self.tx()?;
        if tx.knows(&keys).map_err(|_| interrupted())? {
            return Ok(None);
        }
        Ok(Some(Call::new(async move {
            tx.load(&keys).await.map_err(|_| interrupted())?;
            Ok(Value::NONE)
        })))
    }

    fn ttl(&self, key: &[u8]) -> Result<Call, Raise> {
        let key = copy(key);
        let tx = self.tx()?;
        Ok(Call::new(async move { tx.ttl(&key).await.map(Value::ttl).map_err(|_| interrupted()) }))
    }

    fn value(&self, key: &[u8]) -> CallResult {
        self.tx()?.value(&copy(key)).map(Value::bytes).map_err(|_| interrupted())
    }

    fn set(&self, key: &[u8], value: &[u8], ttl: Option<f64>) -> Result<(), Raise> {
        self.tx()?.set(&copy(key), copy(value), ttl.map(seconds)).map_err(|_| interrupted())
    }

    fn update(&self, key: &[u8], value: &[u8], ttl: Option<f64>) -> Result<(), Raise> {
        self.tx()?.update(&copy(key), copy(value), ttl.map(seconds)).map_err(|_| interrupted())
    }

    fn delete(&self, key: &[u8]) -> Result<(), Raise> {
        self.tx()?.delete(&copy(key)).map_err(|_| interrupted())
    }

    /// Has no effect if the attempt was interrupted.
    fn commit(&self) -> Result<(), Raise> {
        self.response.send(())
    }
}

impl TxAttempt {
    fn tx(&self) -> Result<Arc<BytesTx>, Raise> {
        self.tx.get()?.upgrade().ok_or_else(interrupted)
    }
}

/// The cause is left out, because `transact` itself retries or reports it.
fn interrupted() -> Raise {
    Raise("Interrupted", "this attempt of the transaction is over".to_owned())
}
