//! Boxed futures, which keep compile times short.

use std::future::Future;
use std::pin::Pin;

/// A boxed future that hides everything but its output.
///
/// An `async fn` is compiled again in each crate that awaits it, with everything it starts:
/// transport, machine and driver. A plain function that returns this type is compiled once, in its
/// own crate. An `async fn` around it keeps the public signature simple.
pub type BoxedFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;
