//! The extensions of a certificate, and the fields that Go derives from them.

use std::collections::BTreeSet;

use regorus::Value;

use super::{Fields, bytes, list, names, nulls};
use crate::builtins::keys::der::{
    BITS, BOOLEAN, EXPLICIT, Element, IMPLICIT, INTEGER, OCTETS, Reader, SEQUENCE,
};
use crate::builtins::values::{array_of, object_of};
use crate::builtins::{Outcome, Stop, require};

const ALTERNATIVE_NAMES: &[i64] = &[2, 5, 29, 17];
const URI: u8 = IMPLICIT + 6;

pub(super) struct Extension<'a> {
    kind: Vec<i64>,
    critical: bool,
    value: &'a [u8],
}

impl<'a> Extension<'a> {
    /// No kind may occur twice.
    pub(super) fn all(sequence: Element<'a>) -> Outcome<Vec<Self>> {
        let mut seen = BTreeSet::new();
        let parse = |element: Element<'a>| {
            let mut parts = element.open(SEQUENCE)?;
            let kind = parts.any()?.identifier()?;
            require(seen.insert(kind.clone()))?;
            let critical = parts.optional(BOOLEAN)?.map_or(Ok(false), Element::boolean)?;
            Ok(Self { kind, critical, value: parts.next(OCTETS)?.content })
        };
        sequence.open(SEQUENCE)?.rest()?.into_iter().map(parse).collect()
    }
}

/// Adds the extensions as they are, and the alternative names. Returns the URIs among those.
pub(super) fn show(extensions: &[Extension<'_>], fields: &mut Fields) -> Outcome<Vec<String>> {
    let shown = extensions.iter().map(|Extension { kind, critical, value }| {
        object_of([("Id", array_of(kind.clone())), ("Critical", (*critical).into()), ("Value", bytes(value))])
    });
    fields.push(("Extensions", list(shown)));
    let named = extensions.iter().find(|extension| extension.kind == ALTERNATIVE_NAMES);
    names::alternative(named.map(|extension| extension.value), fields).map(|(uris, _)| uris)
}

/// Adds every derived field with its default, and then again with its value if an extension gives one.
pub(super) fn interpret(extensions: &[Extension<'_>], fields: &mut Fields) -> Outcome<()> {
    fields.extend(nulls(
        "ExtKeyUsage UnknownExtKeyUsage SubjectKeyId AuthorityKeyId OCSPServer IssuingCertificateURL PermittedDNSDomains \
         ExcludedDNSDomains PermittedIPRanges ExcludedIPRanges PermittedEmailAddresses ExcludedEmailAddresses \
         PermittedURIDomains ExcludedURIDomains CRLDistributionPoints PolicyIdentifiers Policies PolicyMappings",
    ));
    let flags = "BasicConstraintsValid IsCA MaxPathLenZero PermittedDNSDomainsCritical InhibitAnyPolicyZero InhibitPolicyMappingZero RequireExplicitPolicyZero";
    fields.extend(flags.split(' ').map(|name| (name, false.into())));
    fields.extend(
        "KeyUsage MaxPathLen InhibitAnyPolicy InhibitPolicyMapping RequireExplicitPolicy"
            .split(' ')
            .map(|name| (name, 0.into())),
    );
    let mut unhandled = Vec::new();
    for extension in extensions {
        match derived(extension)? {
            Some(derived) => fields.extend(derived),
            None if extension.critical => unhandled.push(array_of(extension.kind.clone())),
            None => {}
        }
    }
    fields.push(("UnhandledCriticalExtensions", list(unhandled)));
    Ok(())
}

/// `None` if Go does not handle the extension.
fn derived(extension: &Extension<'_>) -> Outcome<Option<Fields>> {
    let mut value = Reader(extension.value);
    let inside = || Reader(extension.value).any()?.open(SEQUENCE);
    let never_critical = || require(!extension.critical);
    Ok(Some(match extension.kind.as_slice() {
        [2, 5, 29, 14] => {
            never_critical().and(Ok(vec![("SubjectKeyId", bytes(value.next(OCTETS)?.content))]))?
        }
        [2, 5, 29, 15] => {
            let bits = value.next(BITS)?.bits()?.0.iter().take(2).enumerate();
            vec![(
                "KeyUsage",
                (bits.map(|(index, byte)| i64::from(byte.reverse_bits()) << (8 * index)).sum::<i64>()
                    & 0x1ff)
                    .into(),
            )]
        }
        ALTERNATIVE_NAMES => {
            return Ok(names::alternative(Some(extension.value), &mut Vec::new())?.1.then(Vec::new));
        }
        [2, 5, 29, 19] => {
            let mut parts = inside()?;
            let authority = parts.optional(BOOLEAN)?.map_or(Ok(false), Element::boolean)?;
            let length = parts.optional(INTEGER)?.map(Element::small).transpose()?;
            require(length.is_none_or(|length| length >= 0))?;
            let fields = counted("MaxPathLen", "MaxPathLenZero", length.unwrap_or(-1));
            [("BasicConstraintsValid", true.into()), ("IsCA", authority.into())]
                .into_iter()
                .chain(fields)
                .collect()
        }
        [2, 5, 29, 30] => constraints(inside()?, extension.critical)?,
        [2, 5, 29, 31] => vec![("CRLDistributionPoints", list(distribution_points(inside()?)?))],
        [2, 5, 29, 32] => policies(inside()?)?,
        [2, 5, 29, 33] => vec![("PolicyMappings", mappings(inside()?)?)],
        [2, 5, 29, 35] => never_critical().and(Ok(vec![(
            "AuthorityKeyId",
            inside()?.optional(IMPLICIT)?.map_or(Value::Null, |id| bytes(id.content)),
        )]))?,
        [2, 5, 29, 36] => {
            let (mut parts, mut fields) = (inside()?, Vec::new());
            for (tag, name, zero) in [
                (0, "RequireExplicitPolicy", "RequireExplicitPolicyZero"),
                (1, "InhibitPolicyMapping", "InhibitPolicyMappingZero"),
            ] {
                fields.extend(
                    parts
                        .optional(IMPLICIT + tag)?
                        .map(Element::small)
                        .transpose()?
                        .into_iter()
                        .flat_map(|count| counted(name, zero, count)),
                );
            }
            fields
        }
        [2, 5, 29, 37] => usages(inside()?)?,
        [2, 5, 29, 54] => {
            counted("InhibitAnyPolicy", "InhibitAnyPolicyZero", value.next(INTEGER)?.small()?).into()
        }
        [1, 3, 6, 1, 5, 5, 7, 1, 1] => never_critical().and(access(inside()?))?,
        _ => return Ok(None),
    }))
}

/// Go tells a count of zero from a missing one by a second field.
fn counted(name: &'static str, zero: &'static str, count: i64) -> [(&'static str, Value); 2] {
    [(name, count.into()), (zero, (count == 0).into())]
}

fn location(uri: Element<'_>) -> Outcome {
    names::ascii(uri.content).map(Value::from).map_err(|_| Stop::Unsupported("a URI that is not ASCII"))
}

fn distribution_points(points: Reader<'_>) -> Outcome<Vec<Value>> {
    let mut uris = Vec::new();
    for point in points.rest()? {
        let Some(name) = point.open(SEQUENCE)?.optional(EXPLICIT)? else { continue };
        let mut names = Reader(name.content).any()?.open(EXPLICIT)?;
        while let Some(uri) = names.optional(URI)? {
            uris.push(location(uri)?);
        }
    }
    Ok(uris)
}

fn access(descriptions: Reader<'_>) -> Outcome<Fields> {
    let (mut responders, mut issuers) = (Vec::new(), Vec::new());
    for description in descriptions.rest()? {
        let mut parts = description.open(SEQUENCE)?;
        match (parts.any()?.identifier()?.as_slice(), parts.optional(URI)?) {
            ([1, 3, 6, 1, 5, 5, 7, 48, 1], Some(uri)) => responders.push(location(uri)?),
            ([1, 3, 6, 1, 5, 5, 7, 48, 2], Some(uri)) => issuers.push(location(uri)?),
            _ => {}
        }
    }
    Ok(vec![("OCSPServer", list(responders)), ("IssuingCertificateURL", list(issuers))])
}

fn policy(identifier: Element<'_>) -> Outcome<Vec<i64>> {
    identifier.identifier().map_err(|_| {
        Stop::Unsupported("a policy whose identifier is malformed or has numbers beyond 31 bits")
    })
}

fn dotted(arcs: &[i64]) -> Value {
    arcs.iter().map(i64::to_string).collect::<Vec<_>>().join(".").into()
}

fn policies(listed: Reader<'_>) -> Outcome<Fields> {
    let all = listed
        .rest()?
        .into_iter()
        .map(|entry| policy(entry.open(SEQUENCE)?.any()?))
        .collect::<Outcome<Vec<_>>>()?;
    require(all.iter().collect::<BTreeSet<_>>().len() == all.len())?;
    Ok(vec![
        ("Policies", list(all.iter().map(|arcs| dotted(arcs)))),
        ("PolicyIdentifiers", array_of(all.into_iter().map(array_of))),
    ])
}

fn mappings(listed: Reader<'_>) -> Outcome {
    let mapping = |pair: Element<'_>| {
        let mut pair = pair.open(SEQUENCE)?;
        let (issuer, subject) = (policy(pair.any()?)?, policy(pair.any()?)?);
        Ok(object_of([("IssuerDomainPolicy", dotted(&issuer)), ("SubjectDomainPolicy", dotted(&subject))]))
    };
    listed.rest()?.into_iter().map(mapping).collect::<Outcome<Vec<_>>>().map(list)
}

/// Go has numbers for the purposes that it knows.
fn usages(listed: Reader<'_>) -> Outcome<Fields> {
    let (mut known, mut unknown) = (Vec::<Value>::new(), Vec::new());
    for purpose in listed.rest()? {
        match purpose.identifier()?.as_slice() {
            [2, 5, 29, 37, 0] => known.push(0.into()),
            [1, 3, 6, 1, 5, 5, 7, 3, number @ 1..=9] => known.push((*number).into()),
            [1, 3, 6, 1, 4, 1, 311, 10, 3, 3] => known.push(10.into()),
            [2, 16, 840, 1, 113_730, 4, 1] => known.push(11.into()),
            [1, 3, 6, 1, 4, 1, 311, 2, 1, 22] => known.push(12.into()),
            [1, 3, 6, 1, 4, 1, 311, 61, 1, 1] => known.push(13.into()),
            arcs => unknown.push(array_of(arcs.iter().copied())),
        }
    }
    Ok(vec![("ExtKeyUsage", list(known)), ("UnknownExtKeyUsage", list(unknown))])
}

fn constraints(mut sides: Reader<'_>, critical: bool) -> Outcome<Fields> {
    const RARE: Stop = Stop::Unsupported("name constraints other than plain domains, addresses and networks");
    let mut fields = vec![("PermittedDNSDomainsCritical", critical.into())];
    let permitted =
        ["PermittedEmailAddresses", "PermittedDNSDomains", "PermittedURIDomains", "PermittedIPRanges"];
    let excluded = ["ExcludedEmailAddresses", "ExcludedDNSDomains", "ExcludedURIDomains", "ExcludedIPRanges"];
    for (side, names) in [(0, permitted), (1, excluded)] {
        let subtrees = sides
            .optional(EXPLICIT + side)?
            .map(|side| Reader(side.content).rest())
            .transpose()?
            .unwrap_or_default();
        let bases = subtrees.into_iter().map(|subtree| subtree.open(SEQUENCE)?.any());
        let bases = bases
            .map(|base| base.and_then(|base| Ok((base.tag, constraint(base).ok_or(RARE)?))))
            .collect::<Outcome<Vec<_>>>()?;
        for (name, kind) in names.into_iter().zip([1, 2, 6, 7]) {
            fields.push((
                name,
                list(bases.iter().filter(|(tag, _)| *tag == IMPLICIT + kind).map(|(_, base)| base.clone())),
            ));
        }
    }
    require(sides.0.is_empty() && fields.iter().skip(1).any(|(_, listed)| *listed != Value::Null))
        .map(|()| fields)
}

fn constraint(base: Element<'_>) -> Option<Value> {
    if base.tag == IMPLICIT + 7 {
        let (address, mask) = base.content.split_at(base.content.len() / 2);
        let mut after_ones = mask.iter().skip_while(|byte| **byte == 0xff);
        let contiguous =
            after_ones.next().is_none_or(|byte| byte.leading_ones() + byte.trailing_zeros() == 8)
                && after_ones.all(|byte| *byte == 0);
        let address = names::address(address).ok().filter(|_| contiguous && mask.len() == address.len())?;
        return Some(object_of([("IP", address.into()), ("Mask", bytes(mask))]));
    }
    let text =
        names::ascii(base.content).ok().filter(|_| [IMPLICIT + 1, IMPLICIT + 2, URI].contains(&base.tag))?;
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let (user, domain) = text
        .split_once('@')
        .filter(|_| base.tag == IMPLICIT + 1)
        .unwrap_or(("any", text.strip_prefix('.').unwrap_or(text)));
    (user.split('.').chain(domain.split('.')).all(is_label) && text.parse::<std::net::IpAddr>().is_err())
        .then(|| text.into())
}
