//! The rules under wrong clocks, changing schedules and crashes, without any store or timer.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::missed_runs::Missed;
use super::next_due_time::Calendar;
use super::*;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// A midnight in 2024.
const START: u64 = 20_000 * DAY;

fn cron(expression: &str, missed: Missed) -> Rules {
    let calendar = Calendar::new(expression, "UTC").unwrap();
    Rules { schedule: Schedule::Cron(Box::new(Cron { calendar, missed })), attempts: None }
}

const fn at(wall: u64) -> Now {
    Now { wall, since_begin: Duration::ZERO, since_end: Duration::MAX }
}

/// The store, and the runs that have ended.
#[derive(Default)]
struct World {
    record: Option<Record>,
    commands: Commands,
    token: u64,
    runs: Vec<OpenRun>,
    /// The requests for which the work was called.
    obeyed: Vec<u64>,
}

impl World {
    /// A new holder works until it is idle, or dies after so many writes.
    fn hold(&mut self, rules: &Rules, wall: u64, mut writes: u32) -> Option<()> {
        let mut survive = || writes.checked_sub(1).map(|left| writes = left);
        self.token += 1;
        let inherited =
            Inherited { record: self.record.take(), last_run_began: None, commands: self.commands };
        let record = self.record.insert(rules.take_over(inherited, self.token, wall));
        loop {
            survive()?;
            if rules.next_step(record, self.commands, at(wall)) != Step::Attempt {
                return Some(());
            }
            survive()?;
            let run = record.run.clone()?;
            // A death between this write and the call counts as a failed attempt, and is retried as such.
            self.obeyed.extend(self.commands.run.take_if(|id| Some(*id) == run.request));
            survive()?;
            rules.end_attempt(record, Ending::Succeeded, wall);
            self.runs.push(run);
        }
    }

    /// Holds the job at each full and half hour of `hours`, with a correct clock.
    fn live(&mut self, rules: &Rules, hours: std::ops::Range<u64>) {
        for half in hours.start * 2..hours.end * 2 {
            self.hold(rules, START + half * HOUR / 2, u32::MAX);
        }
    }

    /// The due times of all runs, in hours.
    fn hours(&self) -> Vec<u64> {
        self.runs.iter().map(|run| (run.due - START) / HOUR).collect()
    }
}

#[test]
fn a_wrong_clock_neither_repeats_nor_silences_a_daily_job() {
    let daily = cron("0 2 * * *", Missed::Once);
    for (wrong_hours, expected) in [
        (&[1][..], &[2, 26, 50][..]),
        (&[51], &[2, 50, 26]),
        (&[8_763], &[2, 8_762, 26, 50]),
        // The second one splits the range that the first has skipped.
        (&[8_763, 4_322], &[2, 8_762, 4_322, 26, 50]),
    ] {
        let mut world = World::default();
        world.live(&daily, 0..3);
        for hour in wrong_hours {
            world.hold(&daily, START + hour * HOUR, u32::MAX);
        }
        world.live(&daily, 3..72);
        assert_eq!(world.hours(), expected);
    }
    let mut world = World::default();
    world.hold(&daily, START + 365 * DAY, u32::MAX);
    for overrun in 1..40 {
        world.hold(&daily, START + (365 + 3 * overrun) * DAY + 3 * HOUR, u32::MAX);
    }
    world.runs.clear();
    world.live(&daily, 0..48);
    assert_eq!(world.hours(), [2, 26], "the time before the creation outlives many shorter ranges");
}

#[test]
fn a_new_schedule_counts_from_its_arrival_and_a_rollout_skips_no_day() {
    let [two, three] = ["0 2 * * *", "0 3 * * *"].map(|it| cron(it, Missed::Once));
    let monthly = cron("0 0 1 * *", Missed::All);
    let hourly = cron("0 * * * *", Missed::All);
    for (phases, expected) in [
        (&[(&two, 14), (&three, 48)][..], &[2, 27][..]),
        (&[(&two, 1), (&three, 3), (&two, 4), (&three, 48)], &[2, 27]),
        (&[(&two, 3), (&three, 48)], &[2, 27]),
        (&[(&three, 1), (&two, 62), (&three, 96)], &[2, 26, 50, 75]),
        (&[(&monthly, 100), (&hourly, 103)], &[101, 102]),
    ] {
        let mut world = World::default();
        let mut from = 0;
        for (rules, to) in phases {
            world.live(rules, std::mem::replace(&mut from, *to)..*to);
        }
        assert_eq!(world.hours(), expected);
    }
}

#[test]
fn after_an_outage_or_a_pause_the_chosen_runs_follow_and_the_others_are_counted() {
    for (missed, late, expected, count) in [
        (Missed::Once, 90_000, &[5][..], 4),
        (Missed::All, 90_000, &[1, 2, 3, 4, 5], 0),
        (Missed::Skip, 90_000, &[], 5),
        (Missed::Skip, 30_000, &[5], 4),
    ] {
        let hourly = cron("0 * * * *", missed);
        let mut world = World::default();
        world.commands.paused = true;
        world.live(&hourly, 0..3);
        world.commands.paused = false;
        world.hold(&hourly, START + 5 * HOUR + late, u32::MAX);
        assert_eq!(
            (&world.hours()[..], world.record.unwrap().missed),
            (expected, count),
            "{missed:?}"
        );
    }
}

#[test]
fn a_new_schedule_runs_or_counts_the_backlog_of_the_old_one() {
    for (missed, expected, count) in [
        (Missed::All, &[2, 26, 50, 74, 99][..], 0),
        (Missed::Once, &[2, 99], 3),
        (Missed::Skip, &[99], 4),
    ] {
        let mut world = World::default();
        world.live(&cron("0 2 * * *", missed), 0..1);
        let three = cron("0 3 * * *", missed);
        // The first holder dies after one run.
        world.hold(&three, START + 80 * HOUR, 3);
        world.live(&three, 80..100);
        assert_eq!(world.hours(), expected, "{missed:?}");
        assert_eq!(world.record.unwrap().missed, count, "{missed:?}");
    }
}

#[test]
fn a_backlog_that_the_next_holder_does_not_run_is_counted() {
    for (missed, hour, expected, count) in
        [(Missed::Once, 80, &[2][..], 3), (Missed::All, 50, &[2, 26, 50], 1)]
    {
        let mut world = World::default();
        world.live(&cron("0 2 * * *", Missed::All), 0..1);
        world.hold(&cron("0 3 * * *", Missed::All), START + 80 * HOUR, 3);
        world.hold(&cron("0 3 * * *", missed), START + hour * HOUR, u32::MAX);
        assert_eq!(world.hours(), expected, "{missed:?}");
        assert_eq!(world.record.unwrap().missed, count, "{missed:?}");
    }
}

#[test]
fn a_backlog_may_be_longer_than_one_search_in_the_calendar() {
    let mut world = World::default();
    world.hold(&cron("* * * * *", Missed::All), START, u32::MAX);
    world.hold(&cron("0 * * * *", Missed::All), START + 7 * DAY, u32::MAX);
    assert_eq!(world.runs.len(), 7 * 24 * 60);
}

#[test]
fn a_second_backlog_is_counted_and_does_not_replace_the_first() {
    let [two, three, four] =
        ["0 2 * * *", "0 3 * * *", "0 4 * * *"].map(|it| cron(it, Missed::All));
    let mut world = World::default();
    world.commands.paused = true;
    world.live(&two, 0..40);
    world.live(&three, 40..80);
    world.commands.paused = false;
    world.live(&four, 80..101);
    assert_eq!(world.hours(), [2, 26, 100]);
    assert_eq!(world.record.unwrap().missed, 2);
}

#[test]
fn a_backlog_survives_many_changes_of_the_schedule() {
    let schedules = ["0 3 * * *", "0 4 * * *"].map(|it| cron(it, Missed::All));
    let mut world = World::default();
    world.commands.paused = true;
    world.live(&cron("0 2 * * *", Missed::All), 0..40);
    for (change, rules) in (1..=20).zip(schedules.iter().cycle()) {
        world.hold(rules, START + (change * 48 - 8) * HOUR, u32::MAX);
    }
    world.commands.paused = false;
    world.live(&schedules[1], 953..954);
    assert_eq!(world.hours(), [2, 26]);
}

#[test]
fn a_third_schedule_does_not_revive_a_due_time_of_the_first() {
    let mut world = World::default();
    world.live(&cron("0 2 * * *", Missed::Once), 0..1);
    world.live(&cron("0 20 * * *", Missed::Once), 1..10);
    world.live(&cron("0 21 * * *", Missed::Once), 10..24);
    assert_eq!(world.hours(), [21]);
}

#[test]
fn a_death_is_a_failure_and_only_the_first_is_retried_at_once() {
    let rules = Rules { attempts: Some(4), ..cron("0 2 * * *", Missed::Once) };
    let mut world = World::default();
    let now = START + 2 * HOUR;
    world.live(&rules, 0..1);
    let waits = [(); 4].map(|()| {
        world.hold(&rules, now, 2);
        let inherited = Inherited {
            record: world.record.take(),
            last_run_began: None,
            commands: Commands::default(),
        };
        let mut record = world.record.insert(rules.take_over(inherited, 99, now)).clone();
        // A clock that was an hour ahead has written `retry_at`.
        rules.next_step(
            &mut record,
            Commands::default(),
            Now { since_end: Duration::ZERO, ..at(now - HOUR / 120) },
        )
    });
    let wait = |seconds| Step::Wait(Duration::from_secs(seconds));
    assert_eq!(waits, [Step::Attempt, wait(2), wait(4), wait(24 * 3_600 + 30)]);
    let record = world.record.unwrap();
    assert_eq!((record.gave_up, record.history[0].outcome), (4, Outcome::GaveUp));
}

#[test]
fn a_continuous_job_waits_at_most_ten_seconds_after_a_takeover() {
    let rules = Rules { schedule: Schedule::Continuous, attempts: None };
    let mut world = World::default();
    let waits = [0, 1, 2, 3, 4, 5, 6].map(|round| {
        // This holder begins once every pause is over, and dies.
        let now = START + round * HOUR;
        world.hold(&rules, now, 2);
        let inherited = Inherited {
            record: world.record.take(),
            last_run_began: None,
            commands: Commands::default(),
        };
        let mut record = world.record.insert(rules.take_over(inherited, 99, now)).clone();
        rules.next_step(
            &mut record,
            Commands::default(),
            Now { since_end: Duration::ZERO, ..at(now) },
        )
    });
    assert_eq!(
        waits[1..],
        [2, 4, 8, 10, 10, 10].map(|seconds| Step::Wait(Duration::from_secs(seconds)))
    );
}

#[test]
fn a_schedule_that_arrives_during_a_pause_counts_from_its_arrival() {
    let mut world = World::default();
    world.hold(&cron("0 0 1 1 *", Missed::All), START, 99);
    let daily = cron("0 2 * * *", Missed::All);
    world.commands.paused = true;
    world.hold(&daily, START + HOUR, 99);
    world.commands.paused = false;
    world.hold(&daily, START + 2 * DAY, 99);
    let due: Vec<u64> = world.runs.iter().map(|run| run.due).collect();
    assert_eq!(due, [START + 2 * HOUR, START + DAY + 2 * HOUR]);
}

#[test]
fn a_takeover_limits_a_retry_time_that_a_fast_clock_wrote() {
    let run = OpenRun { failures: 20, retry_at: Some(START + 365 * DAY), ..OpenRun::default() };
    let record = Some(Record { run: Some(run), ..Record::default() });
    let rules = Rules { schedule: Schedule::Continuous, attempts: None };
    let first = rules.take_over(
        Inherited { record, last_run_began: None, commands: Commands::default() },
        1,
        START,
    );
    assert_eq!(first.run.unwrap().retry_at, Some(START + 5 * MINUTE));
}

#[test]
fn frequent_takeovers_do_not_postpone_a_period_that_a_fast_clock_began() {
    let rules = Rules { schedule: Schedule::Every(Duration::from_secs(3_600)), attempts: None };
    let last_run_began = Some(START + 365 * DAY);
    let mut record = None;
    for minute in [0, 20, 40, 60] {
        let inherited = Inherited { record, last_run_began, commands: Commands::default() };
        record = Some(rules.take_over(inherited, minute, START + minute * MINUTE));
    }
    let step = rules.next_step(&mut record.unwrap(), Commands::default(), at(START + HOUR));
    assert_eq!(step, Step::Attempt);
}

#[test]
fn a_periodic_run_has_ended_if_its_separate_key_has_changed() {
    let rules = Rules { schedule: Schedule::Every(Duration::from_secs(60)), attempts: None };
    for (last, is_open) in [(START, true), (START + 60_000, false)] {
        let run = Some(OpenRun { running: true, ..OpenRun::default() });
        let record = Some(Record { done: START, run, ..Record::default() });
        let record = rules.take_over(
            Inherited { record, last_run_began: Some(last), commands: Commands::default() },
            1,
            last,
        );
        assert_eq!((record.run.is_some(), record.next), (is_open, Some(last + 60_000)));
    }
}

#[test]
fn a_success_after_a_failure_is_kept_although_the_clock_went_back() {
    let rules = Rules { schedule: Schedule::Every(Duration::from_secs(60)), attempts: None };
    let run = |due| Some(OpenRun { due, began: due, running: true, ..OpenRun::default() });
    let mut record = Record { run: run(START), ..Record::default() };
    rules.end_run(&mut record, Outcome::GaveUp, START);
    record.run = run(START - HOUR);

    let last_run_began = Some(START - HOUR);
    let inherited =
        Inherited { record: Some(record), last_run_began, commands: Commands::default() };
    let record = rules.take_over(inherited, 1, START - HOUR);
    let outcomes: Vec<Outcome> = record.history.iter().map(|past| past.outcome).collect();
    assert_eq!(outcomes, [Outcome::Succeeded, Outcome::GaveUp]);
}

const CONTINUOUS_JOB: Rules = Rules { schedule: Schedule::Continuous, attempts: None };
const HOURLY_JOB: Rules =
    Rules { schedule: Schedule::Every(Duration::from_secs(3_600)), attempts: None };

fn take_over(rules: &Rules, record: Record, commands: Commands, now: u64) -> Record {
    let last_run_began = Some(record.done);
    rules.take_over(Inherited { record: Some(record), last_run_began, commands }, 1, now)
}

#[test]
fn a_new_schedule_replaces_the_period_and_the_next_due_time() {
    let old = Record { done: START, next: Some(START + MINUTE), ..Record::default() };
    let hourly = take_over(&HOURLY_JOB, old, Commands::default(), START);
    assert_eq!((hourly.period, hourly.next), (Some(HOUR), Some(START + HOUR)));
    let continuous = take_over(&CONTINUOUS_JOB, hourly, Commands::default(), START);
    assert_eq!((continuous.period, continuous.next), (None, None));
}

#[test]
fn a_death_is_no_failure_before_the_work_was_called_or_after_a_cancel() {
    let run = OpenRun { due: START, running: true, request: Some(7), ..OpenRun::default() };
    for (request, cancel, failures) in
        [(Some(7), None, 0), (Some(8), None, 1), (None, Some(START), 0), (None, Some(1), 1)]
    {
        let record = Record { run: Some(run.clone()), ..Record::default() };
        let commands = Commands { run: request, cancel, ..Commands::default() };
        let record = take_over(&CONTINUOUS_JOB, record, commands, START);
        assert_eq!(record.run.unwrap().failures, failures, "{commands:?}");
    }
}

#[test]
fn an_overdue_run_casts_doubt_on_the_clock_unless_the_job_is_paused() {
    let rules = cron("0 2 * * *", Missed::Once);
    let record = Record { next: Some(START), ..Record::default() };
    for (paused, doubt) in [(false, Some(Doubt::Ahead)), (true, None)] {
        let commands = Commands { paused, ..Commands::default() };
        assert_eq!(rules.doubt(&record, commands, START + DAY), doubt);
    }
}

#[test]
fn a_pause_ends_continuous_work_unless_that_began_during_it() {
    let paused = Commands { paused: true, pauses: 1, ..Commands::default() };
    let mut ignored = Some(1);
    let orders = [paused, Commands::default(), paused].map(|commands| {
        CONTINUOUS_JOB.order_for_attempt(&OpenRun::default(), commands, &mut ignored)
    });
    assert_eq!(orders, [AttemptOrder::Continue, AttemptOrder::Continue, AttemptOrder::Finish]);
}

#[test]
fn a_request_starts_only_the_run_that_it_is_meant_for() {
    // The attempts of the open run, the run that the request retries, and whether it asks for an extra one.
    for (attempts, retry, extra, is_accepted) in [
        (None, None, false, true),
        (None, Some(1), false, false),
        (None, Some(1), true, true),
        (Some(0), None, false, false),
        (Some(1), None, false, true),
        (Some(1), None, true, false),
        (Some(1), Some(START), false, true),
        (Some(1), Some(1), false, false),
    ] {
        let run = attempts.map(|attempt| OpenRun { due: START, attempt, ..OpenRun::default() });
        let mut record = Record { run, ..Record::default() };
        let commands = Commands { run: Some(7), retry, extra, ..Commands::default() };
        let accepted = HOURLY_JOB.accept_request(&mut record, commands, START);
        assert_eq!(accepted.is_some(), is_accepted, "{attempts:?}, {commands:?}");
    }
}

#[test]
fn continuous_work_that_has_given_up_waits_for_an_operator() {
    for (gave_up, step) in [(0, Step::Attempt), (3, Step::Wait(Duration::MAX))] {
        let mut record = Record { gave_up, ..Record::default() };
        assert_eq!(CONTINUOUS_JOB.next_step(&mut record, Commands::default(), at(START)), step);
    }
}

#[test]
fn each_ending_leaves_its_trace_in_the_history_and_the_counters() {
    let failed = || Ending::Failed("no".to_owned());
    let limited = Rules { attempts: Some(1), ..HOURLY_JOB };
    for (rules, ending, outcome, gave_up, stays_open) in [
        (&HOURLY_JOB, Ending::Succeeded, Some(Outcome::Succeeded), 0, false),
        (&HOURLY_JOB, Ending::Cancelled, Some(Outcome::Cancelled), 0, false),
        (&HOURLY_JOB, Ending::Interrupted, Some(Outcome::Interrupted), 0, true),
        (&HOURLY_JOB, failed(), None, 0, true),
        (&limited, failed(), Some(Outcome::GaveUp), 1, false),
        (&CONTINUOUS_JOB, Ending::Succeeded, None, 0, false),
        (&CONTINUOUS_JOB, Ending::Cancelled, Some(Outcome::Cancelled), 0, false),
        (&CONTINUOUS_JOB, Ending::Interrupted, None, 0, true),
        (&CONTINUOUS_JOB, failed(), Some(Outcome::Failed), 0, true),
    ] {
        let has_succeeded = matches!(ending, Ending::Succeeded);
        let run = OpenRun { due: START, began: START, running: true, ..OpenRun::default() };
        let mut record = Record { run: Some(run), ..Record::default() };
        rules.end_attempt(&mut record, ending, START + MINUTE);
        assert_eq!(record.history.first().map(|past| past.outcome), outcome, "{rules:?}");
        assert_eq!((record.gave_up, record.run.is_some()), (gave_up, stays_open), "{record:?}");
        assert_eq!(record.last_success.is_some(), has_succeeded, "{record:?}");
    }
}

#[test]
fn a_periodic_run_advances_the_schedule_although_the_clock_stands_still() {
    let run = Some(OpenRun { began: START, ..OpenRun::default() });
    let mut record = Record { done: START, run, ..Record::default() };
    HOURLY_JOB.end_attempt(&mut record, Ending::Succeeded, START);
    assert_eq!(record.done, START + 1);
}

#[test]
fn a_pause_holds_back_all_but_what_an_operator_has_asked_for() {
    let interrupted = OpenRun { during_pause: Some(1), ..OpenRun::default() };
    let failed = OpenRun { retry_at: Some(START), ..interrupted.clone() };
    let earlier = OpenRun::default();
    for (run, request, extra, expected) in [
        (None, None, false, true),
        (Some(&interrupted), None, false, false),
        (Some(&failed), None, false, true),
        (Some(&earlier), Some(7), false, true),
        (Some(&earlier), None, true, true),
        (Some(&earlier), Some(7), true, false),
    ] {
        let commands =
            Commands { paused: true, pauses: 1, run: request, extra, ..Commands::default() };
        assert_eq!(is_held_back(run, commands), expected, "{run:?}, {commands:?}");
    }
}

#[test]
fn a_request_to_retry_is_obsolete_once_its_run_has_ended() {
    let commands = Commands { retry: Some(START), ..Commands::default() };
    for (open, obsolete) in [(None, Some(START)), (Some(1), Some(START)), (Some(START), None)] {
        let run = open.map(|due| OpenRun { due, ..OpenRun::default() });
        assert_eq!(obsolete_retry(&Record { run, ..Record::default() }, commands), obsolete);
    }
}

#[test]
fn a_failure_is_recent_for_three_seconds() {
    for (attempts, ending, is_failure) in [
        (None, Ending::Failed("no".to_owned()), true),
        (Some(1), Ending::Failed("no".to_owned()), true),
        (None, Ending::Succeeded, false),
    ] {
        let mut record = Record { run: Some(OpenRun::default()), ..Record::default() };
        Rules { attempts, ..HOURLY_JOB }.end_attempt(&mut record, ending, START);
        let is_recent = [2_999, 3_000].map(|later| has_just_failed(&record, START + later));
        assert_eq!(is_recent, [is_failure, false], "{record:?}");
    }
}

#[test]
fn a_manual_run_gets_the_next_odd_time_that_no_run_has_used() {
    let mut record = Record::default();
    for (now, due) in [(START, START + 1), (START, START + 3), (START + 5, START + 5)] {
        open_manual_run(&mut record, now);
        let run = record.run.clone().unwrap();
        assert_eq!((run.due, run.manual), (due, true));
        HOURLY_JOB.end_attempt(&mut record, Ending::Succeeded, now);
    }
}

#[test]
fn only_a_continuous_job_loses_its_open_run_when_its_kind_changes() {
    for (old, new, stays_open) in
        [(&CONTINUOUS_JOB, &HOURLY_JOB, false), (&HOURLY_JOB, &CONTINUOUS_JOB, true)]
    {
        let mut record = take_over(old, Record::default(), Commands::default(), START);
        record.run = Some(OpenRun::default());
        record.gave_up = 3;
        let record = take_over(new, record, Commands::default(), START);
        assert_eq!((record.run.is_some(), record.gave_up), (stays_open, 0));
    }
}

#[test]
fn a_period_counts_from_a_failed_run_that_its_separate_key_lacks() {
    for (done, next) in [(START, Some(START + HOUR)), (0, None)] {
        let mut record = Record { done, ..Record::default() };
        record.remember(&OpenRun::default(), Outcome::GaveUp, START);
        let inherited =
            Inherited { record: Some(record), last_run_began: None, commands: Commands::default() };
        assert_eq!(HOURLY_JOB.take_over(inherited, 1, START + MINUTE).next, next);
    }
}

#[test]
fn an_open_run_is_the_extra_one_only_if_it_is_continuous_or_was_opened_for_that() {
    let commands = Commands { run: Some(7), extra: true, ..Commands::default() };
    for (rules, request, accepted) in [
        (&CONTINUOUS_JOB, None, Some(7)),
        (&HOURLY_JOB, Some(7), Some(7)),
        (&HOURLY_JOB, None, None),
    ] {
        let mut record =
            Record { run: Some(OpenRun { request, ..OpenRun::default() }), ..Record::default() };
        assert_eq!(rules.accept_request(&mut record, commands, START), accepted);
    }
}

#[test]
fn a_periodic_run_is_due_when_it_is_opened() {
    let mut world = World::default();
    world.hold(&HOURLY_JOB, START + 1, u32::MAX);
    assert_eq!(world.runs[0].due, START + 1);
}

#[test]
fn the_open_run_and_the_backlog_of_an_older_release_each_run_once() {
    let run = Some(OpenRun { due: START + HOUR, ..OpenRun::default() });
    let record = Record { done: START, next: Some(START + HOUR), run, ..Record::default() };
    let mut world = World { record: Some(record), ..World::default() };
    world.hold(&cron("0 * * * *", Missed::All), START + 3 * HOUR, u32::MAX);
    assert_eq!(world.hours(), [1, 2, 3]);
}

#[test]
fn a_run_may_be_one_minute_late_and_the_history_shows_what_was_missed() {
    let hourly = cron("0 * * * *", Missed::Skip);
    let due = START + 3 * HOUR;
    for (now, outcome) in [(due + MINUTE, Outcome::Succeeded), (due + MINUTE + 1, Outcome::Skipped)]
    {
        let mut world = World::default();
        world.hold(&hourly, START, u32::MAX);
        world.hold(&hourly, now, u32::MAX);
        let past = &world.record.unwrap().history[0];
        assert_eq!((past.outcome, past.due_ms, past.began_ms, past.missed), (outcome, due, now, 2));
    }
}

#[test]
fn a_clock_is_trusted_within_one_minute_of_the_record() {
    let record = Record { done: START, next: Some(START + HOUR), ..Record::default() };
    let earliest = START - MINUTE;
    let latest = START + HOUR + MINUTE;
    let doubts =
        [earliest - 1, earliest, latest, latest + 1].map(|now| missed_runs::doubt(&record, now));
    assert_eq!(doubts, [Some(Doubt::Behind), None, None, Some(Doubt::Ahead)]);
}

#[test]
fn of_two_replaced_schedules_the_earlier_due_time_gets_its_run() {
    let mut world = World::default();
    world.live(&cron("0 9 * * *", Missed::Once), 0..1);
    world.live(&cron("0 2 * * *", Missed::Once), 1..2);
    world.live(&cron("0 20 * * *", Missed::Once), 3..4);
    assert_eq!(world.hours(), [2]);
}

#[test]
fn punctual_runs_do_not_fill_the_runnable_ranges() {
    let mut world = World::default();
    world.live(&cron("0 * * * *", Missed::Once), 0..5);
    assert_eq!(world.record.unwrap().runnable.len(), 1, "only the time before the job's creation");
}

/// One holder: its clock error and schedule, the time before it, whether a run is requested, and for each of its minutes
/// the number of writes that it survives.
fn holders() -> impl Strategy<Value = Vec<(i64, usize, u64, bool, Vec<u32>)>> {
    let error = prop::sample::select(&[0, 0, 0, -1, 1, -7, 7, -60, 60, -600, 600][..]);
    let gap = prop::sample::select(&[0, 0, 1, 30][..]);
    prop::collection::vec(
        (error, 0..4_usize, gap, any::<bool>(), prop::collection::vec(0..9_u32, 1..8)),
        1..25,
    )
}

proptest! {
    #[test]
    fn z6_each_request_runs_once_and_no_due_time_twice(holders in holders(), all in any::<bool>(), clean in any::<bool>()) {
        let missed = if all { Missed::All } else { Missed::Once };
        let schedules = ["*/10 * * * *", "3-59/10 * * * *", "*/20 * * * *", "*/5 * * * *"].map(|it| cron(it, missed));
        let mut world = World::default();
        let mut now = START;
        let mut requests = 0;
        world.hold(&schedules[0], now, 1);
        for (error, schedule, gap, asks, minutes) in holders {
            let (error, schedule) = if clean { (0, 0) } else { (error, schedule) };
            now += gap * MINUTE;
            if asks && world.commands.run.is_none() {
                requests += 1;
                world.commands.run = Some(requests);
            }
            for writes in minutes {
                world.hold(&schedules[schedule], now.saturating_add_signed(error * 60_000), writes);
                now += MINUTE;
            }
        }
        let calm = now;
        for minute in 0..=40 {
            world.hold(&schedules[0], calm + minute * MINUTE, u32::MAX);
        }
        let dues: Vec<u64> = world.runs.iter().filter(|run| !run.manual).map(|run| run.due).collect();
        prop_assert_eq!(dues.len(), BTreeSet::from_iter(&dues).len(), "{:?}", dues);
        prop_assert_eq!(&world.obeyed, &Vec::from_iter(1..=requests));
        prop_assert!(world.runs.iter().filter(|run| run.manual).count() as u64 <= requests);
        if clean {
            let times = (START + 10 * MINUTE..=calm + 40 * MINUTE).step_by(600_000);
            let lost: Vec<u64> = times.filter(|time| (all || *time > calm) && !dues.contains(time)).collect();
            prop_assert!(lost.is_empty(), "{:?}", lost);
        }
    }
}
