//! URLs and their queries, as Go's `net/url` reads them. It follows RFC 3986 and, unlike browsers, repairs nothing.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;

use gossamer_oci::escape::COMPONENT;
use percent_encoding::{AsciiSet, percent_decode_str, utf8_percent_encode};
use regorus::Value;

use super::types::{OBJECT, STRING};
use super::values::{self, object_of, utf8};
use super::{Builtin, Call, OrUndefined, Outcome, builtin, json, require, validity};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("uri.is_valid", &[STRING], |call| {
        validity(call.text(0).and_then(|text| require(!text.is_empty()).and(Url::parse(text))))
    }),
    builtin("uri.parse", &[STRING], parts),
    builtin("urlquery.decode", &[STRING], |call| utf8(decode(call.text(0)?)?).map(Value::from)),
    builtin("urlquery.decode_object", &[STRING], decode_object),
    builtin("urlquery.encode", &[STRING], |call| {
        let encoded = encode(call.text(0)?);
        call.budget.text(encoded)
    }),
    builtin("urlquery.encode_object", &[OBJECT], encode_object),
];

/// Go's limit on the parameters of a query.
const PARAMETERS_MAX: usize = 10_000;

/// The parts of a URL, still escaped.
#[derive(Default)]
pub(super) struct Url<'a> {
    pub(super) scheme: &'a str,
    /// With the port.
    pub(super) host: &'a str,
    pub(super) path: &'a str,
    pub(super) query: &'a str,
    pub(super) fragment: &'a str,
}

// === queries ===

fn encode(text: &str) -> String {
    utf8_percent_encode(text, COMPONENT).to_string().replace("%20", "+")
}

fn decode(text: &str) -> Outcome<Vec<u8>> {
    unescape(&text.replace('+', " "))
}

/// The bytes that the escapes in `text` stand for.
fn escapes(text: &str) -> Outcome<Vec<u8>> {
    let escaped = text.split('%').skip(1).map(|rest| hex::decode(rest.get(..2)?).ok()?.pop());
    escaped.collect::<Option<_>>().or_undefined()
}

pub(super) fn unescape(text: &str) -> Outcome<Vec<u8>> {
    escapes(text)?;
    Ok(percent_decode_str(text).collect())
}

fn decode_object(call: &mut Call<'_>) -> Outcome {
    let query = call.text(0)?;
    require(!query.contains(';') && query.split('&').count() <= PARAMETERS_MAX)?;
    escapes(query)?;
    let mut fields: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        fields.entry(utf8(decode(key)?)?).or_default().push(utf8(decode(value)?)?.into());
    }
    Ok(object_of(fields.into_iter().map(|(key, values)| (key, values.into()))))
}

fn encode_object(call: &mut Call<'_>) -> Outcome {
    let (object, mut out) = (call.object(0)?, String::new());
    for (key, value) in json::write::fields(call.budget, object, 0)? {
        for item in values::elements(value).unwrap_or_else(|_| vec![value]) {
            let separator = if out.is_empty() { "" } else { "&" };
            call.budget
                .push(&mut out, &format!("{separator}{}={}", encode(&key), encode(values::text(item)?)))?;
        }
    }
    Ok(out.into())
}

// === URLs ===

fn parts(call: &mut Call<'_>) -> Outcome {
    let url = Url::parse(call.text(0)?)?;
    let host = utf8(unescape(url.host)?)?;
    let (name, port) = host.rsplit_once(':').filter(|(_, port)| is_port(port)).unwrap_or((&host, ""));
    let name = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
    let path = utf8(unescape(url.path)?)?;
    // Go keeps the original only if it would escape the path differently.
    let raw_path = if escape_path(&path) == url.path { &path } else { url.path };
    let fields = [
        ("scheme", &*url.scheme.to_ascii_lowercase()),
        ("hostname", name),
        ("port", port),
        ("path", &path),
        ("raw_path", raw_path),
        ("raw_query", url.query),
        ("fragment", &utf8(unescape(url.fragment)?)?),
    ]
    .map(|(key, part)| (!part.is_empty()).then(|| (key, Value::from(part))));
    Ok(object_of(fields.into_iter().flatten()))
}

pub(super) fn escape_path(path: &str) -> String {
    const ESCAPED: &AsciiSet = &COMPONENT
        .remove(b'$')
        .remove(b'&')
        .remove(b'+')
        .remove(b',')
        .remove(b'/')
        .remove(b':')
        .remove(b';')
        .remove(b'=')
        .remove(b'@');
    utf8_percent_encode(path, ESCAPED).to_string()
}

impl<'a> Url<'a> {
    pub(super) fn parse(text: &'a str) -> Outcome<Self> {
        let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
        require(!text.contains(|c: char| c.is_ascii_control()))?;
        escapes(fragment)?;
        let is_scheme =
            |name: &str| name.starts_with(|c: char| c.is_ascii_alphabetic()) && consists_of(name, "+-.");
        let (scheme, rest) =
            text.split_once(':').filter(|(scheme, _)| is_scheme(scheme)).unwrap_or(("", text));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let mut url = Self { scheme, query, fragment, ..Self::default() };
        if !rest.starts_with('/') && !scheme.is_empty() {
            return Ok(url);
        }
        require(!rest.split('/').next().is_some_and(|segment| segment.contains(':')))?;
        url.path = rest;
        if let Some(rest) =
            rest.strip_prefix("//").filter(|rest| !scheme.is_empty() || !rest.starts_with('/'))
        {
            let authority;
            (authority, url.path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
            require(consists_of(user, "-._:~!$&'()*+,;=%@"))?;
            escapes(user)?;
            check_host(host, scheme)?;
            url.host = host;
        }
        escapes(url.path)?;
        Ok(url)
    }
}

/// Whether there are only letters, digits and `others`.
pub(super) fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

fn is_port(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn check_host(host: &str, scheme: &str) -> Outcome<()> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~!$&'()*+,;=:[]<>\"%".contains(&byte);
    require(host.bytes().all(|byte| !byte.is_ascii() || allowed(byte)) && host.rfind('[').unwrap_or(0) == 0)?;
    if let Some(bracketed) = host.strip_prefix('[') {
        let (address, port) = bracketed.rsplit_once(']').or_undefined()?;
        require(port.is_empty() || port.strip_prefix(':').is_some_and(is_port))?;
        let (address, zone) = address.split_once("%25").unwrap_or((address, "none"));
        require(!zone.is_empty() && escapes(zone)?.into_iter().all(|byte| byte == b' ' || allowed(byte)))?;
        return address.parse::<Ipv6Addr>().map(drop).or_undefined();
    }
    let web = scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https");
    let port = if web { host.split_once(':') } else { host.rsplit_once(':') };
    require(port.is_none_or(|(_, port)| is_port(port)))?;
    require(escapes(host)?.into_iter().all(|byte| !byte.is_ascii() || byte == b'%'))
}
