//! [`JobPrefixes`]: the prefixes whose keys have jobs in this process.

use parking_lot::Mutex;
use quorate_core::Unanswered;

#[derive(Debug, Default)]
pub(crate) struct JobPrefixes(Mutex<Vec<String>>);

/// Reserves a prefix until it is dropped.
pub(super) struct Claim<'a> {
    prefixes: &'a JobPrefixes,
    prefix: &'a str,
}

impl JobPrefixes {
    /// Every job below the prefix is forgotten unless it has a key, so the prefix must not reach other jobs by accident.
    pub(super) fn claim<'a>(&'a self, prefix: &'a str) -> Result<Claim<'a>, Unanswered> {
        if prefix.is_empty() || prefix.ends_with(char::is_alphanumeric) {
            return Err(Unanswered::Refused(format!(
                "the prefix {prefix:?} may be the beginning of other jobs' names, which `jobs_for` would forget: end it with \
                 a separator, as in `tenant/`"
            )));
        }
        let mut claimed = self.0.lock();
        if let Some(other) =
            claimed.iter().find(|it| it.starts_with(prefix) || prefix.starts_with(*it))
        {
            return Err(Unanswered::Refused(format!(
                "this process already runs jobs for the keys below {other:?}, and a job is named by its key, so {prefix:?} \
                 would give two jobs one name: use a second collection with another prefix"
            )));
        }
        claimed.push(prefix.to_owned());
        Ok(Claim { prefixes: self, prefix })
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.prefixes.0.lock().retain(|prefix| prefix != self.prefix);
    }
}
