//! Schedules and their windows around changes of the clock.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use time::macros::utc_datetime;
use time::{Duration, UtcDateTime};

use crate::context::Instance;
use crate::job::Spec;
use crate::project::Project;

/// By an hour, by half an hour, by two, at midnight, and not at all.
const CHANGES: [(&str, UtcDateTime); 13] = [
    ("Europe/Berlin", utc_datetime!(2024-03-31 01:00)),
    ("Europe/Berlin", utc_datetime!(2024-10-27 01:00)),
    ("America/St_Johns", utc_datetime!(2050-03-13 05:30)),
    ("Australia/Lord_Howe", utc_datetime!(2024-04-06 15:00)),
    ("Australia/Lord_Howe", utc_datetime!(2024-10-05 15:30)),
    ("Antarctica/Troll", utc_datetime!(2024-03-31 01:00)),
    ("Antarctica/Troll", utc_datetime!(2024-10-27 01:00)),
    ("America/Santiago", utc_datetime!(2024-04-07 03:00)),
    ("America/Santiago", utc_datetime!(2024-09-08 04:00)),
    ("America/Havana", utc_datetime!(2024-11-03 05:00)),
    ("America/Nuuk", utc_datetime!(2024-03-31 01:00)),
    ("Pacific/Chatham", utc_datetime!(2024-04-06 14:00)),
    ("Asia/Kathmandu", utc_datetime!(2024-03-01 00:00)),
];

fn spec(zone: &str, interval: &str, version: u8, window: &str) -> Spec {
    let yaml = format!(
        "{{version: {version}, name: job, owner: somebody, task: {{name: t, window: {{{window}}}}}, schedule: \
         {{start_date: 2024-09-08, end_date: 2024-09-09, timezone: {zone}, interval: '{interval}'}}}}"
    );
    let spec = Spec::read(&[&yaml], [], &Project::unnamed()).unwrap();
    assert_eq!(spec.warnings, []);
    spec.value
}

fn slots(spec: &Spec, after: UtcDateTime) -> impl Iterator<Item = UtcDateTime> {
    std::iter::successors(Some(after), |slot| spec.job.schedule.interval.next(*slot)).skip(1)
}

#[test]
fn latest_agrees_with_next_and_windows_adjoin() {
    let mut random = StdRng::seed_from_u64(1);
    for (zone, change) in CHANGES {
        for hour in [23, 0, 1, 2, 3] {
            let minute = random.random_range(0..4) * 15;
            let daily = format!("{minute} {hour} * * *");
            let hourly = format!("{minute} * * * *");
            for (interval, hours, version, window) in [
                (&daily, 24, 1, "truncate_to: ''"),
                (&daily, 24, 1, "truncate_to: d"),
                (&daily, 24, 2, "size: 24h, offset: -24h, truncate_to: h"),
                (&daily, 24, 3, "size: 1d"),
                (&daily, 24, 3, &format!("size: 24h, location: {zone}")),
                (&daily, 24, 3, ""),
                (&hourly, 1, 1, "size: 1h, truncate_to: ''"),
                (&hourly, 1, 3, "size: 1h, shift_by: -1d"),
                (&format!("{minute} */2 * * *"), 2, 2, "size: 2h"),
                (&format!("{minute} {hour} * * 0"), 168, 1, "size: 168h, truncate_to: w"),
                (&"@every 24h".to_owned(), 24, 3, "size: 1d"),
            ] {
                let spec = spec(zone, interval, version, window);
                let step = Duration::hours(hours);
                let due: Vec<_> = slots(&spec, change - step * 3_i32).take(7).collect();
                assert_eq!(due.len(), 7);
                for (&one, &two) in due.iter().zip(&due[1..]) {
                    let case = format!("{zone} {interval} {window} {one}");
                    let is_exact = hours == 1 && !zone.ends_with("Lord_Howe");
                    assert!(
                        (two - one - step).abs() <= Duration::hours(if is_exact { 0 } else { 2 }),
                        "{case}"
                    );
                    let between =
                        one + Duration::seconds(random.random_range(0..(two - one).whole_seconds()));
                    for time in [one, between, two - Duration::NANOSECOND] {
                        let interval = &spec.job.schedule.interval;
                        assert_eq!(
                            (interval.latest(time), interval.next(time)),
                            (Some(one), Some(two)),
                            "{case}"
                        );
                    }
                    let [one, two] = [one, two].map(|slot| spec.period(slot).unwrap());
                    assert!(one.start < one.end && one.end == two.start, "{case}: {one:?} {two:?}");
                }
            }
        }
    }
}

#[test]
fn a_time_that_is_skipped_or_repeated_is_due_once() {
    let spec = spec("Europe/Berlin", "30 2 * * *", 3, "size: 1d");
    for expected in [
        [utc_datetime!(2024-03-31 01:00), utc_datetime!(2024-04-01 00:30)],
        [utc_datetime!(2024-10-27 00:30), utc_datetime!(2024-10-28 01:30)],
    ] {
        assert_eq!(slots(&spec, expected[0].truncate_to_day()).take(2).collect::<Vec<_>>(), expected);
    }
    let slot = utc_datetime!(2024-04-01 00:30);
    let values = Instance::of(&spec, String::new(), slot, slot).unwrap().values(&spec.project);
    assert_eq!(
        [&values["DSTART"], &values["DEND"]],
        ["2024-03-31T00:00:00+01:00", "2024-04-01T00:00:00+02:00"]
    );
}

#[test]
fn the_dates_of_a_schedule_are_in_its_zone() {
    // The first day has no midnight.
    let schedule = spec("America/Santiago", "@daily", 1, "").job.schedule;
    let start = utc_datetime!(2024-09-08 04:00);
    let end = utc_datetime!(2024-09-10 03:00);
    assert_eq!(schedule.start(), start);
    let times = [start - Duration::SECOND, start, end - Duration::SECOND, end];
    assert_eq!(times.map(|time| schedule.includes(time)), [false, true, true, false]);
    for text in [&schedule.interval.to_string(), " TZ=America/Santiago  @daily"] {
        assert_eq!(text.parse().as_ref(), Ok(&schedule.interval));
    }
}
