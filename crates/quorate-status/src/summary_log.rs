//! [`VerdictLog`]: when a node logs its health summary.

use std::time::Duration;

use quorate_core::Instant;

use crate::summary::{Level, Verdict};

/// Decides which health summaries are worth a line.
#[derive(Debug)]
pub struct VerdictLog {
    /// The problems at the last check.
    seen: Option<Problems>,
    /// Since when they have been the same.
    seen_since: Instant,
    /// The last line and its time.
    logged: Option<(Verdict, Instant)>,
}

/// The title and the number of steps. The steps themselves contain times and addresses, which change often.
type Problems = (String, usize);

fn problems(verdict: &Verdict) -> Option<Problems> {
    (verdict.level != Level::Good).then(|| (verdict.title.clone(), verdict.next.len()))
}

impl VerdictLog {
    /// A log without any line so far.
    #[must_use]
    pub const fn new(now: Instant) -> Self {
        Self { seen: None, seen_since: now, logged: None }
    }

    /// Call this every second.
    pub fn is_due(&mut self, now: Instant, verdict: &Verdict) -> bool {
        let found = problems(verdict);
        if found != self.seen {
            self.seen = found;
            self.seen_since = now;
            return false;
        }
        let is_news = match &self.logged {
            None => found.is_some(),
            Some((logged, _)) if problems(logged) != found => true,
            Some((logged, at)) => {
                let has_details = found.is_some() && logged != verdict;
                (verdict.level == Level::Bad || has_details) && now.since(*at) >= REPEAT_EVERY
            }
        };
        let is_due = is_news && now.since(self.seen_since) >= SETTLED;
        if is_due {
            self.logged = Some((verdict.clone(), now));
        }
        is_due
    }
}

/// Longer than several elections take.
const SETTLED: Duration = Duration::from_secs(4);

/// How often the log repeats that the node takes no writes, or shows new details of the same problems.
const REPEAT_EVERY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which lines are logged, if each health summary begins at its second and there is
    /// one check a second.
    fn logged(verdicts: &[(u64, Level, &str, &[&str])]) -> Vec<u64> {
        let mut log = VerdictLog::new(Instant::ZERO);
        let is_due = |second: &u64| {
            let (_, level, title, next) = verdicts.iter().rfind(|it| it.0 <= *second).unwrap();
            let title = title.to_string();
            let next = next.iter().map(ToString::to_string).collect();
            let verdict =
                Verdict { level: *level, title, because: Vec::new(), next, problems: Vec::new() };
            log.is_due(Instant::ZERO + Duration::from_secs(*second), &verdict)
        };
        (0..200).filter(is_due).collect()
    }

    #[test]
    fn a_problem_that_lasts_is_logged_and_so_is_its_end() {
        use Level::{Bad, Good, Warning};
        let well = |at| (at, Good, "well", &["a hint"][..]);
        let none: [u64; 0] = [];
        assert_eq!(logged(&[well(0)]), none);
        assert_eq!(logged(&[well(0), (10, Bad, "an election", &[]), well(13)]), none);
        assert_eq!(logged(&[well(0), (10, Warning, "away", &[]), well(150)]), [14, 154]);
        assert_eq!(logged(&[(0, Bad, "no leader", &[]), well(150)]), [4, 64, 124, 154]);
        let expires = |at, steps| (at, Warning, "attention", steps);
        let steps = [expires(0, &["in 2 days"][..]), expires(9, &["in 1 day"])];
        assert_eq!(logged(&steps), [4, 64]);
        assert_eq!(logged(&[expires(0, &["a"]), expires(9, &["a", "b"])]), [4, 13]);
    }
}
