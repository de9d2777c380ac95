//! [`Calendar`]: computes the next and the latest due time of a cron schedule, also across daylight saving changes.

use croner::Cron;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use super::cron_parser::{Fields, find_zone, parse};

/// A cron expression in a time zone. Times are in milliseconds since 1970.
///
/// A schedule with fixed hours follows the wall clock: a time that daylight saving skips becomes the next one that
/// exists, and a time that occurs twice counts once. With `*` or `/` in its hour field, it follows real time instead.
#[derive(Debug, Clone)]
pub(in crate::job) struct Calendar {
    cron: Cron,
    zone: TimeZone,
    name: String,
}

impl Calendar {
    pub(in crate::job) fn new(expression: &str, zone: &str) -> Result<Self, String> {
        let fields = Fields::of(expression);
        let cron = parse(expression, &fields).map_err(|why| {
            format!(
                "the schedule `{expression}` cannot be read: {why}. It needs minute, hour, day, month and weekday, as \
                 `0 2 * * *` for each day at 02:00"
            )
        })?;
        let time_zone = find_zone(zone).ok_or_else(|| {
            format!("the time zone `{zone}` is unknown: write it as `Europe/Berlin` or `UTC`")
        })?;
        Ok(Self { cron, zone: time_zone, name: format!("{} {zone}", fields.normalized()) })
    }

    /// The calendar with this [`name`](Self::name); `None` for a job that has no cron schedule.
    pub(super) fn named(name: &str) -> Option<Self> {
        let (expression, zone) = name.rsplit_once(' ')?;
        Self::new(expression, zone).ok()
    }

    /// The expression and the time zone.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Logs the schedule of `job` in words, so that people notice a mistake.
    ///
    /// # Errors
    ///
    /// The schedule names a date that does not exist.
    pub(in crate::job) fn announce(&self, job: &str, now: u64) -> Result<(), String> {
        let schedule = &self.name;
        let words = self.cron.describe();
        let Some(next) = self.next(now).and_then(|next| self.at(next)) else {
            if self.latest(now).is_none() {
                return Err(format!(
                    "the schedule `{schedule}` is never due: check its day, month and year"
                ));
            }
            tracing::warn!(
                job,
                schedule,
                "the job's schedule is finished, because all its times have passed"
            );
            return Ok(());
        };
        let (expression, _zone) = schedule.rsplit_once(' ').unwrap_or_default();
        if Fields::of(expression).looks_like_quartz() {
            tracing::warn!(
                job,
                schedule,
                "weekday 1 is Monday here, but Sunday in Quartz: use names such as MON-FRI"
            );
        }
        tracing::info!(job, schedule, %next, "scheduled: {words}");
        Ok(())
    }

    /// The first due time after `ms`.
    pub(super) fn next(&self, ms: u64) -> Option<u64> {
        to_ms(&self.cron.find_next_occurrence(&self.at(ms)?, false).ok()?)
    }

    /// The last due time up to `ms`.
    pub(super) fn latest(&self, ms: u64) -> Option<u64> {
        to_ms(&self.cron.find_previous_occurrence(&self.at(ms)?, true).ok()?)
    }

    fn at(&self, ms: u64) -> Option<ZonedDateTime> {
        // With a fraction of a second, croner can find a previous time that lies in the future.
        let time = Timestamp::from_second((ms / 1_000).try_into().ok()?).ok()?;
        Some(time.to_zoned_datetime(self.zone.clone()))
    }
}

fn to_ms(time: &ZonedDateTime) -> Option<u64> {
    time.timestamp().as_millisecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Four years of changes of the clock in five time zones. Each schedule names a time in the middle of the
    /// hour, or half hour, that is missing or comes twice. Then follows the moment of its one run on that day: the end
    /// of the gap, or the first of the two. The moments are those of Python's `zoneinfo`.
    const CHANGES: [(&str, [(&str, &str); 8]); 5] = [
        (
            "Europe/Berlin",
            [
                ("30 2 * * *", "2024-03-31T01:00Z"),
                ("30 2 * * *", "2024-10-27T00:30Z"),
                ("30 2 * * *", "2025-03-30T01:00Z"),
                ("30 2 * * *", "2025-10-26T00:30Z"),
                ("30 2 * * *", "2026-03-29T01:00Z"),
                ("30 2 * * *", "2026-10-25T00:30Z"),
                ("30 2 * * *", "2027-03-28T01:00Z"),
                ("30 2 * * *", "2027-10-31T00:30Z"),
            ],
        ),
        (
            "America/New_York",
            [
                ("30 2 * * *", "2024-03-10T07:00Z"),
                ("30 1 * * *", "2024-11-03T05:30Z"),
                ("30 2 * * *", "2025-03-09T07:00Z"),
                ("30 1 * * *", "2025-11-02T05:30Z"),
                ("30 2 * * *", "2026-03-08T07:00Z"),
                ("30 1 * * *", "2026-11-01T05:30Z"),
                ("30 2 * * *", "2027-03-14T07:00Z"),
                ("30 1 * * *", "2027-11-07T05:30Z"),
            ],
        ),
        (
            "Australia/Lord_Howe",
            [
                ("45 1 * * *", "2024-04-06T14:45Z"),
                ("15 2 * * *", "2024-10-05T15:30Z"),
                ("45 1 * * *", "2025-04-05T14:45Z"),
                ("15 2 * * *", "2025-10-04T15:30Z"),
                ("45 1 * * *", "2026-04-04T14:45Z"),
                ("15 2 * * *", "2026-10-03T15:30Z"),
                ("45 1 * * *", "2027-04-03T14:45Z"),
                ("15 2 * * *", "2027-10-02T15:30Z"),
            ],
        ),
        (
            "Africa/Casablanca",
            [
                ("30 2 * * *", "2023-03-19T01:30Z"),
                ("30 2 * * *", "2023-04-23T02:00Z"),
                ("30 2 * * *", "2024-03-10T01:30Z"),
                ("30 2 * * *", "2024-04-14T02:00Z"),
                ("30 2 * * *", "2025-02-23T01:30Z"),
                ("30 2 * * *", "2025-04-06T02:00Z"),
                ("30 2 * * *", "2026-02-15T01:30Z"),
                ("30 2 * * *", "2026-03-22T02:00Z"),
            ],
        ),
        (
            "America/Santiago",
            [
                ("30 23 * * *", "2024-04-07T02:30Z"),
                ("30 0 * * *", "2024-09-08T04:00Z"),
                ("30 23 * * *", "2025-04-06T02:30Z"),
                ("30 0 * * *", "2025-09-07T04:00Z"),
                ("30 23 * * *", "2026-04-05T02:30Z"),
                ("30 0 * * *", "2026-09-06T04:00Z"),
                ("30 23 * * *", "2027-04-04T02:30Z"),
                ("30 0 * * *", "2027-09-05T04:00Z"),
            ],
        ),
    ];

    fn ms(text: &str) -> u64 {
        text.parse::<Timestamp>().unwrap().as_millisecond().try_into().unwrap()
    }

    #[test]
    fn a_job_runs_once_on_each_day_with_a_change_of_the_clock() {
        const HOUR: u64 = 3_600_000;
        for (zone, days) in CHANGES {
            for (schedule, due) in days {
                let calendar = Calendar::new(schedule, zone).unwrap();
                let due = ms(due);
                assert_eq!(calendar.next(due - 12 * HOUR), Some(due), "{zone} {schedule}");
                assert_eq!(calendar.latest(due + 12 * HOUR), Some(due), "{zone} {schedule}");
                let following = calendar.next(due).unwrap();
                assert!((22 * HOUR..27 * HOUR).contains(&(following - due)), "{zone} {schedule}");
            }
        }
    }

    #[test]
    fn fixed_hours_follow_the_wall_clock_and_others_follow_real_time() {
        // The runs from 00:30 to 04:00 on the days in 2026 on which Berlin skips and repeats 02:00.
        let days = [
            ("2026-03-28T23:30Z", "2026-03-29T02:00Z"),
            ("2026-10-24T22:30Z", "2026-10-25T03:00Z"),
        ];
        for (schedule, expected) in [
            ("*/30 2 * * *", [1, 2]),
            ("0 */20 2 * * *", [1, 3]),
            ("0 2,4 * * *", [2, 2]),
            ("0 * * * *", [3, 5]),
            ("@hourly", [3, 5]),
        ] {
            let calendar = Calendar::new(schedule, "Europe/Berlin").unwrap();
            let runs = days.map(|(from, to)| {
                let times =
                    std::iter::successors(calendar.next(ms(from)), |time| calendar.next(*time));
                times.take_while(|time| *time <= ms(to)).count()
            });
            assert_eq!(runs, expected, "{schedule}");
        }
    }

    #[test]
    fn the_latest_due_time_is_not_in_the_future_just_before_the_clock_goes_back() {
        let calendar = Calendar::new("0 */2 * * *", "Europe/Berlin").unwrap();
        assert_eq!(calendar.latest(ms("2026-10-25T00:59:59.5Z")), Some(ms("2026-10-25T00:00Z")));
    }

    #[test]
    fn a_schedule_whose_times_have_passed_is_no_error() {
        let calendar = Calendar::new("0 0 2 * * * 2020", "UTC").unwrap();
        assert_eq!(calendar.announce("job", ms("2026-01-01T00:00Z")), Ok(()));
    }

    #[test]
    fn a_schedule_that_is_never_due_is_refused() {
        for schedule in ["0 0 30 2 *", "0 0 31 4,6 *", "0 0 0 29 2 * 2027"] {
            let error =
                Calendar::new(schedule, "UTC").unwrap().announce("job", ms("2026-01-01T00:00Z"));
            assert!(error.unwrap_err().contains("never due"), "{schedule}");
        }
    }

    #[test]
    fn a_schedule_that_cannot_be_read_is_refused_with_an_example() {
        for (schedule, zone, named) in [
            ("0 2 * *", "UTC", "0 2 * * *"),
            ("0 25 * * *", "UTC", "0 25 * * *"),
            ("every night", "UTC", "minute, hour"),
            ("", "UTC", "minute, hour"),
            ("0 2 * * *", "Berlin", "Europe/Berlin"),
            ("0 2 * * *", "", "Europe/Berlin"),
            ("0 2 * * *", "Factory", "Europe/Berlin"),
            ("0 2 * * *", "Etc/Unknown", "Europe/Berlin"),
            ("*/90 * * * *", "UTC", "minute field"),
            ("0 1,2-9/36 * * *", "UTC", "hour field"),
            ("*/61 * * * * *", "UTC", "second field"),
            ("0 0 0 */45 * * 2999", "UTC", "day field"),
            ("0 0 1 */18 *", "UTC", "month field"),
        ] {
            let error = Calendar::new(schedule, zone).unwrap_err();
            assert!(error.contains(named), "{error}");
        }
        for schedule in
            ["@daily", "*/5 * * * *", "0 6 1 * *", "30 4 L * *", "0 9 * * MON-FRI", " 0 2 * * * "]
        {
            assert!(Calendar::new(schedule, "America/New_York").is_ok(), "{schedule}");
        }
    }
}
