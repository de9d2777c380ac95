//! The advice for jobs that need an operator.

use quorate_core::internal::{FailingJob, JobProblem, NOT_OFFERED, STUCK};

use super::Advice;
use crate::problem::Problem;
use crate::text::{plain, shell_word};

impl From<JobProblem> for Problem {
    fn from(problem: JobProblem) -> Self {
        match problem {
            JobProblem::GaveUp => Self::JobGaveUp,
            JobProblem::Failing => Self::JobFailing,
            JobProblem::LosingNodes => Self::JobLosingNodes,
            JobProblem::Overdue => Self::JobOverdue,
        }
    }
}

/// The advice for those of `jobs` that have `problem`.
pub(super) fn advice(problem: Problem, jobs: &[FailingJob]) -> Advice {
    let mut affected = jobs.iter().filter(|job| problem == job.problem.into());
    let mut advice = Advice::of_all(affected.by_ref().take(JOBS_NAMED_MAX).map(job_advice));
    if affected.next().is_some() {
        advice.steps.push(format!("{} jobs need attention in all: `quoratectl jobs`", jobs.len()));
    }
    advice
}

/// The title and the next step for a job.
fn job_advice(job: &FailingJob) -> (String, String) {
    let name = plain(&job.name);
    let cause = plain(&job.cause);
    // A name that can't be shown as it is can't be pasted either.
    let argument = if name == job.name { shell_word(&name) } else { "NAME".to_owned() };
    let (what, step) = match job.problem {
        JobProblem::GaveUp if job.can_retry => (
            "has given up",
            format!("Fix that, and resume the run: `quoratectl jobs retry {argument}`"),
        ),
        JobProblem::GaveUp => (
            "has given up",
            format!("This clears when a run succeeds. Before you start a new one, which repeats all steps, see `quoratectl jobs show {argument}`"),
        ),
        JobProblem::Failing => (
            "keeps failing",
            format!("Fix that, or stop the retries: `quoratectl jobs pause {argument}`"),
        ),
        JobProblem::LosingNodes => (
            "keeps losing its node",
            "It continues by itself. Unless you know why those nodes stopped, check their logs and their memory.".to_owned(),
        ),
        JobProblem::Overdue if job.cause == NOT_OFFERED => (
            "is overdue",
            format!("Start its program, or remove the job: `quoratectl jobs forget {argument}`"),
        ),
        JobProblem::Overdue if job.cause == STUCK => (
            "is stuck",
            format!("If it hangs, restart its process, which `quoratectl jobs show {argument}` names"),
        ),
        JobProblem::Overdue => ("is overdue", format!("See `quoratectl jobs show {argument}`")),
    };
    let title = format!("The job {name} {what}");
    let step = format!("{title}: {}. {step}", cause.trim_end_matches('.'));
    (title, step)
}

const JOBS_NAMED_MAX: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_and_an_error_stay_text() {
        let name = "it's $(x)".to_owned();
        let cause = "`rm -r`\n\u{1b}[2J".to_owned();
        let (title, step) =
            job_advice(&FailingJob { name, problem: JobProblem::GaveUp, cause, can_retry: true });
        assert_eq!(title, "The job it's $(x) has given up");
        let rest = r"'rm -r'\n\u{1b}[2J. Fix that, and resume the run: `quoratectl jobs retry 'it'\''s $(x)'`";
        assert_eq!(step, format!("{title}: {rest}"));
    }
}
