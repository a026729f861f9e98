//! Distinguished names and alternative names.

use std::net::IpAddr;

use regorus::Value;

use super::{Fields, bytes, list, nulls};
use crate::builtins::keys::der::{BOOLEAN, Element, IMPLICIT, OCTETS, Reader, SEQUENCE, SET};
use crate::builtins::urls::{self, Url};
use crate::builtins::values::{array_of, object_of};
use crate::builtins::{OrUndefined, Outcome, Stop, require};

/// Go's fields for the attributes `2.5.4.n` that may occur several times.
const LISTS: [(i64, &str); 7] = [
    (6, "Country"),
    (7, "Locality"),
    (8, "Province"),
    (9, "StreetAddress"),
    (10, "Organization"),
    (11, "OrganizationalUnit"),
    (17, "PostalCode"),
];

pub(super) fn distinguished(name: Element<'_>) -> Outcome {
    let mut attributes = Vec::new();
    for set in name.open(SEQUENCE)?.rest()? {
        for attribute in set.open(SET)?.rest()? {
            let mut attribute = attribute.open(SEQUENCE)?;
            attributes.push((attribute.any()?.identifier()?, Value::from(string(attribute.any()?)?)));
        }
    }
    let all = |number: i64| {
        attributes.iter().filter(move |(kind, _)| *kind == [2, 5, 4, number]).map(|(_, value)| value.clone())
    };
    let last = |number| all(number).next_back().unwrap_or_else(|| "".into());
    let pairs = attributes
        .iter()
        .map(|(kind, value)| object_of([("Type", array_of(kind.clone())), ("Value", value.clone())]));
    let single = [
        ("CommonName", last(3)),
        ("SerialNumber", last(5)),
        ("Names", list(pairs)),
        ("ExtraNames", Value::Null),
    ];
    Ok(object_of(LISTS.map(|(number, field)| (field, list(all(number)))).into_iter().chain(single)))
}

pub(super) fn ascii(bytes: &[u8]) -> Outcome<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| text.is_ascii()).or_undefined()
}

fn string(element: Element<'_>) -> Outcome<String> {
    let only = |allowed: fn(&str) -> bool| {
        ascii(element.content).ok().filter(|text| allowed(text)).map(str::to_owned).or_undefined()
    };
    match element.tag {
        0x0c => String::from_utf8(element.content.to_vec()).or_undefined(),
        0x12 => only(|text| text.bytes().all(|byte| byte == b' ' || byte.is_ascii_digit())),
        0x13 => only(|text| urls::consists_of(text, " '()+,-./:=?*&")),
        0x14 => Ok(element.content.iter().copied().map(char::from).collect()),
        0x16 => only(|_| true),
        0x1e => {
            let (units, []) = element.content.as_chunks::<2>() else { return Err(Stop::Undefined) };
            let units =
                units.strip_suffix(&[[0, 0]]).unwrap_or(units).iter().map(|unit| u16::from_be_bytes(*unit));
            let characters = units.map(|unit| {
                char::from_u32(unit.into()).filter(|_| !matches!(unit, 0xfdd0..=0xfdef | 0xfffe..))
            });
            characters.collect::<Option<_>>().or_undefined()
        }
        _ => Err(Stop::Unsupported("a name whose value is not a string")),
    }
}

/// The value of an attribute of a request.
pub(super) fn any_value(element: Element<'_>) -> Outcome {
    match element.tag {
        OCTETS => Ok(bytes(element.content)),
        BOOLEAN => element.boolean().map(Value::from),
        _ => string(element).map(Value::from),
    }
}

/// Adds the four kinds of name that Go knows. Returns the URIs, and whether there is any name.
pub(super) fn alternative(extension: Option<&[u8]>, fields: &mut Fields) -> Outcome<(Vec<String>, bool)> {
    let names =
        extension.map(|bytes| Reader(bytes).any()?.open(SEQUENCE)?.rest()).transpose()?.unwrap_or_default();
    let of_kind =
        |kind: u8| names.iter().filter(move |name| name.tag == IMPLICIT + kind).map(|name| name.content);
    let texts = |kind| of_kind(kind).map(ascii).collect::<Outcome<Vec<_>>>();
    let addresses = of_kind(7).map(|bytes| address(bytes).map(Value::from)).collect::<Outcome<Vec<_>>>()?;
    let uris = texts(6)?;
    let shown = [
        ("EmailAddresses", list(texts(1)?.into_iter().map(Value::from))),
        ("DNSNames", list(texts(2)?.into_iter().map(Value::from))),
        ("URIs", list(uris.iter().map(|text| uri(text)).collect::<Outcome<Vec<_>>>()?)),
        ("IPAddresses", list(addresses)),
    ];
    let any = shown.iter().any(|(_, names)| *names != Value::Null);
    fields.extend(shown);
    Ok((uris.into_iter().map(str::to_owned).collect(), any))
}

pub(super) fn address(bytes: &[u8]) -> Outcome<String> {
    let address = <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    Ok(address.or_undefined()?.to_canonical().to_string())
}

/// Go's structure for a URL. Only those that Go would print as they are written.
fn uri(text: &str) -> Outcome {
    let Url { scheme, host, path, query, fragment } = Url::parse(text)?;
    require(!host.ends_with('.') && (host.is_empty() || !host.split('.').any(str::is_empty)))?;
    let rest =
        text.get(scheme.len() + 1..).and_then(|rest| rest.split(['?', '#']).next()).unwrap_or_default();
    let opaque = if rest.starts_with('/') { "" } else { rest };
    let marked =
        |mark: &str, part: &str| if part.is_empty() { String::new() } else { format!("{mark}{part}") };
    let written = [
        &scheme.to_ascii_lowercase(),
        ":",
        opaque,
        &marked("//", host),
        &urls::escape_path(path),
        &marked("?", query),
        &marked("#", fragment),
    ];
    if written.concat() != text || host.contains('%') || !urls::consists_of(fragment, "-_.~$&+,/:;=?@!()*") {
        return Err(Stop::Unsupported(
            "an alternative name that is a URI with a user, with escapes or without a host",
        ));
    }
    let texts = [
        ("Scheme", scheme),
        ("Opaque", opaque),
        ("Host", host),
        ("Path", path),
        ("RawQuery", query),
        ("Fragment", fragment),
        ("RawPath", ""),
        ("RawFragment", ""),
    ];
    let flags = [("ForceQuery", false.into()), ("OmitHost", false.into())];
    Ok(object_of(
        texts.map(|(name, text)| (name, Value::from(text))).into_iter().chain(flags).chain(nulls("User")),
    ))
}
