//! [`Merged`]: the multi-master registers, counters and sets of a node.

use bytes::Bytes;
use pyo3::prelude::*;
use quorate::merged::{Write, WriteError};

use crate::bridge::call::Call;
use crate::bridge::fork_safety::Owned;
use crate::bridge::value::{CallResult, Raise, Value};

#[pyclass(frozen)]
pub(crate) struct Merged(Owned<quorate::merged::Merged>);

impl Merged {
    pub(crate) fn new(data: quorate::merged::Merged) -> Self {
        Self(Owned::new(data))
    }

    fn write(&self, write: Write) -> Result<Call, Raise> {
        let data = self.0.get()?.clone();
        Ok(Call::new(async move {
            match data.write(write).await {
                Ok(()) => Ok(Value::NONE),
                Err(
                    error @ (WriteError::Indeterminate { .. }
                    | WriteError::Late
                    | WriteError::Ended),
                ) => Err(Raise("Unknown", error.to_string())),
                Err(error) => Err(Raise::failed(&error)),
            }
        }))
    }
}

#[pymethods]
impl Merged {
    fn set(&self, name: &str, value: &[u8]) -> Result<Call, Raise> {
        self.write(Write::Set { name: name.into(), value: Bytes::copy_from_slice(value) })
    }

    fn delete(&self, name: &str) -> Result<Call, Raise> {
        self.write(Write::Delete { name: name.into() })
    }

    fn add(&self, name: &str, by: i64) -> Result<Call, Raise> {
        self.write(Write::Add { name: name.into(), by })
    }

    fn insert(&self, name: &str, element: &[u8]) -> Result<Call, Raise> {
        self.write(Write::Insert { name: name.into(), element: Bytes::copy_from_slice(element) })
    }

    fn remove(&self, name: &str, element: &[u8]) -> Result<Call, Raise> {
        self.write(Write::Remove { name: name.into(), element: Bytes::copy_from_slice(element) })
    }

    fn get(&self, name: &str) -> CallResult {
        Ok(Value::bytes(self.0.get()?.get(name)))
    }

    fn count(&self, name: &str) -> Result<i64, Raise> {
        Ok(self.0.get()?.count(name))
    }

    fn contains(&self, name: &str, element: &[u8]) -> Result<bool, Raise> {
        Ok(self.0.get()?.contains(name, element))
    }

    fn elements(&self, name: &str) -> CallResult {
        let elements = self.0.get()?.elements(name, None, usize::MAX);
        Ok(Value::List(elements.into_iter().map(Value::bytes).collect()))
    }
}
