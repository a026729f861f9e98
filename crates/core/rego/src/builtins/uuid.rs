//! `uuid.parse`: the fields of a UUID (RFC 4122).

use regorus::Value;

use super::types::STRING;
use super::values::object_of;
use super::{Builtin, Call, OrUndefined, Outcome, builtin};

pub(super) const BUILTINS: &[Builtin] = &[builtin("uuid.parse", &[STRING], parse)];

/// The start of 1970, in units of 100 ns since the start of the Gregorian calendar.
const UNIX_EPOCH: i64 = 122_192_928_000_000_000;

/// With or without hyphens; with them also as a URN, or between any two characters.
fn bytes(text: &str) -> Option<[u8; 16]> {
    let hyphenated = match text.len() {
        32 => return hex::decode(text).ok()?.try_into().ok(),
        38 => text.get(1..37)?,
        45 if text.get(..9)?.eq_ignore_ascii_case("urn:uuid:") => text.get(9..)?,
        _ => text,
    };
    hyphenated.split('-').map(str::len).eq([8, 4, 4, 4, 12]).then_some(())?;
    hex::decode(hyphenated.replace('-', "")).ok()?.try_into().ok()
}

fn parse(call: &mut Call<'_>) -> Outcome {
    let [a, b, c, d, e, f, g, h, sequence, low, node @ ..] = bytes(call.text(0)?).or_undefined()?;
    let version = i64::from(g >> 4);
    let variant = match sequence >> 5 {
        0..=3 => "Reserved",
        4 | 5 => "RFC4122",
        6 => "Microsoft",
        _ => "Future",
    };
    let mut fields: Vec<(&str, Value)> = vec![("version", version.into()), ("variant", variant.into())];
    if matches!(version, 1 | 2) {
        let [first, ..] = node;
        let scope = if first & 2 == 0 { "global" } else { "local" };
        let cast = if first & 1 == 0 { "unicast" } else { "multicast" };
        fields.extend([
            (
                "time",
                (i64::from_be_bytes([g & 0xf, h, e, f, a, b, c, d]) - UNIX_EPOCH).wrapping_mul(100).into(),
            ),
            ("nodeid", node.map(|byte| hex::encode([byte])).join("-").into()),
            ("macvariables", format!("{scope}:{cast}").into()),
            ("clocksequence", i64::from(u16::from_be_bytes([sequence & 0x3f, low])).into()),
        ]);
    }
    if version == 2 {
        let domain = ["Person", "Group", "Org"]
            .get(usize::from(low))
            .map_or(format!("Domain{low}"), |&name| name.to_owned());
        fields.extend([("id", u32::from_be_bytes([a, b, c, d]).into()), ("domain", domain.into())]);
    }
    Ok(object_of(fields))
}
