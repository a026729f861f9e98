//! Splits libpq's connection strings, as a URL or as `key=value` pairs, into parameters. Errors quote nothing, because
//! any part of a malformed string may be the password.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// Values by key. Those of `host`, `hostaddr` and `port` are lists, separated by commas.
pub(super) type Parameters = BTreeMap<String, String>;

type Result<T> = std::result::Result<T, &'static str>;

pub(super) fn parse(text: &str) -> Result<Parameters> {
    let text = text.trim_start();
    let mut parameters =
        match ["postgresql://", "postgres://"].iter().find_map(|scheme| text.strip_prefix(scheme)) {
            Some(rest) => url(rest.trim_end())?,
            None => pairs(text)?,
        };
    parameters.retain(|_, value| !value.is_empty());
    Ok(parameters)
}

fn url(text: &str) -> Result<Parameters> {
    let (credentials, rest) = split_credentials(text);
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));
    let mut parameters = Parameters::new();
    for (key, value) in [("user", user), ("password", password), ("dbname", database)] {
        add(&mut parameters, key, decode(value)?);
    }
    for server in servers.split(',') {
        let (host, port) = match server.strip_prefix('[') {
            Some(rest) => {
                let bare = || Some((rest.strip_suffix(']')?, ""));
                rest.split_once("]:").or_else(bare).ok_or("an IPv6 address must be written as [::1]:5432")?
            }
            None => server.split_once(':').unwrap_or((server, "")),
        };
        add(&mut parameters, "host", decode(host)?);
        add(&mut parameters, "port", decode(port)?);
    }
    let mut overrides = Parameters::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let pair = pair.split_once('=').filter(|(key, _)| is_key(key));
        let (key, value) = pair.ok_or("expected key=value after `?` and after each `&`")?;
        add(&mut overrides, key, decode(value)?);
    }
    parameters.extend(overrides);
    Ok(parameters)
}

/// Passwords are often pasted without percent-encoding, so `/`, `?` and `@` may be part of one.
fn split_credentials(text: &str) -> (&str, &str) {
    let Some((before, after)) = text.split_once('@') else { return ("", text) };
    if let Some((address, query)) = before.split_once('?')
        && (address.contains('/') || !address.contains(':'))
        && query.split_once('=').is_some_and(|(key, _)| is_key(key))
    {
        return ("", text);
    }
    let more = after.split(['/', '?']).next().and_then(|servers| servers.rfind('@')).map_or(0, |at| at + 1);
    let (credentials, rest) = text.split_at(before.len() + more);
    (credentials, rest.trim_start_matches('@'))
}

fn pairs(mut text: &str) -> Result<Parameters> {
    let mut parameters = Parameters::new();
    while !text.is_empty() {
        let pair = text.split_once('=').filter(|(key, _)| is_key(key.trim_end()));
        let (key, rest) = pair.ok_or("expected postgresql://user@host/database, or key=value pairs")?;
        let quoted = rest.trim_start().strip_prefix('\'');
        let (mut characters, mut value) = (quoted.unwrap_or(rest.trim_start()).chars(), String::new());
        loop {
            match (characters.next(), quoted.is_some()) {
                (None, true) => return Err("a quoted value lacks its closing quote"),
                (None, false) | (Some('\''), true) => break,
                (Some(space), false) if space.is_whitespace() => break,
                (Some('\\'), _) => value.extend(characters.next()),
                (Some(character), _) => value.push(character),
            }
        }
        add(&mut parameters, key.trim_end(), value);
        text = characters.as_str().trim_start();
    }
    Ok(parameters)
}

/// One pair, as [`parse`] and the driver read it.
pub(super) fn pair(key: &str, value: &str) -> String {
    format!("{key}='{}' ", value.replace('\\', "\\\\").replace('\'', "\\'"))
}

fn add(parameters: &mut Parameters, key: &str, value: String) {
    let list = parameters.get(key).filter(|_| matches!(key, "host" | "hostaddr" | "port"));
    let value = list.map(|list| format!("{list},{value}")).unwrap_or(value);
    parameters.insert(key.to_owned(), value);
}

fn is_key(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_')
}

fn decode(text: &str) -> Result<String> {
    percent_decode_str(text).decode_utf8().map(Into::into).map_err(|_| "a percent-encoded value is not UTF-8")
}

#[cfg(test)]
mod tests;
