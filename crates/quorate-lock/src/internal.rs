//! What quorate's own crates need from this one. Nothing here is public API, and any release may change it.
#![doc(hidden)]

pub use crate::change_hints::ChangeHints;
pub use crate::job::copied_store::jobs_in_copy;
pub use crate::job::forgetting::{FORGET_AFTER, JobKeeper};
pub use crate::job::in_thread;
pub use crate::job::index::INDEX_BYTES_MAX;
pub use crate::job::operator::erased_jobs;
pub use crate::job::problems::JobJudge;
pub use crate::job::source::Stoppable;
pub use crate::job::spread::{IsHealthy, ProcessJobs};
pub use crate::job::thread_work::ThreadWork;
pub use crate::paused_time::{check_interval, follow_tokio_clock};
pub use crate::renewal::extend_lock;
pub use crate::scope::{Scope, ScopedLock};
pub use crate::store_id::STORE_ID_PREFIX;
pub use crate::work::{Ending, FORGIVE_AFTER, described, run_attempt};
