//! [`Runnable`]: what a runner needs from a job or from failover.

use quorate_core::{BoxFuture, StoreFuture};

use crate::work::RunError;

/// Something that calls work on one instance at a time: a [`Job`](crate::Job), with or without a schedule, or the
/// `Failover` of a primary. `Runner::job` accepts all of them.
pub trait Runnable {
    /// What the work gets. It dereferences to a [`Lock`](crate::Lock).
    type Argument: 'static;

    /// The name of its task in logs and errors.
    fn task_name(&self) -> &str;

    /// As [`Job::try_run`](crate::Job::try_run).
    fn into_task(self, work: BoxedWork<Self::Argument>) -> StoreFuture<'static, ()>;
}

/// The work of a [`Runnable`], which is called once for each attempt.
pub type BoxedWork<A> = Box<dyn FnMut(A) -> BoxFuture<'static, Result<(), RunError>> + Send>;
