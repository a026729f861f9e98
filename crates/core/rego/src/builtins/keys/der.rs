//! The elements of DER. OPA shows certificates with their raw parts, which parsers of certificates do not keep.

use num_bigint::{BigInt, BigUint};

use crate::builtins::{OrUndefined, Outcome, require};

pub(crate) const BOOLEAN: u8 = 1;
pub(crate) const INTEGER: u8 = 2;
pub(crate) const BITS: u8 = 3;
pub(crate) const OCTETS: u8 = 4;
pub(crate) const NULL: u8 = 5;
pub(crate) const IDENTIFIER: u8 = 6;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// `[0]` around other elements; `[n]` is `EXPLICIT + n`.
pub(crate) const EXPLICIT: u8 = 0xa0;

/// `[0]` in place of an element's own tag; `[n]` is `IMPLICIT + n`.
pub(crate) const IMPLICIT: u8 = 0x80;

#[derive(Clone, Copy)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    /// With tag and length.
    pub(crate) raw: &'a [u8],
}

/// Elements that follow each other.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

pub(crate) fn only(bytes: &[u8]) -> Outcome<Element<'_>> {
    let element = Reader(bytes).any()?;
    require(element.raw.len() == bytes.len()).map(|()| element)
}

/// A sequence of integers that are not negative.
pub(super) fn integers(numbers: [&[u8]; 2]) -> Vec<u8> {
    let wrap = |tag: u8, content: Vec<u8>| {
        // What is longer is no signature, and may be written wrongly.
        let length = u8::try_from(content.len()).unwrap_or(u8::MAX);
        [if length < 0x80 { vec![tag, length] } else { vec![tag, 0x81, length] }, content].concat()
    };
    wrap(
        SEQUENCE,
        numbers
            .map(|bytes| wrap(INTEGER, BigInt::from(BigUint::from_bytes_be(bytes)).to_signed_bytes_be()))
            .concat(),
    )
}

impl<'a> Reader<'a> {
    pub(crate) fn any(&mut self) -> Outcome<Element<'a>> {
        let (&[tag, first], rest) = self.0.split_first_chunk().or_undefined()?;
        let (long, rest) = rest.split_at_checked(usize::from(first.saturating_sub(0x80))).or_undefined()?;
        require(tag & 0x1f != 0x1f && first != 0x80 && long.len() <= 4 && long.first() != Some(&0))?;
        let length = if long.is_empty() {
            first.into()
        } else {
            long.iter().fold(0, |length, byte| length << 8 | usize::from(*byte))
        };
        require(long.is_empty() || length >= 0x80)?;
        let (content, rest) = rest.split_at_checked(length).or_undefined()?;
        let raw = self.0.split_at(self.0.len() - rest.len()).0;
        self.0 = rest;
        Ok(Element { tag, content, raw })
    }

    pub(crate) fn next(&mut self, tag: u8) -> Outcome<Element<'a>> {
        self.optional(tag)?.or_undefined()
    }

    pub(crate) fn optional(&mut self, tag: u8) -> Outcome<Option<Element<'a>>> {
        (self.0.first() == Some(&tag)).then(|| self.any()).transpose()
    }

    pub(crate) fn rest(mut self) -> Outcome<Vec<Element<'a>>> {
        let mut elements = Vec::new();
        while !self.0.is_empty() {
            elements.push(self.any()?);
        }
        Ok(elements)
    }
}

impl<'a> Element<'a> {
    /// The elements inside, if it has this tag.
    pub(crate) fn open(self, tag: u8) -> Outcome<Reader<'a>> {
        require(self.tag == tag).map(|()| Reader(self.content))
    }

    pub(crate) fn integer(self) -> Outcome<BigInt> {
        require(!matches!(self.content, [] | [0, ..0x80, ..] | [0xff, 0x80..=0xff, ..]))?;
        Ok(BigInt::from_signed_bytes_be(self.content))
    }

    pub(crate) fn small(self) -> Outcome<i64> {
        i64::try_from(self.integer()?).or_undefined()
    }

    pub(crate) fn boolean(self) -> Outcome<bool> {
        require(matches!(self.content, [0 | 0xff])).map(|()| self.content == [0xff])
    }

    /// The bytes of a bit string, and how many bits at the end are unused.
    pub(crate) fn bits(self) -> Outcome<(&'a [u8], u8)> {
        let (&unused, bytes) = self.content.split_first().or_undefined()?;
        require(
            unused < 8 && bytes.last().map_or(unused == 0, |last| last.trailing_zeros() >= unused.into()),
        )?;
        Ok((bytes, unused))
    }

    /// The bytes of a bit string, with the unused bits moved to the front.
    pub(crate) fn aligned_bits(self) -> Outcome<Vec<u8>> {
        let (bytes, unused) = self.bits()?;
        let pairs = [0].iter().chain(bytes).zip(bytes);
        Ok(pairs
            .map(|(high, low)| (u16::from_be_bytes([*high, *low]) >> unused).to_le_bytes())
            .map(|[low, _]| low)
            .collect())
    }

    pub(crate) fn identifier(self) -> Outcome<Vec<i64>> {
        require(self.tag == IDENTIFIER && self.content.last().is_some_and(|last| *last < 0x80))?;
        let mut arcs = Vec::new();
        for digits in self.content.split_inclusive(|byte| *byte < 0x80) {
            require(digits.len() <= 5 && digits.first() != Some(&0x80))?;
            let arc = digits.iter().fold(0, |arc, digit| arc << 7 | i64::from(digit & 0x7f));
            require(i32::try_from(arc).is_ok())?;
            let first = (arc / 40).min(2);
            if arcs.is_empty() { arcs.extend([first, arc - 40 * first]) } else { arcs.push(arc) }
        }
        Ok(arcs)
    }
}
