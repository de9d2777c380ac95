//! Metrics of jobs with a calendar.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::job_records::Record;
use super::labels::escaped;
use super::metric_set::metric_set;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Job {
    job: String,
}

metric_set! {
    pub(super) struct JobMetrics {
        /// failed attempts of the current run of a job
        failed_attempts: Family<Job, Gauge> = "quorate_job_failed_attempts",
        /// when a run of a job last succeeded, in seconds since 1970
        last_success: Family<Job, Gauge> = "quorate_job_last_success_timestamp_seconds",
        /// when the next run of a job is due, in seconds since 1970
        next_run: Family<Job, Gauge> = "quorate_job_next_run_timestamp_seconds",
    }
}

impl JobMetrics {
    /// Updates the gauges.
    pub(super) fn observe(&self, jobs: &[(String, Record)]) {
        self.failed_attempts.clear();
        self.last_success.clear();
        self.next_run.clear();
        let seconds = |millis: u64| (millis / 1_000).try_into().unwrap_or(i64::MAX);
        for (name, Record { next, run, last }) in jobs {
            let job = Job { job: escaped(name) };
            let failed =
                run.as_ref().filter(|run| run.error.is_some()).map_or(0, |run| run.attempt);
            self.failed_attempts.get_or_create(&job).set(failed.into());
            if let Some(last) = last {
                self.last_success.get_or_create(&job).set(seconds(last.ended_ms));
            }
            if let Some(next) = next {
                self.next_run.get_or_create(&job).set(seconds(*next));
            }
        }
    }
}
