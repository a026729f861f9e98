//! Reads a time by one of Go's layouts.

use std::ops::RangeInclusive;

use super::calendar::{Civil, MONTHS, WEEKDAYS};
use super::layout::{self, Field};
use crate::{OrInvalid, Outcome, require};

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    at: Civil,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    morning: bool,
    afternoon: bool,
    utc: bool,
    offset: i64,
}

/// The time as written, and its offset from UTC in seconds. The abbreviation of a zone counts as UTC, as it does in an
/// OPA that runs in UTC.
pub fn parse(layout: &str, text: &str) -> Outcome<(Civil, i64)> {
    let mut reader = Reader { rest: text, ..Reader::default() };
    let mut parts = layout::parts(layout);
    while let Some((field, written)) = parts.next() {
        if written == " " {
            require(reader.rest.is_empty() || reader.rest.starts_with(' '))?;
            reader.rest = reader.rest.trim_start_matches(' ');
            while parts.clone().next().is_some_and(|(_, written)| written == " ") {
                parts.next();
            }
            continue;
        }
        reader.field(field, written)?;
        // Seconds may have a fraction that the layout does not show.
        if field == Field::Second
            && parts.clone().map(|(field, _)| field).find(|field| *field != Field::Literal)
                != Some(Field::Fraction)
        {
            reader.any_fraction()?;
        }
    }
    require(reader.rest.is_empty())?;
    reader.finish()
}

impl<'a> Reader<'a> {
    fn take(&mut self, bytes: usize) -> Outcome<&'a str> {
        let taken;
        (taken, self.rest) = self.rest.split_at_checked(bytes).or_invalid()?;
        Ok(taken)
    }

    fn eat(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// Up to `most` digits; exactly so many if the layout has a leading zero. An underscore there allows a space.
    fn number(&mut self, written: &str, most: usize, range: RangeInclusive<i64>) -> Outcome<i64> {
        for _ in written.matches('_') {
            self.eat(" ");
        }
        let length = self.rest.bytes().take(most).take_while(u8::is_ascii_digit).count();
        require(length == most || !written.starts_with('0'))?;
        self.take(length)?.parse().ok().filter(|number| range.contains(number)).or_invalid()
    }

    /// The position of the name that comes next, from 1. Case does not matter.
    fn name(&mut self, written: &str, names: &[&str]) -> Outcome<i64> {
        let spelled = names.iter().map(|name| if written.len() == 3 { name.split_at(3).0 } else { name });
        let comes =
            |name: &str| self.rest.get(..name.len()).is_some_and(|next| next.eq_ignore_ascii_case(name));
        let (name, position) = spelled.zip(1..).find(|(name, _)| comes(name)).or_invalid()?;
        self.take(name.len()).map(|_| position)
    }

    fn field(&mut self, field: Field, written: &str) -> Outcome<()> {
        match field {
            Field::Literal => require(self.eat(written))?,
            Field::Year if written == "06" => {
                let year: i64 = self.take(2)?.parse().or_invalid()?;
                self.at.year = year + if year >= 69 { 1900 } else { 2000 };
            }
            Field::Year => self.at.year = self.number("0", 4, 0..=9999)?,
            Field::Month => self.month = Some(self.number(written, 2, 1..=12)?),
            Field::MonthName => self.month = Some(self.name(written, &MONTHS)?),
            Field::Day => self.day = Some(self.number(written, 2, 0..=99)?),
            Field::DayOfYear => self.day_of_year = Some(self.number(written, 3, 0..=999)?),
            Field::Weekday => drop(self.name(written, &WEEKDAYS)?),
            Field::Hour => self.at.hour = self.number(written, 2, 0..=23)?,
            Field::Hour12 => self.at.hour = self.number(written, 2, 0..=12)?,
            Field::Minute => self.at.minute = self.number(written, 2, 0..=59)?,
            Field::Second => self.at.second = self.number(written, 2, 0..=59)?,
            Field::Fraction if written.ends_with('9') => self.any_fraction()?,
            Field::Fraction => self.fraction(written.len())?,
            Field::Noon if self.eat(written) => self.afternoon = true,
            Field::Noon => {
                self.morning = require(self.eat(if written == "PM" { "AM" } else { "am" })).map(|()| true)?
            }
            Field::Offset if written.starts_with('Z') && self.eat("Z") => self.utc = true,
            Field::Offset => self.offset(written)?,
            Field::ZoneName if self.eat("UTC") => self.utc = true,
            Field::ZoneName => drop(self.take(zone_length(self.rest).or_invalid()?)?),
        }
        Ok(())
    }

    fn any_fraction(&mut self) -> Outcome<()> {
        let digits = self
            .rest
            .strip_prefix(['.', ','])
            .map_or(0, |rest| rest.bytes().take_while(u8::is_ascii_digit).count());
        if digits > 0 { self.fraction(1 + digits) } else { Ok(()) }
    }

    /// A separator and digits, of which the first nine count.
    fn fraction(&mut self, bytes: usize) -> Outcome<()> {
        let digits = self.take(bytes)?.strip_prefix(['.', ',']).or_invalid()?;
        require(digits.starts_with(|c: char| c.is_ascii_digit()) || digits.len() > 1)?;
        self.at.nanosecond =
            format!("{digits:0<9.9}").parse().ok().filter(|parsed| *parsed >= 0).or_invalid()?;
        Ok(())
    }

    fn offset(&mut self, written: &str) -> Outcome<()> {
        let sign = if self.eat("-") { -1 } else { require(self.eat("+")).map(|()| 1)? };
        let mut size = self.number("0", 2, 0..=24)? * 3600;
        for unit in [60, 1].into_iter().take(written.matches("00").count()) {
            require(!written.contains(':') || self.eat(":"))?;
            size += self.number("0", 2, 0..=60)? * unit;
        }
        // Go takes an offset of minus one second for none.
        self.offset = if sign * size == -1 { 0 } else { sign * size };
        Ok(())
    }

    fn finish(self) -> Outcome<(Civil, i64)> {
        let mut at = Civil { month: self.month.unwrap_or(1), day: self.day.unwrap_or(1), ..self.at };
        if self.afternoon && at.hour < 12 {
            at.hour += 12;
        } else if self.morning && at.hour == 12 {
            at.hour = 0;
        }
        if let Some(day) = self.day_of_year {
            let named = Civil::of(Civil { month: 1, day, ..at }.seconds()?, at.nanosecond)?;
            require(named.year == at.year)?;
            require(
                self.month.is_none_or(|month| month == named.month)
                    && self.day.is_none_or(|day| day == named.day),
            )?;
            at = named;
        }
        require((1..=at.days_in_month()?).contains(&at.day))?;
        Ok((at, if self.utc { 0 } else { self.offset }))
    }
}

/// The length of what looks like the abbreviation of a zone to Go.
fn zone_length(text: &str) -> Option<usize> {
    let hours = |text: &str| {
        let digits = text.strip_prefix(['+', '-'])?;
        let length = digits.bytes().take_while(u8::is_ascii_digit).count();
        (digits.split_at(length).0.parse::<u8>().ok()? <= 23).then_some(1 + length)
    };
    if let Some(rest) = text.strip_prefix("GMT") {
        return Some(3 + hours(rest).unwrap_or(0));
    }
    match text.bytes().take(6).take_while(u8::is_ascii_uppercase).count() {
        _ if text.starts_with("ChST") || text.starts_with("MeST") => Some(4),
        0 if text.len() >= 3 => hours(text),
        3 => Some(3),
        4 if text.starts_with("WITA") => Some(4),
        length @ (4 | 5) if text.split_at(length).0.ends_with('T') => Some(length),
        _ => None,
    }
}
