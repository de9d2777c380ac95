//! Lists the jobs in a copy of a store, which takes no call for each job.

use std::collections::BTreeSet;

use quorate_core::FencingToken;
use quorate_core::internal::reserved_names::{self, JOB_INDEX};

use super::status::JobStatus;
use super::store_retries::parse_or_default;

/// As [`Jobs::list`](super::Jobs::list). `get` returns the value of a key, and `holder` the owner and the token of a
/// lock. Each job is read only when the iterator reaches it.
pub fn jobs_in_copy<V: AsRef<[u8]>>(
    get: impl Fn(&str) -> Option<V>,
    holder: impl Fn(&str) -> Option<(String, FencingToken)>,
) -> impl Iterator<Item = JobStatus> {
    let names: BTreeSet<String> =
        get(JOB_INDEX).map_or_default(|text| parse_or_default(JOB_INDEX, text.as_ref()));
    names.into_iter().map(move |name| {
        let record = get(&reserved_names::job_record(&name));
        let commands = get(&reserved_names::job_commands(&name));
        JobStatus::parse(&name, record, commands, holder(&reserved_names::job_lock(&name)))
    })
}
