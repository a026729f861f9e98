//! Go's layouts, which show how `Mon Jan 2 15:04:05 MST 2006` would be written, and formatting by them.

use super::calendar::Civil;

/// What a part of a layout stands for. How it is written there says how the value is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    /// A character that stands for itself.
    Literal,
    Year,
    Month,
    MonthName,
    Day,
    DayOfYear,
    Weekday,
    Hour,
    Hour12,
    Minute,
    Second,
    Fraction,
    Noon,
    Offset,
    ZoneName,
}

/// Longer spellings come before their prefixes.
const FIELDS: [(&str, Field); 14] = [
    ("January Jan", Field::MonthName),
    ("Monday Mon", Field::Weekday),
    ("MST", Field::ZoneName),
    ("2006 06", Field::Year),
    ("15", Field::Hour),
    ("01 1", Field::Month),
    ("002 __2", Field::DayOfYear),
    ("02 _2 2", Field::Day),
    ("03 3", Field::Hour12),
    ("04 4", Field::Minute),
    ("05 5", Field::Second),
    ("PM pm", Field::Noon),
    ("-070000 -07:00:00 -0700 -07:00 -07", Field::Offset),
    ("Z070000 Z07:00:00 Z0700 Z07:00 Z07", Field::Offset),
];

/// The layout that OPA knows by this name, or else the name itself.
pub fn named(layout: &str) -> &str {
    match layout {
        "ANSIC" => "Mon Jan _2 15:04:05 2006",
        "UnixDate" => "Mon Jan _2 15:04:05 MST 2006",
        "RubyDate" => "Mon Jan 02 15:04:05 -0700 2006",
        "RFC822" => "02 Jan 06 15:04 MST",
        "RFC822Z" => "02 Jan 06 15:04 -0700",
        "RFC850" => "Monday, 02-Jan-06 15:04:05 MST",
        "RFC1123" => "Mon, 02 Jan 2006 15:04:05 MST",
        "RFC1123Z" => "Mon, 02 Jan 2006 15:04:05 -0700",
        "RFC3339" => "2006-01-02T15:04:05Z07:00",
        "RFC3339Nano" => "2006-01-02T15:04:05.999999999Z07:00",
        _ => layout,
    }
}

/// The parts of a layout, each with its spelling.
pub(crate) fn parts(mut layout: &str) -> impl Iterator<Item = (Field, &str)> + Clone {
    std::iter::from_fn(move || {
        let (field, length) = field(layout).unwrap_or((Field::Literal, layout.chars().next()?.len_utf8()));
        let written;
        (written, layout) = layout.split_at(length);
        Some((field, written))
    })
}

fn field(layout: &str) -> Option<(Field, usize)> {
    if let Some(digits) = layout.strip_prefix(['.', ',']) {
        let after = digits.trim_start_matches(digits.chars().next().filter(|c| matches!(c, '0' | '9'))?);
        return (!after.starts_with(|c: char| c.is_ascii_digit()))
            .then_some((Field::Fraction, layout.len() - after.len()));
    }
    let fits = |written: &&str| {
        layout.strip_prefix(*written).is_some_and(|after| match *written {
            "Jan" | "Mon" => !after.starts_with(|c: char| c.is_ascii_lowercase()),
            "_2" => !after.starts_with("006"),
            _ => true,
        })
    };
    FIELDS.iter().find_map(|(spellings, field)| Some((*field, spellings.split(' ').find(fits)?.len())))
}

/// `offset` is that of the zone from UTC, in seconds.
pub fn format(layout: &str, at: &Civil, offset: i64, zone: &str) -> String {
    let part = |(field, written): (Field, &str)| {
        let width = written.len();
        let number = |number: i64| {
            if written.starts_with('_') { format!("{number:width$}") } else { format!("{number:0width$}") }
        };
        let name = |name: &str| name.chars().take(if width == 3 { 3 } else { usize::MAX }).collect();
        match field {
            Field::Literal => written.to_owned(),
            Field::Year => number(if width == 2 { at.year % 100 } else { at.year }),
            Field::Month => number(at.month),
            Field::MonthName => name(at.month_name()),
            Field::Day => number(at.day),
            Field::DayOfYear => number(at.day_of_year()),
            Field::Weekday => name(at.weekday()),
            Field::Hour => number(at.hour),
            Field::Hour12 => number((at.hour + 11) % 12 + 1),
            Field::Minute => number(at.minute),
            Field::Second => number(at.second),
            Field::Fraction => fraction(written, at.nanosecond),
            Field::Noon if at.hour >= 12 => written.to_owned(),
            Field::Noon => if written == "PM" { "AM" } else { "am" }.to_owned(),
            Field::Offset => format_offset(written, offset),
            Field::ZoneName => zone.to_owned(),
        }
    };
    parts(layout).map(part).collect()
}

impl Civil {
    /// RFC 3339 in UTC, to the second.
    pub fn timestamp(&self) -> String {
        format(named("RFC3339"), self, 0, "UTC")
    }
}

/// Nines drop the zeros at the end.
fn fraction(written: &str, nanosecond: i64) -> String {
    let all = format!("{written:.1}{nanosecond:09}");
    let cut = all.get(..written.len()).unwrap_or(&all);
    if written.ends_with('9') { cut.trim_end_matches('0').trim_end_matches(['.', ',']) } else { cut }
        .to_owned()
}

fn format_offset(written: &str, offset: i64) -> String {
    if offset == 0 && written.starts_with('Z') {
        return "Z".to_owned();
    }
    let (size, colon) = (offset.abs(), if written.contains(':') { ":" } else { "" });
    let sign = if offset < 0 { '-' } else { '+' };
    let all = format!("{sign}{:02}{colon}{:02}{colon}{:02}", size / 3600, size / 60 % 60, size % 60);
    all.chars().take(written.len()).collect()
}
