//! Versions of a package that a person has forbidden, and how people write them.

use std::collections::BTreeSet;
use std::fmt;

use gossamer_oci::{Digest, Tag};
use serde::{Deserialize, Serialize};

use crate::guard::begins_digest;
use crate::versions::FIRST;
use crate::{Event, IMAGE, Versions, ecosystems};

const ADVICE: &str =
    "write 1.2.3, <1.3.0, >=1.0.0 <1.3.0, several of those with || between them, or * for all";
const VERSIONS_BYTES_MAX: usize = 2048;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Block {
    /// Such as `npm`, or `image`.
    pub format: String,
    /// A `*` in it matches any text, as in `@evil/*`.
    pub package: String,
    /// Such as `1.2.3`, `>=1.0.0 <1.3.0 || 2.0.0`, or `*` for all. For images a tag, a digest or `*`.
    pub versions: String,
    /// Clients show it.
    pub reason: String,
    /// For one image, its digest and those of its platforms. The core adds them as soon as it has the image. They are
    /// refused in all repositories of the guard.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeSet<String>"))]
    pub digests: BTreeSet<Digest>,
}

impl Block {
    /// Whether both are about the same versions, for whatever reason.
    pub fn is_same(&self, other: &Self) -> bool {
        (&self.format, &self.package, &self.versions) == (&other.format, &other.package, &other.versions)
    }

    /// Whether it names a digest, or a tag of one repository. Any other block of images goes by their names.
    pub fn is_for_one_image(&self) -> bool {
        let is_one_tag = self.format == IMAGE && self.versions != "*" && !self.package.contains('*');
        is_one_tag || self.names_digest()
    }

    /// Whether its `versions` are an image's digest, or the beginning of one.
    pub fn names_digest(&self) -> bool {
        self.format == IMAGE && begins_digest(&self.versions)
    }

    /// Whether it is for one image that the core has not found so far.
    pub fn lacks_digests(&self) -> bool {
        self.is_for_one_image() && self.digests.is_empty()
    }

    pub fn parse_versions(&self) -> Result<Versions, String> {
        if self.format != IMAGE || self.versions == "*" {
            return Versions::parse(&self.versions, ecosystems::has_semver(&self.format));
        } else if !begins_digest(&self.versions) && self.versions.parse::<Tag>().is_err() {
            return Err(
                "name one tag, as in shop/web:1.4, or a digest, as in shop/web@sha256:DIGEST".to_owned()
            );
        }
        Ok(Versions { listed: vec![self.versions.clone()], ..Versions::default() })
    }
}

impl Versions {
    /// Reads what people write in a block, or in the rule of a clean-up.
    #[doc(hidden)]
    pub fn parse(text: &str, is_semver: bool) -> Result<Self, String> {
        if text.trim() == "*" {
            return Ok(Self::all());
        } else if text.len() > VERSIONS_BYTES_MAX {
            return Err(format!("its versions can have {VERSIONS_BYTES_MAX} bytes at most"));
        }
        let unknown = || format!("cannot understand the versions {text:?}: {ADVICE}");
        let mut versions = Self::default();
        for alternative in text.split("||") {
            let comparisons = comparisons(alternative).ok_or_else(unknown)?;
            if is_semver {
                comparisons.iter().try_for_each(|(operator, version)| require_whole(operator, version))?;
            }
            match comparisons.as_slice() {
                [("" | "=" | "==", version)] => versions.listed.push((*version).to_owned()),
                bounds => versions.ranges.push(range(bounds).ok_or_else(unknown)?),
            }
        }
        Ok(versions)
    }
}

/// To npm, `1.2` is every `1.2.x`. Only after `<` and `>=` does that mean the same as `1.2.0`.
fn require_whole(operator: &str, version: &str) -> Result<(), String> {
    if version.matches('.').count() < 2 && !["<", ">="].contains(&operator) {
        return Err(format!("{version} may mean one version or many: write all three numbers, or a range"));
    }
    Ok(())
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_tag = self.format == IMAGE && !self.versions.contains(':');
        write!(f, "{}{}{}", self.package, if is_tag { ':' } else { '@' }, self.versions)
    }
}

/// Pairs of an operator, which may be empty, and a version.
fn comparisons(text: &str) -> Option<Vec<(&str, &str)>> {
    let mut pairs = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let after_operator = rest.trim_start_matches(['<', '=', '>']);
        let operator = rest.strip_suffix(after_operator)?;
        let operand = after_operator.trim_start();
        let (version, next) = operand.split_once([' ', ',']).unwrap_or((operand, ""));
        pairs.push(may_be_version(version).then_some((operator, version))?);
        rest = next.trim_start_matches([' ', ',']);
    }
    (!pairs.is_empty()).then_some(pairs)
}

fn range(comparisons: &[(&str, &str)]) -> Option<Vec<Event>> {
    let mut lower = None;
    let mut upper = None;
    for &(operator, version) in comparisons {
        let version = version.to_owned();
        let earlier = match operator {
            ">=" => lower.replace(Event::Introduced(version)),
            ">" => lower.replace(Event::After(version)),
            "<" => upper.replace(Event::Fixed(version)),
            "<=" => upper.replace(Event::LastAffected(version)),
            _ => return None,
        };
        if earlier.is_some() {
            return None;
        }
    }
    Some([lower.unwrap_or(Event::Introduced(FIRST.to_owned()))].into_iter().chain(upper).collect())
}

/// Some formats order any text, so this tells `latest`, `^1.2`, `1.+` and `1.x` from versions.
pub(crate) fn may_be_version(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.ends_with(|last: char| last.is_ascii_alphanumeric() || last == '~')
        && text.contains(|letter: char| letter.is_ascii_digit())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || ".+~^:_!-".contains(letter))
        && text.split('.').all(|part| !["", "x", "X"].contains(&part))
}
