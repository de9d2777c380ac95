//! [`Works`]: checks the attempts of everything that runs under a lock, and that they obey their commands.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::status::ClusterId;

use super::conditions::Conditions;
use super::findings::{Findings, Invariant};
use super::pods::PodId;
use super::{millis, seconds};

/// Something that runs under a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    /// A continuous job, which gets all of the operator's commands.
    Feed,
    /// A periodic job, which the operator also pauses and cancels.
    Sweep,
    /// A cron job with steps, which the operator also runs on request.
    Report,
    /// A continuous job that a rollout turns into a yearly one.
    Export,
    Primary,
    /// The requests that take the contended lock.
    Checkout,
}

impl Name {
    pub(crate) const JOBS: [Self; 4] = [Self::Feed, Self::Sweep, Self::Report, Self::Export];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Feed => "feed",
            Self::Sweep => "sweep",
            Self::Report => "report",
            Self::Export => "export",
            Self::Primary => "primary",
            Self::Checkout => "checkout",
        }
    }
}

/// The periods of [`Name::Sweep`] before and after a rollout of new schedules.
pub(crate) const PERIODS: [Duration; 2] = [seconds(5), seconds(3)];

/// One call of the work. Those of one cluster and name are ordered by when they got their turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Attempt {
    pub(crate) cluster: ClusterId,
    pub(crate) name: Name,
    pub(crate) token: u64,
    number: u64,
}

/// What was true when a fenced write was sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Write {
    attempt: Attempt,
    /// Whether it comes from the attempt's own future, and not from a helper.
    is_own: bool,
    successor: Option<Attempt>,
    is_reported_stopped: bool,
    /// The data that a requested run must read if this write succeeds.
    requested_data: u64,
}

/// A command that has returned `Ok`, after which work must stop.
#[derive(Debug, Clone, Copy)]
struct Halt {
    claim: &'static str,
    /// The only attempt that it concerns; `None` for all.
    only: Option<Attempt>,
    writes: u32,
}

#[derive(Default)]
struct Work {
    newest: Option<Attempt>,
    /// The attempt whose future is running.
    alive: Option<Attempt>,
    began_at: Duration,
    /// Whether the newest attempt has returned `Ok`.
    has_finished: bool,
    wrote_at: Duration,
    halt: Option<Halt>,
    /// An attempt that was alive while the status said that none is running.
    reported_stopped: Option<Attempt>,
    /// An attempt during which another run was requested, and the data that that run must read.
    request: Option<(Attempt, u64)>,
    /// The newest data that a requested run must read, and that a run has read.
    owed: u64,
    read: u64,
    /// The broken pod that has had the latest attempts, and their number.
    stuck_on: Option<(PodId, u32)>,
}

#[derive(Default)]
pub(crate) struct Works {
    works: BTreeMap<(ClusterId, Name), Work>,
    attempts: u64,
    /// The highest token of each cluster, the oldest cluster first.
    tokens: Vec<(ClusterId, u64)>,
    /// How many attempts have returned `Ok` on each pod, in all clusters.
    finished: BTreeMap<(Name, String), usize>,
    finished_steps: BTreeSet<(ClusterId, String)>,
}

impl Works {
    fn work(&mut self, cluster: ClusterId, name: Name) -> &mut Work {
        self.works.entry((cluster, name)).or_default()
    }

    fn work_of(&mut self, attempt: Attempt) -> &mut Work {
        self.work(attempt.cluster, attempt.name)
    }

    pub(crate) fn begin(
        &mut self,
        (cluster, name): (ClusterId, Name),
        token: u64,
        conditions: &Conditions,
        findings: &mut Findings,
    ) -> Attempt {
        self.check_token(cluster, token, conditions, findings);
        self.attempts += 1;
        let attempt = Attempt { cluster, name, token, number: self.attempts };
        let work = self.work_of(attempt);
        let since_last = conditions.now() - work.began_at;
        // The time of an attempt is recorded a moment before it begins.
        let is_early =
            name == Name::Sweep && work.has_finished && since_last + millis(1_000) < PERIODS[1];
        if is_early && conditions.is_quiet_since(work.began_at) && !conditions.has_had_wrong_clock()
        {
            let detail = format_args!("sweep runs again after {since_last:.1?}");
            findings.violate(Invariant::NothingLost, "a finished run is not repeated", detail);
        }
        if Some(attempt) > work.newest {
            work.newest = Some(attempt);
            work.alive = Some(attempt);
            work.began_at = conditions.now();
            work.has_finished = false;
        }
        attempt
    }

    /// The tokens of a new cluster start at the time of day, so they rise only if the clocks are right.
    fn check_token(
        &mut self,
        cluster: ClusterId,
        token: u64,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        if let Some((_, highest)) = self.tokens.iter_mut().find(|(known, _)| *known == cluster) {
            *highest = token.max(*highest);
            return;
        }
        let before = self.tokens.iter().map(|(_, highest)| *highest).max().unwrap_or(0);
        if token <= before && !conditions.has_had_wrong_clock() {
            let detail = format_args!("{token} follows {before}");
            findings.violate(Invariant::OneWriter, "tokens keep rising in a new cluster", detail);
        }
        self.tokens.push((cluster, token));
    }

    /// The attempt's own future is running.
    pub(crate) fn runs(&mut self, attempt: Attempt, findings: &mut Findings) {
        if let Some(newest) = self.work_of(attempt).newest.filter(|newest| *newest > attempt) {
            findings.violate(
                Invariant::OneWriter,
                "an earlier attempt has stopped",
                overlap(attempt, newest),
            );
        }
    }

    pub(crate) fn begin_write(&mut self, attempt: Attempt, is_own: bool) -> Write {
        let work = self.work_of(attempt);
        let request = work.request.filter(|(during, _)| *during == attempt);
        Write {
            attempt,
            is_own,
            successor: work.newest.filter(|newest| *newest > attempt),
            is_reported_stopped: work.reported_stopped == Some(attempt),
            requested_data: request.map_or(0, |(_, data)| data),
        }
    }

    /// The write has succeeded, which proves that its attempt had the lock until it was sent.
    pub(crate) fn wrote(&mut self, write: Write, now: Duration, findings: &mut Findings) {
        let Write { attempt, is_own, successor, is_reported_stopped, requested_data } = write;
        if let Some(successor) = successor {
            findings.violate(
                Invariant::OneWriter,
                "an earlier attempt cannot write",
                overlap(attempt, successor),
            );
        }
        if !is_own {
            return;
        }
        let name = attempt.name.as_str();
        if is_reported_stopped {
            findings.violate(Invariant::TrueStatus, "a job that runs is `Running`", name);
        }
        let work = self.work_of(attempt);
        work.wrote_at = now;
        work.owed = work.owed.max(requested_data);
        if let Some(halt) = &mut work.halt
            && halt.only.is_none_or(|only| only == attempt)
        {
            halt.writes += 1;
            if halt.writes > WRITES_TO_OBEY {
                let detail = format_args!("{name} has written {} times since", halt.writes);
                findings.violate(Invariant::CommandsObeyed, halt.claim, detail);
            }
        }
    }

    /// The attempt is about to return `Ok`.
    pub(crate) fn finish(&mut self, attempt: Attempt, pod: &str) {
        *self.finished.entry((attempt.name, pod.to_owned())).or_default() += 1;
        let work = self.work_of(attempt);
        work.has_finished |= work.newest == Some(attempt);
    }

    /// The attempt's future has ended or was dropped.
    pub(crate) fn end(&mut self, attempt: Attempt) {
        self.work_of(attempt).alive.take_if(|alive| *alive == attempt);
    }

    /// Notes where an attempt runs: on the `broken` pod, or on a healthy one. Returns how many in a row that pod has had.
    pub(crate) fn placed(&mut self, attempt: Attempt, broken: Option<PodId>) -> u32 {
        let stuck_on = &mut self.work_of(attempt).stuck_on;
        let before = stuck_on.filter(|(pod, _)| Some(*pod) == broken).map_or(0, |(_, count)| count);
        *stuck_on = broken.map(|pod| (pod, before + 1));
        stuck_on.map_or(0, |(_, count)| count)
    }

    pub(crate) fn begin_step(&self, attempt: Attempt, key: &str, findings: &mut Findings) {
        if self.finished_steps.contains(&(attempt.cluster, key.to_owned())) {
            findings.violate(Invariant::NothingLost, "a finished step is not repeated", key);
        }
    }

    pub(crate) fn finish_step(&mut self, attempt: Attempt, key: String) {
        self.finished_steps.insert((attempt.cluster, key));
    }

    /// A run has read `data` in its first step.
    pub(crate) fn read(&mut self, attempt: Attempt, data: u64) {
        let work = self.work_of(attempt);
        work.read = work.read.max(data);
    }

    pub(crate) fn alive(&self, cluster: ClusterId, name: Name) -> Option<Attempt> {
        self.works.get(&(cluster, name))?.alive
    }

    pub(crate) fn newest(&self, cluster: ClusterId, name: Name) -> Option<Attempt> {
        self.works.get(&(cluster, name))?.newest
    }

    pub(crate) fn wrote_at(&self, cluster: ClusterId, name: Name) -> Duration {
        self.works.get(&(cluster, name)).map_or(Duration::ZERO, |work| work.wrote_at)
    }

    /// When an attempt last began or wrote.
    pub(crate) fn active_at(&self, cluster: ClusterId, name: Name) -> Duration {
        let work = self.works.get(&(cluster, name));
        work.map_or(Duration::ZERO, |work| work.wrote_at.max(work.began_at))
    }

    pub(crate) fn finished(&self, name: Name, pod: &str) -> usize {
        self.finished.get(&(name, pod.to_owned())).copied().unwrap_or(0)
    }

    /// The data that a requested run has yet to read, if any.
    pub(crate) fn owed(&self, cluster: ClusterId, name: Name) -> Option<u64> {
        let work = self.works.get(&(cluster, name))?;
        (work.read < work.owed).then_some(work.owed)
    }

    /// The status has said that the job isn't running, although `attempt` was alive before it was read.
    pub(crate) fn saw_not_running(&mut self, attempt: Attempt) {
        self.work_of(attempt).reported_stopped = Some(attempt);
    }

    pub(crate) fn paused(&mut self, cluster: ClusterId, name: Name) {
        let halt = &mut self.work(cluster, name).halt;
        if halt.is_none_or(|halt| halt.only.is_some()) {
            *halt = Some(Halt { claim: "a paused job stops", only: None, writes: 0 });
        }
    }

    /// A command that ends a pause is about to be sent, and may take effect even if it fails.
    pub(crate) fn may_resume(&mut self, cluster: ClusterId, name: Name) {
        self.work(cluster, name).halt.take_if(|halt| halt.only.is_none());
    }

    pub(crate) fn cancelled(&mut self, attempt: Attempt) {
        let halt = &mut self.work_of(attempt).halt;
        if halt.is_none_or(|halt| halt.only.is_some_and(|only| only != attempt)) {
            *halt = Some(Halt { claim: "a cancelled run stops", only: Some(attempt), writes: 0 });
        }
    }

    /// Another run was requested. If `during` outlives the command, that run must read at least `data`.
    pub(crate) fn requested(&mut self, during: Attempt, data: u64) {
        self.work_of(during).request = Some((during, data));
    }

    /// A run was requested while the job had none, so the next one must read at least `data`.
    pub(crate) fn requested_while_idle(&mut self, cluster: ClusterId, name: Name, data: u64) {
        let work = self.work(cluster, name);
        work.owed = work.owed.max(data);
    }

    /// A switchover has returned, so no earlier primary than that of `epoch` may act.
    pub(crate) fn switched(&mut self, cluster: ClusterId, epoch: u64) {
        let floor = Attempt { cluster, name: Name::Primary, token: epoch, number: 0 };
        let newest = &mut self.work_of(floor).newest;
        *newest = Some(floor).max(*newest);
    }
}

fn overlap(earlier: Attempt, later: Attempt) -> String {
    format!(
        "{} with token {}, after one with token {}",
        earlier.name.as_str(),
        earlier.token,
        later.token
    )
}

/// Obedience is measured in the work's own successful writes instead of in time, so that it holds under any fault.
const WRITES_TO_OBEY: u32 = 24;
