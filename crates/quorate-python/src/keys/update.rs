//! Updates whose change is a Python function.

use std::time::Duration;

use bytes::Bytes;
use pyo3::prelude::*;
use quorate_dist_state::internal::update_bytes;

use crate::bridge::value::{Raise, Value};
use crate::keys::attempts::{Attempts, Response};
use crate::state::copy;

pub(crate) fn start(state: quorate::State, key: Bytes, ttl: Option<Duration>) -> Attempts {
    Attempts::start(|function| {
        update_bytes(state, key, ttl, move |stored| {
            function.clone().run(|response| Value::object(UpdateAttempt { stored, response }))
        })
    })
}

/// One run of the function.
#[pyclass(frozen)]
pub(crate) struct UpdateAttempt {
    stored: Option<Bytes>,
    response: Response<Option<Bytes>>,
}

#[pymethods]
impl UpdateAttempt {
    fn value(&self) -> Value {
        Value::bytes(self.stored.clone())
    }

    fn write(&self, new: &[u8]) -> Result<(), Raise> {
        self.response.send(Some(copy(new)))
    }

    /// The function has raised. Another attempt follows unless its input is known to be committed.
    fn refuse(&self) -> Result<(), Raise> {
        self.response.send(None)
    }
}
