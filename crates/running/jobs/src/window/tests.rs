//! Tables of windows and of lengths of time.

use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcDateTime};

use super::{Period, Span, Truncation, Window};

fn at(text: &str) -> UtcDateTime {
    OffsetDateTime::parse(text, &Rfc3339).unwrap().to_utc()
}

#[test]
fn a_window_ends_where_it_is_truncated_to() {
    // scheduled at, size, offset, truncated to, start, end
    let table = [
        ("2020-07-10T06:33:22Z", "24h", "0", "h", "2020-07-09T06:00:00Z", "2020-07-10T06:00:00Z"),
        ("2020-07-10T06:33:22Z", "1h", "0", "h", "2020-07-10T05:00:00Z", "2020-07-10T06:00:00Z"),
        ("2020-07-10T06:33:22Z", "24h", "0", "d", "2020-07-09T00:00:00Z", "2020-07-10T00:00:00Z"),
        ("2020-07-10T06:33:22Z", "48h", "24h", "d", "2020-07-09T00:00:00Z", "2020-07-11T00:00:00Z"),
        ("2020-07-10T06:33:22Z", "24h", "-24h", "d", "2020-07-08T00:00:00Z", "2020-07-09T00:00:00Z"),
        // A Friday, the Sunday after it, and the Saturday before that.
        ("2020-07-10T06:33:22Z", "168h", "0", "w", "2020-07-05T00:00:00Z", "2020-07-12T00:00:00Z"),
        ("2020-07-12T06:33:22Z", "168h", "0", "w", "2020-07-12T00:00:00Z", "2020-07-19T00:00:00Z"),
        ("2020-07-11T23:59:59Z", "168h", "0", "w", "2020-07-05T00:00:00Z", "2020-07-12T00:00:00Z"),
        ("2021-02-25T06:33:22Z", "720h", "0", "M", "2021-02-01T00:00:00Z", "2021-02-28T00:00:00Z"),
        ("2021-02-25T06:33:22Z", "1M", "1M", "M", "2021-03-01T00:00:00Z", "2021-03-31T00:00:00Z"),
        ("2021-02-25T06:33:22Z", "1M", "-1M", "M", "2021-01-01T00:00:00Z", "2021-01-31T00:00:00Z"),
        // Less than a month still covers one, and fractions of months do not count.
        ("2021-02-25T06:33:22Z", "480h", "0", "M", "2021-02-01T00:00:00Z", "2021-02-28T00:00:00Z"),
        ("2021-02-25T06:33:22Z", "1M", "-719h", "M", "2021-02-01T00:00:00Z", "2021-02-28T00:00:00Z"),
        ("2021-02-25T06:33:22Z", "2M", "0", "M", "2021-01-01T00:00:00Z", "2021-02-28T00:00:00Z"),
        ("2021-03-31T06:33:22Z", "1M", "-1M", "M", "2021-02-01T00:00:00Z", "2021-02-28T00:00:00Z"),
        ("2024-01-31T06:33:22Z", "3M", "1M", "M", "2023-12-01T00:00:00Z", "2024-02-29T00:00:00Z"),
        // The same moment in another time zone.
        ("2020-07-10T01:33:22+05:30", "24h", "0", "d", "2020-07-08T00:00:00Z", "2020-07-09T00:00:00Z"),
    ];
    for (scheduled_at, size, offset, truncate_to, start, end) in table {
        let window = Window {
            size: size.parse().unwrap(),
            offset: offset.parse().unwrap(),
            truncate_to: truncate_to.parse().unwrap(),
        };
        let expected = Period { start: at(start), end: at(end) };
        assert_eq!(
            window.period(at(scheduled_at)),
            Some(expected),
            "{scheduled_at} {size} {offset} {truncate_to}"
        );
    }
}

#[test]
fn a_window_beyond_the_calendar_is_none() {
    let century = "876000h".parse().unwrap();
    for truncate_to in [Truncation::Hour, Truncation::Day, Truncation::Week, Truncation::Month] {
        let window = Window { size: century, offset: century, truncate_to };
        assert_eq!(window.period(at("9999-12-31T23:59:59Z")), None, "{truncate_to}");
    }
}

#[test]
fn lengths_of_time_are_those_of_go_and_months() {
    let table = [
        ("0", "0"),
        ("24h", "24h"),
        ("1h30m", "90m"),
        ("-1.5h", "-90m"),
        ("+.5s", "500ms"),
        ("1µs", "1us"),
        ("1M", "720h"),
        ("-2M", "-1440h"),
        ("1M24h", "744h"),
        ("24h1M", "744h"),
        ("+1M-24h", "696h"),
    ];
    for (text, expected) in table {
        assert_eq!(text.parse::<Span>().map(|span| span.to_string()), Ok(expected.to_owned()), "{text}");
    }
    for invalid in [
        "",
        "24",
        "h",
        "1.h.",
        ".h",
        "1d",
        "1M1M",
        "M",
        "1 h",
        "--1h",
        "876001h",
        "99999999999999999999h",
        "1217M",
    ] {
        assert!(invalid.parse::<Span>().is_err(), "{invalid}");
    }
}
