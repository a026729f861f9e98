//! Semantic versions. OPA allows a leading `v`, and only numbers that fit into 63 bits.

use std::cmp::Ordering;

use ::semver::Version;

use super::types::{ANY, STRING};
use super::{Builtin, Call, OrUndefined, Outcome, builtin, require, validity};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("semver.compare", &[STRING, STRING], compare),
    builtin("semver.is_valid", &[ANY], |call| validity(call.text(0).and_then(parse))),
];

fn parse(text: &str) -> Outcome<Version> {
    let version = Version::parse(text.strip_prefix('v').unwrap_or(text)).or_undefined()?;
    require(i64::try_from(version.major | version.minor | version.patch).is_ok())?;
    Ok(version)
}

fn compare(call: &mut Call<'_>) -> Outcome {
    let (left, right) = (parse(call.text(0)?)?, parse(call.text(1)?)?);
    let order = precedence(&left).cmp(&precedence(&right));
    Ok(match order {
        Ordering::Less => -1,
        Ordering::Equal => 0,
        Ordering::Greater => 1,
    }
    .into())
}

/// Numbers in a pre-release come before words. Those beyond 63 bits are all equal in OPA.
fn precedence(version: &Version) -> impl Ord {
    let identifiers = version.pre.split('.').map(|part| {
        let numeric = part.bytes().all(|byte| byte.is_ascii_digit());
        if numeric { Ok(part.parse().unwrap_or(i64::MAX)) } else { Err(part) }
    });
    (version.major, version.minor, version.patch, version.pre.is_empty(), identifiers.collect::<Vec<_>>())
}
