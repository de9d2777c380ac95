//! [`FailingJob`]: a job that needs an operator.

/// A job that the health summary and the metrics report.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailingJob {
    /// The name of the job.
    pub name: String,
    /// What is wrong with it.
    pub problem: JobProblem,
    /// Its last error, or why it is overdue.
    pub cause: String,
}

/// What is wrong with a job, the worst problem first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobProblem {
    /// Its last run was given up.
    GaveUp,
    /// Several attempts in a row have failed.
    Failing,
    /// It should have run by now.
    Overdue,
}
