//! Shortens what a package says of itself, since cores ignore facts of more than 64 KiB. Pure.

use serde_json::Value;

/// The annotation of the first layer in which cores look for facts.
pub const FACTS: &str = gossamer_oci::files::FACTS;

/// JSON takes at most six bytes for each.
const CHARACTERS_MAX: usize = 1000;

/// Ends with how much is left out.
pub fn text(whole: &str) -> String {
    let kept: String = whole.chars().take(CHARACTERS_MAX).collect();
    match whole.chars().skip(CHARACTERS_MAX).count() {
        0 => kept,
        more => format!("{kept}… and {more} more characters"),
    }
}

/// Ends with how many are left out.
pub fn list(entries: impl Iterator<Item = String>, bytes_max: usize) -> Vec<Value> {
    let (mut kept, mut bytes, mut more) = (Vec::new(), 0, 0_usize);
    for entry in entries.map(Value::from) {
        bytes += entry.to_string().len() + ",".len();
        if bytes <= bytes_max { kept.push(entry) } else { more += 1 }
    }
    kept.extend((more > 0).then(|| format!("… and {more} more").into()));
    kept
}
