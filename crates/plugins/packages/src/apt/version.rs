//! Debian's versions, `[epoch:]upstream[-revision]`, and their order. Pure.

use std::cmp::Ordering;

pub(super) struct Version<'a> {
    epoch: &'a str,
    upstream: &'a str,
    revision: &'a str,
}

impl<'a> Version<'a> {
    /// Any text has a place in the order, since an upstream's versions need not be valid.
    pub(super) fn new(text: &'a str) -> Self {
        let (epoch, rest) = text.split_once(':').unwrap_or(("0", text));
        let (upstream, revision) = rest.rsplit_once('-').unwrap_or((rest, "0"));
        Self { epoch, upstream, revision }
    }

    pub(super) fn is_valid(&self) -> bool {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b".+~-".contains(&byte);
        [self.epoch, self.upstream].iter().all(|part| part.starts_with(|first: char| first.is_ascii_digit()))
            && self.epoch.parse::<i32>().is_ok()
            && [self.upstream, self.revision].iter().all(|part| !part.is_empty() && part.bytes().all(fits))
    }

    /// A tilde in the revision marks a backport of a release.
    pub(super) fn is_prerelease(&self) -> bool {
        self.upstream.contains('~')
    }
}

/// As dpkg does, for which `1.0`, `1.00` and `0:1.0-0` are equal.
pub(super) fn compare(left: &str, right: &str) -> Ordering {
    let (left, right) = (Version::new(left), Version::new(right));
    compare_part(left.epoch, right.epoch)
        .then_with(|| compare_part(left.upstream, right.upstream))
        .then_with(|| compare_part(left.revision, right.revision))
}

/// A bound without a revision stands for all revisions. One without an epoch also equals its namesakes that have one.
pub(super) fn compare_with_bound(version: &str, bound: &str) -> Option<Ordering> {
    let own = Version::new(version);
    let other = Some(Version::new(bound)).filter(Version::is_valid)?;
    let revisions =
        if bound.contains('-') { compare_part(own.revision, other.revision) } else { Ordering::Equal };
    let rest = compare_part(own.upstream, other.upstream).then(revisions);
    Some(if rest.is_eq() && !bound.contains(':') {
        rest
    } else {
        compare_part(own.epoch, other.epoch).then(rest)
    })
}

fn compare_part(mut left: &str, mut right: &str) -> Ordering {
    let mut order = Ordering::Equal;
    while order.is_eq() && !(left.is_empty() && right.is_empty()) {
        order = take_runs(&mut left).cmp(&take_runs(&mut right));
    }
    order
}

/// The sort key of the next run of non-digits and of the number after it, which may have any length.
fn take_runs<'a>(part: &mut &'a str) -> (Vec<i16>, usize, &'a str) {
    let (text, rest) = part.split_at(part.bytes().take_while(|byte| !byte.is_ascii_digit()).count());
    let rest = rest.trim_start_matches('0');
    let (number, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    *part = rest;
    let weights = text.bytes().map(|byte| match byte {
        b'~' => -1,
        b'A'..=b'Z' | b'a'..=b'z' => i16::from(byte),
        _ => i16::from(byte) + 256,
    });
    (weights.chain([0]).collect(), number.len(), number)
}
