//! Reads `Accept` (RFC 9110 section 12.5.1).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use gossamer_oci::MediaType;

/// The media types of all `Accept` headers, by falling weight and then in order. Ranges such as `*/*` name no plugin and
/// are left out, as are types whose weight is 0 or cannot be read.
pub(super) fn preferred<'a>(values: impl Iterator<Item = &'a str>) -> Vec<MediaType> {
    let mut weighted: Vec<(MediaType, u16)> =
        values.flat_map(|value| split(value, ',')).filter_map(member).collect();
    weighted.sort_by_key(|(_, weight)| Reverse(*weight));
    let mut seen = BTreeSet::new();
    let acceptable = weighted.into_iter().filter(|(kind, weight)| *weight > 0 && seen.insert(kind.clone()));
    acceptable.map(|(kind, _)| kind).collect()
}

/// A media type and its weight in thousandths.
fn member(text: &str) -> Option<(MediaType, u16)> {
    let mut parts = split(text, ';');
    let kind = parts.next()?.parse().ok()?;
    let mut parameters = parts.filter_map(|parameter| parameter.split_once('='));
    let weight = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("q"));
    Some((kind, weight.map_or(Some(1000), |(_, weight)| thousandths(weight))?))
}

/// Also reads `.2`, which Java sends, and more digits than three.
fn thousandths(text: &str) -> Option<u16> {
    let weight: f32 = text.trim().trim_matches('"').parse().ok()?;
    (0.0..=1.0).contains(&weight).then(|| (weight * 1000.0).round() as u16)
}

/// Splits at `separator`, except within quoted strings.
fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    text.split(move |next| {
        let was_escaped = std::mem::take(&mut is_escaped);
        match next {
            _ if was_escaped => {}
            '\\' => is_escaped = is_quoted,
            '"' => is_quoted = !is_quoted,
            _ => return next == separator && !is_quoted,
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn read(values: &[&str]) -> String {
        preferred(values.iter().copied()).iter().map(MediaType::as_str).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn weights_order_and_exclude() {
        for (values, expected) in [
            (&["a/a, b/b"][..], "a/a b/b"),
            (&["a/a;q=0, b/b"], "b/b"),
            (&["a/a ; Q=0.000,b/b"], "b/b"),
            (&["a/a;q=0.1, b/b;q=0.11", "c/c"], "c/c b/b a/a"),
            (&["a/a;v=1;q=.2, b/b;q=1.0, */*, text/*"], "b/b a/a"),
            (&["a/a;q=high, b/b;q=2, c/c;q=-1, d/d;q=NaN, e/e;q=0.001"], "e/e"),
            (&[r#"a/a;note="x, c/c;q=0 \" *", b/b"#], "a/a b/b"),
            (&["a/a;q=0.2, b/b;q=0.5, a/a;v=2"], "a/a b/b"),
            (&["", ",,"], ""),
        ] {
            assert_eq!(read(values), expected, "{values:?}");
        }
    }

    #[test]
    fn the_first_type_has_the_highest_weight() {
        for seed in 0..200 {
            let mut random = StdRng::seed_from_u64(seed);
            let weights: Vec<u16> = (0..6).map(|_| random.random_range(0..4) * 333).collect();
            let members = weights.iter().enumerate().map(|(at, weight)| format!("a/{at};q=0.{weight:03}"));
            let found = preferred([members.collect::<Vec<_>>().join(", ").as_str()].into_iter());
            let found: Vec<u16> =
                found.iter().map(|kind| weights[kind.as_str()[2..].parse::<usize>().unwrap()]).collect();
            assert!(found.is_sorted_by(|a, b| a >= b), "seed {seed}");
            assert_eq!(found.len(), weights.iter().filter(|weight| **weight > 0).count(), "seed {seed}");
        }
    }
}
