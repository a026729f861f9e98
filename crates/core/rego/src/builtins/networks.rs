//! The `net.cidr` builtins. As in Go, an IPv4 address and its IPv4-mapped IPv6 form are the same address.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use regorus::Value;

use super::types::{COLLECTION, LIST, STRING, Type};
use super::values::{self, array_of, set_of};
use super::{Builtin, Call, OrUndefined, Outcome, Stop, builtin, require, validity};

const TWO: &[Type] = &[STRING, STRING];

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("net.cidr_contains", TWO, contains),
    builtin("net.cidr_contains_matches", &[STRING.or(COLLECTION), STRING.or(COLLECTION)], matches),
    builtin("net.cidr_expand", &[STRING], expand),
    builtin("net.cidr_intersects", TWO, |call| {
        let (left, right) = (Range::network(call.text(0)?)?, Range::network(call.text(1)?)?);
        Ok((left.has(right.first) || right.has(left.first)).into())
    }),
    builtin("net.cidr_is_valid", &[STRING], |call| validity(call.text(0).and_then(Range::network))),
    builtin("net.cidr_merge", &[LIST.of(STRING)], merge),
    builtin("net.cidr_overlap", TWO, contains),
];

/// Consecutive addresses. Both ends count.
#[derive(Clone, Copy)]
struct Range {
    first: u128,
    last: u128,
}

fn address(text: &str) -> Option<u128> {
    Some(match text.parse().ok()? {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    })
}

fn is_v4(address: u128) -> bool {
    address >> 32 == 0xffff
}

fn printed(address: u128) -> String {
    Ipv6Addr::from_bits(address).to_canonical().to_string()
}

fn with_prefix(address: u128, host_bits: u32) -> String {
    format!("{}/{}", printed(address), if is_v4(address) { 32 } else { 128u32 }.saturating_sub(host_bits))
}

impl Range {
    fn around(address: u128, host_bits: u32) -> Self {
        let hosts = u128::MAX.checked_shr(128 - host_bits).unwrap_or(0);
        Self { first: address & !hosts, last: address | hosts }
    }

    fn network(text: &str) -> Outcome<Self> {
        let (base, prefix) =
            text.split_once('/').filter(|(_, prefix)| !prefix.starts_with('+')).or_undefined()?;
        let host_bits =
            if base.contains(':') { 128u32 } else { 32 }.checked_sub(prefix.parse().or_undefined()?);
        Ok(Self::around(address(base).or_undefined()?, host_bits.or_undefined()?))
    }

    fn address_or_network(text: &str) -> Outcome<Self> {
        address(text).map_or_else(|| Self::network(text), |address| Ok(Self::around(address, 0)))
    }

    /// An IPv6 network has no IPv4 addresses, even if their mapped forms are within it.
    fn has(self, address: u128) -> bool {
        is_v4(self.first) == is_v4(address) && (self.first..=self.last).contains(&address)
    }

    fn covers(self, other: Self) -> bool {
        self.has(other.first) && other.last <= self.last
    }

    /// The fewest networks that make up the range.
    fn networks(self) -> Vec<String> {
        let (mut networks, mut next) = (Vec::new(), Some(self.first));
        while let Some(first) = next.filter(|first| *first <= self.last) {
            let fitting =
                (0..=first.trailing_zeros()).rev().find(|bits| Self::around(first, *bits).last <= self.last);
            let host_bits = fitting.unwrap_or(0);
            networks.push(with_prefix(first, host_bits));
            next = Self::around(first, host_bits).last.checked_add(1);
        }
        networks
    }
}

fn contains(call: &mut Call<'_>) -> Outcome {
    Ok(Range::network(call.text(0)?)?.covers(Range::address_or_network(call.text(1)?)?).into())
}

/// Each candidate with what names it in the result. A candidate may be the first element of an array.
fn candidates(operand: &Value, parse: fn(&str) -> Outcome<Range>) -> Outcome<Vec<(Value, Outcome<Range>)>> {
    let named: Vec<(Value, &Value)> = match operand {
        Value::String(_) => vec![(operand.clone(), operand)],
        Value::Array(items) => items.iter().enumerate().map(|(index, item)| (index.into(), item)).collect(),
        Value::Set(items) => items.iter().map(|item| (item.clone(), item)).collect(),
        Value::Object(fields) => fields.iter().map(|(key, item)| (key.clone(), item)).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Undefined => Vec::new(),
    };
    let parsed = named.into_iter().map(|(name, item)| {
        let text =
            if let Value::String(_) = item { item } else { values::array(item)?.first().or_undefined()? };
        Ok((name, values::text(text).and_then(parse)))
    });
    parsed.collect()
}

fn matches(call: &mut Call<'_>) -> Outcome {
    let networks = candidates(call.value(0)?, Range::network)?;
    if networks.is_empty() {
        return Ok(Value::new_set());
    }
    let (inner, mut found) = (candidates(call.value(1)?, Range::address_or_network)?, BTreeSet::new());
    call.budget.steps(networks.len(), inner.len())?;
    for (network_name, network) in &networks {
        for (name, range) in &inner {
            if (*network)?.covers((*range)?) {
                call.budget.elements(3)?;
                found.insert(array_of([network_name.clone(), name.clone()]));
            }
        }
    }
    Ok(found.into())
}

fn expand(call: &mut Call<'_>) -> Outcome {
    let Range { first, last } = Range::network(call.text(0)?)?;
    call.budget.elements(usize::try_from(last - first).unwrap_or(usize::MAX).saturating_mul(2))?;
    Ok(set_of((first..=last).map(printed)))
}

/// A range, and how it is printed if it merges with no other. An IPv4 address stands for the network of its class.
fn merge_operand(text: &str) -> Outcome<(Range, Option<String>)> {
    let Some(address) = address(text) else { return Ok((Range::network(text)?, None)) };
    require(is_v4(address))?;
    let host_bits = match address >> 30 & 3 {
        0 | 1 => 24,
        2 => 16,
        _ => 8,
    };
    Ok((Range::around(address, host_bits), Some(with_prefix(address, host_bits))))
}

fn merge(call: &mut Call<'_>) -> Outcome {
    let ranges = call.elements(0)?.into_iter().map(|item| merge_operand(values::text(item)?));
    let mut ranges = ranges.collect::<Outcome<Vec<_>>>()?;
    ranges.sort_by_key(|(range, _)| range.first);
    let mut merged: Vec<(Range, Option<String>)> = Vec::new();
    for (range, alone) in ranges {
        match merged.last_mut() {
            Some((before, alone)) if range.first <= before.last.saturating_add(1) => {
                (before.last, *alone) = (before.last.max(range.last), None);
                if !is_v4(before.first)
                    && before.first >> 120 == 0
                    && (before.first, before.last) != (0, u128::MAX)
                {
                    // OPA loses the leading zeros of such addresses, and then prints nonsense or crashes.
                    return Err(Stop::Unsupported("merging networks of ::/8 other than those of IPv4"));
                }
            }
            Some(_) | None => merged.push((range, alone)),
        }
    }
    Ok(set_of(
        merged
            .into_iter()
            .flat_map(|(range, alone)| alone.map_or_else(|| range.networks(), |alone| vec![alone])),
    ))
}
