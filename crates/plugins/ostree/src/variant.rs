//! The part of GVariant's serialisation that OSTree's objects need. Pure.
//!
//! A container is its members, each aligned, and then the offsets at which those of variable size end. The size of an
//! offset follows from that of the container.

use std::collections::BTreeMap;

/// A member of a tuple: its alignment, and its size if that is fixed.
pub(crate) type Member = (usize, Option<usize>);

/// A string or an array of bytes, or a container of such.
pub(crate) const PACKED: Member = (1, None);
/// A container with a variant or a 64-bit number in it.
pub(crate) const WIDE: Member = (8, None);
pub(crate) const U32: Member = (4, Some(4));
pub(crate) const U64: Member = (8, Some(8));

/// The elements of an array, such as the files of one directory. An empty one takes a byte, and many more once it is read.
const ELEMENTS_MAX: usize = 1_000_000;

/// An `a{sv}`. Each value is serialised as a variant: its data, a zero, and its type.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dictionary(BTreeMap<String, Vec<u8>>);

impl Dictionary {
    pub(crate) fn read(data: &[u8]) -> Option<Self> {
        // Of equal keys the first counts, as in GLib.
        Some(Self(
            map(data)?.into_iter().rev().map(|(key, value)| (key.to_owned(), value.to_vec())).collect(),
        ))
    }

    pub(crate) fn write(&self) -> Vec<u8> {
        write_map(&self.0)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The bytes of its keys and values.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|(key, value)| key.len() + value.len()).sum()
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// The value, if it has the type `kind`.
    pub(crate) fn get(&self, key: &str, kind: &str) -> Option<&[u8]> {
        self.0.get(key)?.strip_suffix(kind.as_bytes())?.strip_suffix(&[0])
    }

    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        text(self.get(key, "s")?)
    }

    pub(crate) fn set(&mut self, key: &str, kind: &str, value: &[u8]) {
        self.0.insert(key.to_owned(), write_variant(kind, value));
    }

    pub(crate) fn merge(&mut self, prevailing: &Self) {
        self.0.extend(prevailing.0.clone());
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.0.retain(|key, _| keep(key));
    }
}

fn offset_size(container: usize) -> usize {
    [1, 2, 4].into_iter().find(|size| (container as u64) < 1 << (8 * size)).unwrap_or(8)
}

fn offset(bytes: &[u8]) -> usize {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte))
}

/// The members of a tuple of variable size; none if it is malformed.
pub(crate) fn tuple<const N: usize>(data: &[u8], members: [Member; N]) -> Option<[&[u8]; N]> {
    let (size, mut found) = (offset_size(data.len()), Vec::new());
    let (mut start, mut offsets) = (0_usize, data.len());
    for (index, (alignment, fixed)) in members.into_iter().enumerate() {
        start = start.next_multiple_of(alignment);
        let end = match fixed {
            Some(length) => start + length,
            None if index + 1 == N => offsets,
            None => {
                offsets = offsets.checked_sub(size)?;
                offset(data.get(offsets..offsets + size)?)
            }
        };
        found.push(data.get(start..end)?);
        start = end;
    }
    found.try_into().ok()
}

/// The elements of an array, which have a variable size. None if it is malformed, or they are too many.
pub(crate) fn array(data: &[u8], alignment: usize) -> Option<Vec<&[u8]>> {
    let size = offset_size(data.len());
    let table = if data.is_empty() { 0 } else { offset(data.get(data.len().checked_sub(size)?..)?) };
    let (content, offsets) = data.split_at_checked(table)?;
    if offsets.len() / size > ELEMENTS_MAX {
        return None;
    }
    let mut start = 0_usize;
    let element =
        |end| content.get(std::mem::replace(&mut start, end).checked_next_multiple_of(alignment)?..end);
    offsets.chunks(size).map(offset).map(element).collect()
}

/// An array of strings, each with a [`WIDE`] value.
pub(crate) fn map(data: &[u8]) -> Option<Vec<(&str, &[u8])>> {
    let entry = |entry| tuple(entry, [PACKED, WIDE]).and_then(|[key, value]| Some((text(key)?, value)));
    array(data, 8)?.into_iter().map(entry).collect()
}

pub(crate) fn big_endian(data: &[u8]) -> u64 {
    data.try_into().map_or(0, u64::from_be_bytes)
}

fn text(data: &[u8]) -> Option<&str> {
    std::str::from_utf8(data.strip_suffix(&[0])?).ok()
}

pub(crate) fn write_text(text: &str) -> Vec<u8> {
    [text.as_bytes(), &[0]].concat()
}

pub(crate) fn write_variant(kind: &str, value: &[u8]) -> Vec<u8> {
    [value, &[0], kind.as_bytes()].concat()
}

/// In the order of the keys, since clients search by bisection.
pub(crate) fn write_map(entries: &BTreeMap<impl AsRef<str>, Vec<u8>>) -> Vec<u8> {
    write_array(
        entries.iter().map(|(key, value)| write_tuple([(PACKED, &write_text(key.as_ref())), (WIDE, value)])),
        8,
    )
}

pub(crate) fn write_tuple<const N: usize>(members: [(Member, &[u8]); N]) -> Vec<u8> {
    let (mut data, mut ends) = (Vec::new(), Vec::new());
    for (index, ((alignment, fixed), member)) in members.into_iter().enumerate() {
        append(&mut data, alignment, member);
        ends.extend((fixed.is_none() && index + 1 < N).then_some(data.len()));
    }
    ends.reverse();
    with_offsets(data, &ends)
}

pub(crate) fn write_array(elements: impl IntoIterator<Item = Vec<u8>>, alignment: usize) -> Vec<u8> {
    let (mut data, mut ends) = (Vec::new(), Vec::new());
    for element in elements {
        append(&mut data, alignment, &element);
        ends.push(data.len());
    }
    with_offsets(data, &ends)
}

fn append(data: &mut Vec<u8>, alignment: usize, member: &[u8]) {
    data.resize(data.len().next_multiple_of(alignment), 0);
    data.extend_from_slice(member);
}

fn with_offsets(mut data: Vec<u8>, ends: &[usize]) -> Vec<u8> {
    let size =
        [1, 2, 4].into_iter().find(|size| offset_size(data.len() + ends.len() * size) <= *size).unwrap_or(8);
    data.extend(ends.iter().flat_map(|end| end.to_le_bytes().into_iter().take(size)));
    data
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn an_array_has_at_most_a_million_elements() {
        assert_eq!(array(&vec![0; 4 * ELEMENTS_MAX], 1).map(|elements| elements.len()), Some(ELEMENTS_MAX));
        assert_eq!(array(&vec![0; 4 * ELEMENTS_MAX + 4], 1), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_is_written_is_read(elements in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..120), 0..6), number: [u8; 8]) {
            let list = write_array(elements.clone(), 8);
            let data = write_tuple([(PACKED, b"a\0"), (U64, &number), (WIDE, &list), (PACKED, b"")]);
            let [name, read, list, last] = tuple(&data, [PACKED, U64, WIDE, PACKED]).unwrap();
            prop_assert_eq!((text(name), read, last), (Some("a"), &number[..], &[][..]));
            prop_assert_eq!(array(list, 8).unwrap(), elements);
        }

        #[test]
        fn what_is_read_lies_within_any_input(data in prop::collection::vec(any::<u8>(), 0..300)) {
            let members = tuple(&data, [WIDE, U32, PACKED, PACKED]).map(Vec::from).into_iter().chain(array(&data, 8));
            for members in members {
                prop_assert!(members.concat().len() <= data.len());
            }
        }
    }
}
