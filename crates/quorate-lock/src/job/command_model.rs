//! Checks every short sequence of commands, takeovers and changes of a job's kind against what operators were promised.
//!
//! A [`World`] drives the real rules, commands and status as the main loop and [`Jobs`](super::Jobs) do. The model is a
//! list of [`Promises`], which knows only the commands that were accepted and the attempts that the work has seen.

use std::time::Duration;

use quorate_core::FencingToken;

use super::commands::Commands;
use super::operator::waiting_run;
use super::record::{Outcome, Record};
use super::rules::missed_runs::{Cron, Missed};
use super::rules::next_due_time::Calendar;
use super::rules::{AttemptOrder, Inherited, Now, Rules, Schedule, Step, obsolete_retry};
use super::status::JobStatus;
use crate::work::Ending;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Continuous,
    Periodic,
    Cron,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Action {
    Pause,
    Resume,
    RunNow,
    Retry,
    Cancel,
    /// The holder reads the commands, and acts on them.
    Wake,
    Succeed,
    Fail,
    /// The last attempt that the job allows fails.
    GiveUp,
    /// The holder stops gracefully, and a program of this kind takes over.
    Rollout(Kind),
    Crash,
    /// The holder dies after it has recorded its next attempt, and before it has cleared the request for it.
    CrashWhileStarting,
}

const ACTIONS: [Action; 14] = [
    Action::Pause,
    Action::Resume,
    Action::RunNow,
    Action::Retry,
    Action::Cancel,
    Action::Wake,
    Action::Succeed,
    Action::Fail,
    Action::GiveUp,
    Action::Rollout(Kind::Continuous),
    Action::Rollout(Kind::Periodic),
    Action::Rollout(Kind::Cron),
    Action::Crash,
    Action::CrashWhileStarting,
];

/// What the accepted commands have promised.
#[derive(Debug, Clone, Default)]
struct Promises {
    is_paused: bool,
    /// Whether a run was requested since the last pause.
    may_run_in_pause: bool,
    /// A run must begin that none of `seen` is.
    needs_new_run: bool,
    /// This run must get another attempt, without waiting for its backoff.
    needs_retry: Option<u64>,
    cancelled: Vec<u64>,
    /// The runs that were given up, and that nobody has asked to retry.
    given_up: Vec<u64>,
    /// This run was given up, and must be the next one that the work sees.
    needs_reopening: Option<u64>,
    requests: usize,
    /// The runs that the work has seen.
    seen: Vec<u64>,
    manual_runs: usize,
    /// The run of the latest attempt, if that failed or was cut short.
    failed: Option<u64>,
    unfinished: Option<u64>,
}

#[derive(Clone)]
struct World {
    kind: Kind,
    record: Record,
    commands: Commands,
    last_run_began: Option<u64>,
    /// Set while the work runs, with the pause that the attempt ignores.
    attempt: Option<Option<u64>>,
    now: u64,
    promises: Promises,
    history: Vec<Action>,
}

/// More than a sequence can use up, except through [`Action::GiveUp`].
const ATTEMPTS: u32 = 100;

thread_local! {
    /// No schedule is due within a sequence, except for the first run of a periodic job.
    static RULES: [Rules; 3] = {
        let calendar = Calendar::new("0 0 1 7 *", "UTC").unwrap();
        let yearly = Schedule::Cron(Box::new(Cron { calendar, missed: Missed::Once }));
        [Schedule::Continuous, Schedule::Every(Duration::from_secs(86_400)), yearly]
            .map(|schedule| Rules { schedule, attempts: Some(ATTEMPTS) })
    };
}

fn with_rules<T>(kind: Kind, call: impl FnOnce(&Rules) -> T) -> T {
    RULES.with(|rules| call(&rules[kind as usize]))
}

impl World {
    fn new(kind: Kind) -> Self {
        let now = 1_700_000_000_000;
        let commands = Commands::default();
        let nothing = Inherited { record: None, last_run_began: None, commands };
        Self {
            kind,
            record: with_rules(kind, |rules| rules.take_over(nothing, 1, now)),
            commands,
            last_run_began: None,
            attempt: None,
            now,
            promises: Promises::default(),
            history: vec![Action::Rollout(kind)],
        }
    }

    fn check(&self, is_kept: bool, promise: &str) {
        assert!(is_kept, "{promise}: {:?}\n{:#?}", self.history, self.promises);
    }

    fn act(&mut self, action: Action) {
        self.history.push(action);
        self.now += 10;
        match action {
            Action::Pause => self.pause(),
            Action::Resume => {
                self.commands.paused = false;
                self.promises.is_paused = false;
            }
            Action::RunNow => self.run_now(),
            Action::Retry => self.retry(),
            Action::GiveUp => self.give_up(),
            Action::Cancel => self.cancel(),
            Action::Wake => self.wake(),
            Action::Succeed => self.end(Ending::Succeeded),
            Action::Fail => self.end(Ending::Failed("it is broken".to_owned())),
            Action::Rollout(kind) => {
                self.end(Ending::Interrupted);
                self.take_over(kind);
            }
            Action::Crash => self.crash(),
            Action::CrashWhileStarting => {
                if self.attempt.is_none() {
                    self.decide();
                }
                self.crash();
            }
        }
    }

    fn status(&self) -> JobStatus {
        let holder = Some((String::new(), FencingToken(1)));
        JobStatus::new("job", self.record.clone(), self.commands, holder)
    }

    fn pause(&mut self) {
        self.commands.pause();
        let promises = &mut self.promises;
        promises.is_paused = true;
        promises.may_run_in_pause = false;
        promises.needs_new_run = false;
        promises.needs_retry = None;
        promises.needs_reopening = None;
    }

    fn run_now(&mut self) {
        let status = self.status();
        let open = status.run.as_ref().map(|run| run.due_ms);
        let is_shown_waiting = status.run.as_ref().is_some_and(|run| run.retry_ms.is_some())
            || status.is_paused && self.attempt.is_none();
        self.commands.request_run(self.now * 100, waiting_run(&status));
        let promises = &mut self.promises;
        promises.requests += 1;
        promises.may_run_in_pause = true;
        match open {
            Some(due) if is_shown_waiting && !promises.cancelled.contains(&due) => {
                promises.needs_retry = Some(due);
            }
            _ => promises.needs_new_run = true,
        }
    }

    fn retry(&mut self) {
        let Some(run) = self.status().given_up_run else { return };
        self.commands.request_reopening(run.due_ms, run.attempt);
        let promises = &mut self.promises;
        promises.may_run_in_pause = true;
        promises.needs_reopening = Some(run.due_ms);
        promises.given_up.retain(|due| *due != run.due_ms);
        promises.cancelled.retain(|due| *due != run.due_ms);
    }

    fn give_up(&mut self) {
        self.attempt = None;
        let due = self.record.run.as_ref().unwrap().due;
        let failure = Ending::Failed("it is broken".to_owned());
        self.record.run.as_mut().unwrap().failures = ATTEMPTS - 1;
        with_rules(self.kind, |rules| rules.end_attempt(&mut self.record, failure, self.now));
        self.store();
        self.promises.given_up.push(due);
        self.check(self.status().given_up_run.is_some(), "a run that was given up can be retried");
    }

    fn cancel(&mut self) {
        let Some(run) = self.status().run else { return };
        self.commands.cancel = Some(run.due_ms);
        let promises = &mut self.promises;
        promises.cancelled.push(run.due_ms);
        promises.needs_retry = None;
        promises.needs_reopening = None;
        promises.unfinished = None;
        // The run of a request is open before the work sees it.
        if !promises.seen.contains(&run.due_ms) {
            promises.needs_new_run = false;
        }
    }

    fn wake(&mut self) {
        if let (Some(ignored_pause), Some(run)) = (&mut self.attempt, &self.record.run) {
            let order = |rules: &Rules| rules.order_for_attempt(run, self.commands, ignored_pause);
            match with_rules(self.kind, order) {
                AttemptOrder::Continue => return,
                AttemptOrder::Finish => self.end(Ending::Interrupted),
                AttemptOrder::Cancel => self.end(Ending::Cancelled),
            }
        }
        if self.decide() {
            self.begin();
        }
    }

    /// Returns whether the record now shows an attempt as running.
    fn decide(&mut self) -> bool {
        loop {
            if let Some(due) = obsolete_retry(&self.record, self.commands) {
                self.commands.drop_retry(due);
            }
            let since = Duration::ZERO;
            let now = Now { wall: self.now, since_begin: since, since_end: since };
            let next = |rules: &Rules| rules.next_step(&mut self.record, self.commands, now);
            let step = with_rules(self.kind, next);
            self.store();
            if step != Step::Wait(Duration::ZERO) {
                return step == Step::Attempt;
            }
        }
    }

    /// Clears the request, and calls the work.
    fn begin(&mut self) {
        let run = self.record.run.clone().unwrap();
        if let Some(request) = run.request {
            self.commands.fulfil(request, run.due);
        }
        self.attempt = Some(run.during_pause);
        let promises = &self.promises;
        let is_new = !promises.seen.contains(&run.due);
        self.check(!promises.is_paused || promises.may_run_in_pause, "a paused job stays idle");
        self.check(!promises.cancelled.contains(&run.due), "a cancelled run stays cancelled");
        self.check(!promises.given_up.contains(&run.due), "only a retry resumes a given-up run");
        self.check(promises.needs_reopening.is_none_or(|due| due == run.due), "a retry goes first");
        self.check(is_new == run.steps_without_result.is_empty(), "a run keeps its own steps");
        let is_unasked = self.kind == Kind::Cron && !run.manual;
        let has_had_other_schedule = self.history.contains(&Action::Rollout(Kind::Periodic));
        self.check(!is_unasked || has_had_other_schedule, "a cron job waits for its due time");

        self.record.run.as_mut().unwrap().steps_without_result.insert("pay".to_owned());
        let promises = &mut self.promises;
        promises.needs_reopening = None;
        if is_new {
            promises.seen.push(run.due);
            promises.manual_runs += usize::from(run.manual);
        }
        // Continuous work has no runs to tell apart, so any new start will do.
        if is_new && run.manual || self.kind == Kind::Continuous {
            promises.needs_new_run = false;
        }
        promises.needs_retry = promises.needs_retry.filter(|due| *due != run.due);
        promises.failed = None;
        promises.unfinished = None;
    }

    fn end(&mut self, ending: Ending) {
        if self.attempt.take().is_none() {
            return;
        }
        let due = self.record.run.as_ref().map(|run| run.due);
        let is_cancelled = due.is_some_and(|due| self.promises.cancelled.contains(&due));
        match ending {
            Ending::Failed(_) => self.promises.failed = due,
            Ending::Interrupted if !is_cancelled => self.promises.unfinished = due,
            _ => {}
        }
        with_rules(self.kind, |rules| rules.end_attempt(&mut self.record, ending, self.now));
        self.store();
    }

    /// A periodic job repeats `done` in a key of its own.
    fn store(&mut self) {
        if self.kind == Kind::Periodic && self.record.done != self.last_run_began.unwrap_or(0) {
            self.last_run_began = Some(self.record.done);
        }
    }

    fn crash(&mut self) {
        self.attempt = None;
        self.take_over(self.kind);
        // Only the first death is retried at once.
        if let Some(run) = &self.record.run
            && run.retry_at.is_some()
        {
            self.promises.failed = Some(run.due);
            self.promises.unfinished = None;
        }
    }

    fn take_over(&mut self, kind: Kind) {
        if self.kind == Kind::Continuous && kind != Kind::Continuous {
            // The continuous work is gone, and with it the run that these promises were about.
            self.promises.needs_retry = None;
            self.promises.unfinished = None;
        }
        if (self.kind == Kind::Continuous) != (kind == Kind::Continuous) {
            self.promises.needs_reopening = None;
        }
        self.kind = kind;
        let successes = |record: &Record| {
            record.history.iter().filter(|past| past.outcome == Outcome::Succeeded).count()
        };
        let before = successes(&self.record);
        let inherited = Inherited {
            record: Some(self.record.clone()),
            last_run_began: if kind == Kind::Periodic { self.last_run_began } else { None },
            commands: self.commands,
        };
        self.record = with_rules(kind, |rules| rules.take_over(inherited, 1, self.now));
        self.check(successes(&self.record) <= before, "a takeover finishes no run");
    }

    /// Lets the work succeed from now on, and checks that the job ends up as the commands have said.
    fn settle(mut self) {
        self.act(Action::Wake);
        self.check(self.promises.needs_retry.is_none(), "a requested retry begins at once");
        let is_held = self.promises.is_paused && !self.promises.may_run_in_pause;
        if self.kind == Kind::Continuous && is_held {
            self.check(self.attempt.is_none(), "a pause stops continuous work");
        }
        if !is_held {
            self.check(self.promises.unfinished.is_none(), "an interrupted run is resumed");
        }
        // This is longer than any backoff.
        self.now += 600_000;
        for _ in 0..3 {
            self.act(Action::Succeed);
            self.act(Action::Wake);
        }
        let promises = &self.promises;
        self.check(!promises.needs_new_run, "a request gets a run of its own");
        let has_failed_in_pause = promises.is_paused && promises.failed.is_some();
        self.check(promises.needs_reopening.is_none() || has_failed_in_pause, "a retry is obeyed");
        self.check(promises.manual_runs <= promises.requests, "no run is invented");
        self.check(!self.status().is_run_requested, "no request stays pending");
        self.check(
            promises.is_paused || promises.failed.is_none() || self.record.run.is_none(),
            "a failed run is retried",
        );
        let should_run = self.kind == Kind::Continuous
            && !promises.is_paused
            && self.status().given_up_run.is_none();
        self.check(self.attempt.is_some() == should_run, "the job comes to rest");
    }

    fn explore(self, depth: usize) {
        if depth > 0 {
            for action in ACTIONS {
                let is_idle = self.attempt.is_none();
                if is_idle && matches!(action, Action::Succeed | Action::Fail | Action::GiveUp) {
                    continue;
                }
                let mut next = self.clone();
                next.act(action);
                next.explore(depth - 1);
            }
        }
        self.settle();
    }
}

#[test]
#[ignore = "slow"]
fn z6_every_short_sequence_of_commands_is_obeyed() {
    for kind in [Kind::Continuous, Kind::Periodic, Kind::Cron] {
        World::new(kind).explore(4);
        let mut running = World::new(kind);
        if kind == Kind::Cron {
            running.act(Action::RunNow);
        }
        running.act(Action::Wake);
        running.explore(5);
    }
}
