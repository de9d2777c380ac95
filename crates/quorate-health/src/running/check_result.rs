//! [`CheckResult`]: the results in which a failure can't hide.

use std::fmt;

use crate::status::Finding;

/// What the closure of [`Check::from_fn`](super::Check::from_fn) may return: a `Result<(), E>` or a [`Finding`].
///
/// ```
/// # use quorate_health::{Check, ComponentType::Queue};
/// let check = Check::from_fn("queue", Queue, async || Ok::<_, String>(()));
/// ```
///
/// An `Ok` that could describe a failure doesn't compile:
///
/// ```compile_fail,E0277
/// # use quorate_health::{Check, ComponentType::Queue};
/// let check = Check::from_fn("queue", Queue, async || Ok::<_, String>(false));
/// ```
///
/// ```compile_fail,E0277
/// # use quorate_health::{Check, ComponentType::Queue};
/// let check = Check::from_fn("queue", Queue, async || Ok::<_, String>(Err::<(), _>("down")));
/// ```
#[diagnostic::on_unimplemented(
    message = "a health check must return `Result<(), E>` or a `Finding`, not `{Self}`",
    note = "return `Err` for each failure, and discard a value that can't describe one with `.map(drop)`"
)]
pub trait CheckResult: Into<Finding> {}

impl CheckResult for Finding {}

impl<E: fmt::Display> CheckResult for Result<(), E> {}
