//! Results and errors, as plain data that Rust threads can build without the interpreter.

use bytes::Bytes;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use quorate::ErrorKind;
use quorate_core::internal::with_causes;

use crate::loan::Loan;
use crate::node::Node;
use crate::state::State;
use crate::watch::Watch;

/// What a call returns to Python: a value, or an exception to raise.
pub(crate) type CallResult = Result<Value, Raise>;

#[derive(IntoPyObject)]
pub(crate) enum Value {
    Bool(bool),
    Number(u64),
    Bytes(Option<Binary>),
    Text(String),
    List(Vec<Self>),
    Loan(Loan),
    Node(Node),
    State(State),
    Watch(Watch),
}

impl Value {
    pub(crate) const NONE: Self = Self::Bytes(None);

    pub(crate) fn bytes(bytes: impl Into<Option<Bytes>>) -> Self {
        Self::Bytes(bytes.into().map(Binary))
    }

    pub(crate) fn json(value: &impl serde::Serialize) -> CallResult {
        serde_json::to_string(value).map(Self::Text).map_err(|error| Raise::failed(&error))
    }
}

pub(crate) struct Binary(Bytes);

impl<'py> IntoPyObject<'py> for Binary {
    type Target = PyBytes;
    type Output = Bound<'py, PyBytes>;
    type Error = std::convert::Infallible;

    fn into_pyobject(self, py: Python<'py>) -> Result<Self::Output, Self::Error> {
        Ok(PyBytes::new(py, &self.0))
    }
}

/// The name of a class in `quorate._errors`, and the message.
pub(crate) struct Raise(pub(crate) &'static str, pub(crate) String);

impl Raise {
    /// An error without an effect.
    pub(crate) fn failed(error: &dyn std::error::Error) -> Self {
        Self("Failed", with_causes(error))
    }
}

impl<E: Into<quorate::Error>> From<E> for Raise {
    fn from(error: E) -> Self {
        let error = error.into();
        let class = match error.kind() {
            ErrorKind::Unknown => "Unknown",
            ErrorKind::LockLost => "LockLost",
            ErrorKind::Contended => "LockHeld",
            _ => "Failed",
        };
        // The class says what the error's own text would add.
        let cause = std::error::Error::source(&error).unwrap_or(&error);
        Self(class, cause.to_string())
    }
}

/// Only for errors in the calling Python thread.
impl From<Raise> for PyErr {
    fn from(Raise(class, text): Raise) -> Self {
        Python::attach(|py| {
            let error =
                py.import("quorate._errors").and_then(|errors| errors.call_method1(class, (text,)));
            error.map_or_else(|error| error, Self::from_value)
        })
    }
}
