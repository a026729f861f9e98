//! Dates and times, as nanoseconds since 1970. Nothing here knows the present time or the machine's zone.

use gossamer_gotime::{Civil, NANOSECONDS, Zone, layout};
use regorus::Value;

use super::types::{ARRAY, NUMBER, STRING, Type};
use super::values::{self, array_of};
use super::{Builtin, Call, OrUndefined, Outcome, Stop, builtin, numbers};

mod duration;

/// `ns`, `[ns, zone]` or `[ns, zone, layout]`.
const TIME: Type = NUMBER.or(ARRAY);

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("time.add_date", &[NUMBER, NUMBER, NUMBER, NUMBER], add_date),
    builtin("time.clock", &[TIME], |call| civil(call).map(|at| array_of([at.hour, at.minute, at.second]))),
    builtin("time.date", &[TIME], |call| civil(call).map(|at| array_of([at.year, at.month, at.day]))),
    builtin("time.diff", &[TIME, TIME], difference),
    builtin("time.format", &[TIME], |call| {
        let Time { nanoseconds, zone, layout } = Time::of(call.value(0)?)?;
        let text = format(nanoseconds, &zone, if layout.is_empty() { "RFC3339Nano" } else { layout })?;
        call.budget.text(text)
    }),
    builtin("time.parse_duration_ns", &[STRING], |call| duration::parse(call.text(0)?).map(Value::from)),
    builtin("time.parse_ns", &[STRING, STRING], |call| parse_ns(call.text(0)?, call.text(1)?)),
    builtin("time.parse_rfc3339_ns", &[STRING], |call| parse_ns("RFC3339", call.text(0)?)),
    builtin("time.weekday", &[TIME], |call| Ok(civil(call)?.weekday().into())),
];

struct Time<'a> {
    nanoseconds: i64,
    zone: Zone,
    layout: &'a str,
}

impl<'a> Time<'a> {
    fn of(value: &'a Value) -> Outcome<Self> {
        let parts = values::array(value).unwrap_or(std::slice::from_ref(value));
        let text = |index: usize| parts.get(index).map_or(Ok(""), values::text);
        let nanoseconds = i64::try_from(numbers::whole(parts.first().or_undefined()?)?).or_undefined()?;
        let layout = text(2)?;
        Ok(Self { nanoseconds, zone: Zone::named(text(1)?)?, layout })
    }
}

impl From<gossamer_gotime::Error> for Stop {
    fn from(error: gossamer_gotime::Error) -> Self {
        match error {
            gossamer_gotime::Error::Invalid => Self::Undefined,
            gossamer_gotime::Error::Unsupported(what) => Self::Unsupported(what),
        }
    }
}

fn civil(call: &Call<'_>) -> Outcome<Civil> {
    let time = Time::of(call.value(0)?)?;
    Ok(time.zone.civil(time.nanoseconds)?)
}

fn format(nanoseconds: i64, zone: &Zone, layout: &str) -> Outcome<String> {
    let (offset, name) = zone.at(nanoseconds.div_euclid(NANOSECONDS))?;
    Ok(layout::format(layout::named(layout), &zone.civil(nanoseconds)?, offset, name))
}

pub(super) fn format_utc(nanoseconds: i64, layout: &str) -> Outcome<String> {
    format(nanoseconds, &Zone::named("UTC")?, layout)
}

/// Undefined outside the years 1677 to 2262.
fn nanoseconds(seconds: i64, fraction: i64) -> Outcome {
    i64::try_from(i128::from(seconds) * i128::from(NANOSECONDS) + i128::from(fraction))
        .map(Value::from)
        .or_undefined()
}

fn parse_ns(layout: &str, text: &str) -> Outcome {
    let (at, offset) = gossamer_gotime::parse(layout::named(layout), text)?;
    nanoseconds(at.seconds()? - offset, at.nanosecond)
}

/// Days that a month does not have carry over into the next.
fn add_date(call: &mut Call<'_>) -> Outcome {
    let Time { nanoseconds: start, zone, .. } = Time::of(call.value(0)?)?;
    let mut at = zone.civil(start)?;
    let [years, months, days] = [call.integer(1)?, call.integer(2)?, call.integer(3)?];
    if [years, months, days].iter().any(|count| i32::try_from(*count).is_err()) {
        // Go's arithmetic overflows.
        return Err(Stop::Unsupported("more than two billion years, months or days"));
    }
    (at.year, at.month, at.day) = (at.year + years, at.month + months, at.day + days);
    nanoseconds(zone.seconds(&at)?, at.nanosecond)
}

/// Years, months, days, hours, minutes and seconds between two times, by the clock of the first one's zone.
fn difference(call: &mut Call<'_>) -> Outcome {
    let (first, second) = (Time::of(call.value(0)?)?, Time::of(call.value(1)?)?.nanoseconds);
    let (from, to) =
        (first.zone.civil(first.nanoseconds.min(second))?, first.zone.civil(first.nanoseconds.max(second))?);
    let fields = |at: &Civil| [at.second, at.minute, at.hour, at.day, at.month, at.year];
    let sizes = [60, 60, 24, from.days_in_month()?, 12, 0];
    let (mut parts, mut borrowed) = (Vec::new(), 0);
    for ((from, to), size) in fields(&from).into_iter().zip(fields(&to)).zip(sizes) {
        let part = to - from - borrowed;
        borrowed = i64::from(part < 0);
        parts.push(part + borrowed * size);
    }
    Ok(array_of(parts.into_iter().rev()))
}

pub fn rfc3339_ns(text: &str) -> Option<i64> {
    parse_ns("RFC3339", text).ok()?.as_i64().ok()
}
