//! Metrics of jobs.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate::jobs::JobStatus;
use quorate_core::internal::{FailingJob, JobProblem};

use super::metric_set::metric_set;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Job {
    job: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Problem {
    job: String,
    problem: &'static str,
}

metric_set! {
    pub(super) struct JobMetrics {
        /// failed attempts of the current or given-up run of a job, unless it is paused
        failed_attempts: Family<Job, Gauge> = "quorate_job_failed_attempts",
        /// when a run of a job last succeeded, in seconds since 1970
        last_success: Family<Job, Gauge> = "quorate_job_last_success_timestamp_seconds",
        /// when the next run of a job is due, in seconds since 1970
        next_run: Family<Job, Gauge> = "quorate_job_next_run_timestamp_seconds",
        /// due times of a job that have passed without a run
        missed: Family<Job, Gauge> = "quorate_job_missed_runs",
        /// 1 if the health summary reports this problem of a job
        problem: Family<Problem, Gauge> = "quorate_job_problem",
        /// 1 if a job is paused
        paused: Family<Job, Gauge> = "quorate_job_paused",
        /// 1 if the last attempt to list the jobs has failed
        store_failing: Gauge = "quorate_job_store_failing",
    }
}

impl JobMetrics {
    /// The other gauges keep their values, so that a failed listing resolves no alert.
    pub(super) fn listing_failed(&self) {
        self.store_failing.set(1);
    }

    /// Updates the gauges.
    pub(super) fn observe(&self, jobs: &[JobStatus], failing: &[FailingJob]) {
        self.store_failing.set(0);
        self.observe_problems(jobs, failing);
        for family in
            [&self.failed_attempts, &self.last_success, &self.next_run, &self.missed, &self.paused]
        {
            family.clear();
        }
        for job in jobs {
            let label = Job { job: job.name.clone() };
            // A paused job is not late.
            let next_ms = if job.is_paused { None } else { job.next_ms };
            for (family, value) in [
                (&self.failed_attempts, Some(job.failed_attempts.into())),
                (&self.last_success, job.last.as_ref().map(|last| last.ended_ms / 1_000)),
                (&self.next_run, next_ms.map(|next| next / 1_000)),
                (&self.missed, Some(job.missed)),
                (&self.paused, Some(job.is_paused.into())),
            ] {
                if let Some(value) = value {
                    family.get_or_create(&label).set(value.try_into().unwrap_or(i64::MAX));
                }
            }
        }
    }

    fn observe_problems(&self, jobs: &[JobStatus], failing: &[FailingJob]) {
        let set = |job: &str, problem, value| {
            let problem = match problem {
                JobProblem::GaveUp => "gave_up",
                JobProblem::Failing => "failing",
                JobProblem::LosingNodes => "losing_nodes",
                JobProblem::Overdue => "overdue",
            };
            self.problem.get_or_create(&Problem { job: job.to_string(), problem }).set(value);
        };
        self.problem.clear();
        for job in jobs {
            for problem in [
                JobProblem::GaveUp,
                JobProblem::Failing,
                JobProblem::LosingNodes,
                JobProblem::Overdue,
            ] {
                set(&job.name, problem, 0);
            }
        }
        for job in failing {
            set(&job.name, job.problem, 1);
        }
    }
}
