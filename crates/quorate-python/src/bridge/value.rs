//! Results and errors, as plain data that Rust threads can build without the interpreter.

use std::error::Error as _;
use std::time::Duration;

use bytes::Bytes;
use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict};
use quorate::ErrorKind;
use quorate_core::internal::with_causes;
use quorate_kv::Item;

use crate::bridge::loan::Loan;

/// What a call returns to Python: a value, or an exception to raise.
pub(crate) type CallResult = Result<Value, Raise>;

#[derive(IntoPyObject)]
pub(crate) enum Value {
    Bool(bool),
    Number(u64),
    Seconds(Option<f64>),
    Bytes(Option<Binary>),
    Text(String),
    List(Vec<Self>),
    Items(Items),
    Loan(Loan),
    Object(Object),
}

impl Value {
    pub(crate) const NONE: Self = Self::Bytes(None);

    pub(crate) fn bytes(bytes: impl Into<Option<Bytes>>) -> Self {
        Self::Bytes(bytes.into().map(Binary))
    }

    pub(crate) fn ttl(left: Option<Duration>) -> Self {
        Self::Seconds(left.map(|left| left.as_secs_f64()))
    }

    pub(crate) fn object(class: impl for<'py> IntoPyObject<'py> + Send + 'static) -> Self {
        Self::Object(Object(Box::new(|py| class.into_py_any(py))))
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

/// Keys with their values, which become a dict. A Python object for each pair would keep the garbage collector busy.
pub(crate) struct Items(pub(crate) Vec<(Bytes, Item)>);

impl<'py> IntoPyObject<'py> for Items {
    type Target = PyDict;
    type Output = Bound<'py, PyDict>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let dict = PyDict::new(py);
        for (key, item) in self.0 {
            dict.set_item(Binary(key), Binary(item.value))?;
        }
        Ok(dict)
    }
}

/// An instance of one of our classes, which becomes a Python object in the thread that receives it.
pub(crate) struct Object(Box<Conversion>);

type Conversion = dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send;

impl<'py> IntoPyObject<'py> for Object {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        Ok((self.0)(py)?.into_bound(py))
    }
}

/// The name of a class in `quorate._errors`, and the message.
pub(crate) struct Raise(pub(crate) &'static str, pub(crate) String);

impl Raise {
    /// An error without an effect.
    pub(crate) fn failed(error: &dyn std::error::Error) -> Self {
        Self("Failed", with_causes(error))
    }

    /// The error of a call that waits for no lock. Its message names the key.
    pub(crate) fn of_key(error: quorate::Error) -> Self {
        if error.kind() == ErrorKind::Contended {
            return Self("Contended", error.to_string());
        }
        let Self(class, cause) = error.clone().into();
        match error.key() {
            Some(key) if error.source().is_some() => Self(class, format!("{key:?}: {cause}")),
            _ => Self(class, cause),
        }
    }

    /// The task of a call has ended without a result.
    pub(crate) fn panicked() -> Self {
        let text = "the call has panicked, so its outcome is unknown. This is a bug in quorate; the details are on \
                    standard error";
        Self("Unknown", text.to_owned())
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
        let cause = error.source().unwrap_or(&error);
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
