//! Superseded calls, so that programs written for them keep working.

use std::sync::Arc;

use super::check::Check;
use crate::status::{ComponentType, Finding};

#[doc(hidden)]
impl Check {
    /// Like [`from_fn`](Self::from_fn), but any `Ok` is healthy, whatever it contains.
    #[deprecated(
        note = "use `from_fn`, with which `Ok(false)` and `Ok(Err(..))` can't pass as healthy"
    )]
    pub fn call<F, R>(name: impl Into<Arc<str>>, kind: ComponentType, check: F) -> Self
    where
        F: Fn() -> R + Send + Sync + 'static,
        R: Future<Output: Into<Finding>> + Send + 'static,
    {
        Self::new(name, kind, check)
    }
}
