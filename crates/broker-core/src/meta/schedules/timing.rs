//! When a schedule is due. Times are milliseconds since the epoch.

use std::iter::successors;

use chrono::DateTime;
use croner::Cron;
use croner::errors::CronError;
use croner::parser::CronParser;
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};
use rocketmq_codec::excerpt;
use serde::{Deserialize, Serialize};

const MIN_INTERVAL_MS: i64 = 1_000;
const MAX_INTERVAL_MS: i64 = 3_650 * 86_400_000;
const MAX_CRON_BYTES: usize = 256;
/// The missed times of a cron expression are counted one by one, and only this far.
const MAX_COUNTED: usize = 10_000;
/// No two offsets of a time zone differ by more seconds.
const MAX_SHIFT: i64 = 2 * 86_400;

/// The fields of a cron expression before the year, each with the number of its values.
const FIELDS: [(&str, u64); 6] =
    [("seconds", 60), ("minutes", 60), ("hours", 24), ("days", 31), ("months", 12), ("weekdays", 7)];

/// All fields of a cron expression, each with the values that it takes.
const FIELD_VALUES: [(&str, &str); 7] = [
    ("second", "0 to 59"),
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of the month", "1 to 31"),
    ("month", "1 to 12 or JAN to DEC"),
    ("weekday", "0 to 7 or SUN to SAT"),
    ("year", "a year such as 2030"),
];

/// A cron expression with its time zone, or an interval.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct Timing {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cron: Option<String>,
    /// An IANA name; UTC by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    time_zone: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    every_ms: Option<i64>,
}

impl Timing {
    /// The error says what is invalid. A parsed expression takes kilobytes, so the result is not for keeping.
    pub(crate) fn parse(&self) -> Result<DueTimes, String> {
        match (&self.cron, &self.time_zone, self.every_ms) {
            (Some(cron), zone, None) => Calendar::parse(cron, zone.as_deref()).map(Box::new).map(DueTimes::Calendar),
            (None, None, Some(ms @ MIN_INTERVAL_MS..=MAX_INTERVAL_MS)) => Ok(DueTimes::Interval(ms)),
            (None, None, Some(ms)) => Err(format!("its interval must be from 1 second to 3,650 days, not {ms} ms")),
            _ => Err("it needs either cron, with an optional timeZone, or everyMs".to_owned()),
        }
    }

    /// Whether both have the same cron expression, or none.
    pub(crate) fn has_cron_of(&self, other: &Self) -> bool {
        self.cron == other.cron
    }

    /// Why its cron expression probably does not mean what its author intends, and what to write instead.
    pub(crate) fn ambiguity(&self) -> Option<String> {
        let text = self.cron.as_deref()?;
        let fields: Vec<_> = text.split_whitespace().collect();
        let has_number = |part: &str| part.split(['/', '#']).next().is_some_and(|days| days.contains(char::is_numeric));
        if fields.len() == 7 && fields[5].split(',').any(has_number) {
            return Some(format!(
                "the cron expression {text:?} has a year, as in Quartz, where weekday 1 is Sunday, but here it is Monday; write the \
                 weekdays as names, such as MON-FRI, MON#2 or FRIL"
            ));
        }
        fields.iter().zip(&FIELDS[usize::from(fields.len() == 5)..]).find_map(|(field, (name, range))| {
            let mut steps = field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u64>().ok());
            let step = steps.find(|step| step > range)?;
            Some(format!(
                "the cron expression {text:?} has a step of {step} {name}, but that field starts over after {range}; use everyMs, or \
                 a step in a larger field, such as 0 */6 * * * for every six hours"
            ))
        })
    }
}

/// The due times of a [`Timing`]. They depend on nothing else, so all replicas agree on them.
pub(crate) enum DueTimes {
    /// The multiples of this many milliseconds.
    Interval(i64),
    Calendar(Box<Calendar>),
}

impl DueTimes {
    /// The first one after a time.
    pub(crate) fn next(&self, after: i64) -> Option<i64> {
        match self {
            Self::Interval(ms) => (after.div_euclid(*ms) + 1).checked_mul(*ms),
            Self::Calendar(calendar) => calendar.next(after.div_euclid(1_000)).map(|second| second * 1_000),
        }
    }

    fn between(&self, after: i64, until: i64) -> impl Iterator<Item = i64> {
        successors(self.next(after), move |due| self.next(*due)).take_while(move |due| *due <= until)
    }

    /// How many there are after a time, up to and including `until`.
    pub(crate) fn count(&self, after: i64, until: i64) -> u64 {
        match self {
            Self::Interval(ms) => u64::try_from(until.div_euclid(*ms) - after.div_euclid(*ms)).unwrap_or(0),
            Self::Calendar(_) => self.between(after, until).take(MAX_COUNTED).count() as u64,
        }
    }

    /// The last `max` of those, and how many come before them.
    pub(crate) fn latest(&self, after: i64, until: i64, max: usize) -> (Vec<i64>, u64) {
        let has_too_many = |from| self.between(from, until).nth(max).is_some();
        if !has_too_many(after) {
            return (self.between(after, until).collect(), 0);
        }
        // A search, because years of downtime can hold millions.
        let (mut too_early, mut from) = (after, until);
        while from - too_early > 1 {
            let middle = too_early + (from - too_early) / 2;
            if has_too_many(middle) {
                too_early = middle;
            } else {
                from = middle;
            }
        }
        (self.between(from, until).collect(), self.count(after, from))
    }
}

fn parse_cron(text: &str) -> Result<Cron, CronError> {
    // Most other schedulers accept `0/5` for `0-59/5`.
    CronParser::builder().sloppy_ranges(true).build().parse(text)
}

/// What is wrong with an expression that the parser has refused. Its errors name no field, so each is tried alone.
fn cron_fault(text: &str) -> Option<String> {
    if text.contains('@') {
        return Some("the names are @hourly, @daily, @weekly, @monthly and @yearly".to_owned());
    }
    let fields: Vec<_> = text.split_whitespace().collect();
    let count = fields.len();
    if !(5..=7).contains(&count) {
        let order = "minute, hour, day of the month, month and weekday";
        return Some(format!("it needs the 5 fields {order}, or 6 with the second in front, but has {count}"));
    }
    fields.iter().zip(usize::from(count == 5)..).find_map(|(&field, place)| {
        let mut alone = ["*"; 7];
        alone[place] = field;
        let (name, values) = FIELD_VALUES[place];
        let is_refused = parse_cron(&alone.join(" ")).is_err();
        is_refused.then(|| format!("its {name} is {field:?}; use {values}, *, a list, a rising range or a step"))
    })
}

/// A cron expression in a time zone. Its times are in seconds; a local time is what a clock in UTC would show as the same.
pub(crate) struct Calendar {
    cron: Cron,
    zone: TimeZone,
    /// It matches every hour of the day.
    is_hourly: bool,
}

impl Calendar {
    fn parse(text: &str, zone: Option<&str>) -> Result<Self, String> {
        if text.len() > MAX_CRON_BYTES || !text.is_ascii() {
            return Err(format!("a cron expression has at most {MAX_CRON_BYTES} ASCII characters"));
        }
        let cron = parse_cron(text).map_err(|error| {
            let fault = cron_fault(text).unwrap_or_else(|| error.to_string());
            format!("the cron expression {text:?} is invalid: {fault}", text = excerpt(text))
        })?;
        // The bundled rules, because Windows and small containers have none, and the replicas' machines may differ.
        let find = |name: &str| {
            let found = TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown());
            found.ok_or_else(|| {
                format!("the time zone \"{}\" is unknown; use an IANA name, such as Europe/Berlin", excerpt(name))
            })
        };
        let zone = zone.map_or(Ok(TimeZone::UTC), find)?;
        let is_hourly = (0..24).all(|hour| cron.pattern.hour_match(hour).unwrap_or(false));
        Ok(Self { cron, zone, is_hourly })
    }

    /// Daylight saving time is handled as in Vixie cron, where it matters whether an expression names its hours.
    fn next(&self, after: i64) -> Option<i64> {
        if self.is_hourly { self.next_shown(after) } else { self.next_named(after) }
    }

    /// The next time at which the local clock shows a match: twice in a repeated hour, and never in a skipped one.
    fn next_shown(&self, mut after: i64) -> Option<i64> {
        loop {
            let offset = self.offset_at(after + 1)?;
            let due = self.next_local(after + offset)? - offset;
            match self.next_transition(after + 1).filter(|transition| *transition <= due) {
                Some(transition) if transition - after <= MAX_SHIFT => after = transition - 1,
                // No later change shows a time from before `after` again, and none moves the match by more.
                Some(transition) => after = (transition - 1).max(due - MAX_SHIFT),
                None => return Some(due),
            }
        }
    }

    /// Each local match counts once: the first time if it is repeated, and at the end of the gap if it is skipped.
    fn next_named(&self, after: i64) -> Option<i64> {
        let mut local = after + self.offset_at(after)?;
        loop {
            local = self.next_local(local)?;
            let shown = Offset::UTC.to_datetime(Timestamp::from_second(local).ok()?);
            let at = |offset: Offset| local - i64::from(offset.seconds());
            let due = match self.zone.to_ambiguous_timestamp(shown).offset() {
                AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => at(offset),
                AmbiguousOffset::Gap { after: offset, .. } => self.next_transition(at(offset))?,
            };
            if due > after {
                return Some(due);
            }
        }
    }

    /// The only error of the search is that it finds nothing.
    fn next_local(&self, after: i64) -> Option<i64> {
        self.cron.find_next_occurrence(&DateTime::from_timestamp(after, 0)?, false).ok().map(|time| time.timestamp())
    }

    fn offset_at(&self, second: i64) -> Option<i64> {
        Some(self.zone.to_offset(Timestamp::from_second(second).ok()?).seconds().into())
    }

    fn next_transition(&self, after: i64) -> Option<i64> {
        Some(self.zone.following(Timestamp::from_second(after).ok()?).next()?.timestamp().as_second())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron(text: &str, zone: &str) -> Result<DueTimes, String> {
        Timing { cron: Some(text.to_owned()), time_zone: Some(zone.to_owned()), every_ms: None }.parse()
    }

    fn ms(time: &str) -> i64 {
        format!("{time}Z").parse::<Timestamp>().unwrap().as_millisecond()
    }

    /// All times are in UTC.
    #[track_caller]
    fn assert_in_berlin(text: &str, after: &str, expected: &[&str]) {
        let times = cron(text, "Europe/Berlin").unwrap();
        let found: Vec<_> = times.between(ms(after), i64::MAX).take(expected.len()).collect();
        assert_eq!(found, expected.iter().map(|time| ms(time)).collect::<Vec<_>>());
    }

    #[test]
    fn a_named_time_that_daylight_saving_skips_is_due_once_at_the_end_of_the_gap() {
        assert_in_berlin(
            "30 2 * * *",
            "2027-03-27T00:00",
            &["2027-03-27T01:30", "2027-03-28T01:00", "2027-03-29T00:30"],
        );
        assert_in_berlin("0,30 2,3 * * *", "2027-03-28T00:59:59", &["2027-03-28T01:00", "2027-03-28T01:30"]);
    }

    #[test]
    fn a_named_time_that_is_repeated_is_due_the_first_time() {
        assert_in_berlin("30 2 * * *", "2027-10-31T00:00", &["2027-10-31T00:30", "2027-11-01T01:30"]);
        assert_in_berlin("30 2 * * *", "2027-10-31T01:10", &["2027-11-01T01:30"]);
    }

    #[test]
    fn an_hourly_expression_keeps_its_rhythm_through_both_changes() {
        assert_in_berlin(
            "15 * * * *",
            "2027-03-28T00:00",
            &["2027-03-28T00:15", "2027-03-28T01:15", "2027-03-28T02:15"],
        );
        assert_in_berlin(
            "15 * * * *",
            "2027-10-31T00:00",
            &["2027-10-31T00:15", "2027-10-31T01:15", "2027-10-31T02:15"],
        );
        assert_in_berlin("0 * 1 7 *", "2027-01-01T00:00", &["2027-06-30T22:00"]);
    }

    #[test]
    fn a_far_year_is_found_in_the_offset_of_its_season() {
        assert_in_berlin("0 0 * * 1 * 4999", "2030-07-01T00:00", &["4998-12-31T23:00", "4999-01-01T00:00"]);
        assert_in_berlin("0 0 * * 7 * 4999", "2030-01-01T00:00", &["4999-06-30T22:00"]);
    }

    #[test]
    fn the_latest_times_come_with_the_count_of_those_before() {
        assert_eq!(DueTimes::Interval(1_000).latest(1_000, 9_999, 2), (vec![8_000, 9_000], 6));
        assert_eq!(DueTimes::Interval(1_000).latest(1_000, 3_000, 2), (vec![2_000, 3_000], 0));
        assert_eq!(DueTimes::Interval(1_000).latest(5_000, 1_000, 1), (vec![], 0));
        let (start, end) = (ms("2027-01-01T00:00"), ms("2037-01-01T00:00"));
        assert_eq!(cron("@daily", "UTC").unwrap().latest(start, end, 1), (vec![end], 3_652));
        assert_eq!(cron("* * * * * *", "UTC").unwrap().latest(start, end, 1), (vec![end], MAX_COUNTED as u64));
    }

    #[test]
    fn the_error_for_an_invalid_expression_names_its_field() {
        let faults = [
            ("61 * * * *", "its minute is \"61\"; use 0 to 59"),
            ("61 * * * * *", "its second is \"61\""),
            ("0 25 * * MON", "its hour is \"25\""),
            ("0 0 L FOO *", "its month is \"FOO\""),
            ("0 0 ? * 8", "its weekday is \"8\""),
            ("* * *", "but has 3"),
            ("@often", "@daily"),
        ];
        for (text, fault) in faults {
            let error = cron(text, "UTC").err().unwrap();
            assert!(error.contains(fault), "{error}");
        }
    }

    #[test]
    fn invalid_expressions_and_zones_are_errors_and_an_impossible_date_is_never_due() {
        for (text, zone) in
            [("", "UTC"), ("61 * * * *", "UTC"), ("* * *", "UTC"), ("*/0 * * * *", "UTC"), ("@daily", "Mars")]
        {
            assert!(cron(text, zone).is_err(), "{text} in {zone}");
        }
        assert_eq!(cron("0 0 30 2 *", "UTC").unwrap().next(0), None);
    }
}
