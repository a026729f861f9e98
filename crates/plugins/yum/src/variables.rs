//! The variables in the URLs of upstreams. Pure.

use std::collections::BTreeMap;

/// Replaces `$name` and `${name}`, as dnf does.
pub(crate) fn expand(text: &str, variables: &BTreeMap<String, String>) -> Result<String, String> {
    let mut parts = text.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let plain = part.split_at(
            part.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(part.len()),
        );
        let (name, rest) = part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or(plain);
        match variables.get(name) {
            Some(value) => expanded.extend([value, rest]),
            None if ["releasever", "basearch", "arch", "ARCH", "stream", "contentdir"].contains(&name) => {
                return Err(format!("a URL has ${name}; give it a value in the option variables"));
            }
            // It may be part of a token.
            None => expanded.extend(["$", part]),
        }
    }
    Ok(expanded)
}
