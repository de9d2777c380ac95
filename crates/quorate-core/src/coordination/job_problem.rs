//! What can be wrong with a job. `quorate-lock` finds these problems, and the health summary and the metrics report them.

/// A job that the health summary and the metrics report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingJob {
    /// The name of the job.
    pub name: String,
    /// What is wrong with it.
    pub problem: JobProblem,
    /// Its last error, or why it is overdue.
    pub cause: String,
    /// Whether it has a run that was given up and can be resumed.
    pub can_retry: bool,
}

/// What is wrong with a job, the worst problem first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobProblem {
    /// Its last run was given up.
    GaveUp,
    /// Several attempts in a row have failed.
    Failing,
    /// Several attempts in a row have lost their nodes.
    LosingNodes,
    /// It should have run by now.
    Overdue,
}

/// The cause of an overdue job without a holder.
pub const NOT_OFFERED: &str = "no process offers it";

/// The cause of an overdue job whose work cannot be stopped.
pub const STUCK: &str = "its attempt should have ended, but the function has not returned";
