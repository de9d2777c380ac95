//! The future type of the extension traits.

use std::future::Future;
use std::pin::Pin;

/// A boxed future, which keeps traits with asynchronous methods object-safe.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
