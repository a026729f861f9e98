//! What is known against a package or an image.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Severity, Versions, ecosystems};

/// What one record says about one package. Its JSON is a stored format, in which `package` and `ecosystem` come first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Advisory {
    /// Normalised. Empty for a record that affects nothing, which is kept so that no sync fetches it again.
    pub package: String,
    pub ecosystem: String,
    pub id: String,
    /// In microseconds since 1970.
    pub modified: i64,
    pub summary: String,
    pub versions: Versions,
    /// Its own, or else the highest among its aliases.
    pub severity: Severity,
    /// Also those that only other records name.
    pub aliases: Vec<String>,
    /// The flaws that a distribution's record bundles.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upstream: Vec<String>,
    pub stated_severity: Severity,
    pub stated_aliases: Vec<String>,
    /// Why the record applies only in part, or not as it was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub defect: Option<String>,
}

/// An advisory that applies to a version, or an entry in an image's scan.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Flaw {
    pub severity: Severity,
    pub id: String,
    pub aliases: Vec<String>,
    /// The vulnerabilities that a distribution's advisory bundles. A waiver for one of them does not lift it.
    pub upstream: Vec<String>,
    /// For an image, the package in it that has the vulnerability.
    pub summary: String,
    /// The first later version without it.
    pub fixed: Option<String>,
}

impl Advisory {
    pub fn flaw(&self, fixed: Option<String>) -> Flaw {
        let Self { id, severity, aliases, summary, .. } = self;
        Flaw {
            severity: *severity,
            id: id.clone(),
            aliases: aliases.clone(),
            upstream: self.upstream.clone(),
            summary: summary.clone(),
            fixed,
        }
    }

    /// Whether it is for this ecosystem. One for `Debian` is for each release.
    #[doc(hidden)]
    pub fn is_for(&self, ecosystem: &str) -> bool {
        self.ecosystem == ecosystem || self.ecosystem == ecosystems::directory(ecosystem)
    }

    /// Where people can read it.
    pub fn url(&self) -> String {
        format!("https://osv.dev/vulnerability/{}", self.id)
    }
}

impl Flaw {
    pub fn is_about(&self, name: &str) -> bool {
        self.is_called(name) || self.upstream.iter().any(|id| id.eq_ignore_ascii_case(name))
    }

    /// Distributions put their name before a CVE's.
    pub fn is_called(&self, name: &str) -> bool {
        let cve = self.id.find("CVE-").and_then(|start| self.id.get(start..));
        let mut names = self.aliases.iter().chain([&self.id]).map(String::as_str).chain(cve);
        names.any(|own| own.eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.fixed {
            Some(fixed) => write!(f, "{} ({}, fixed in {fixed})", self.id, self.severity),
            None => write!(f, "{} ({}, no fix is known)", self.id, self.severity),
        }
    }
}
