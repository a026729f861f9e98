//! Reads Trivy's report from cosign's attestation of a scan.

use std::collections::BTreeSet;

use serde::Deserialize;
use time::OffsetDateTime;

use crate::{Flaw, Severity};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scan {
    pub finished: OffsetDateTime,
    pub flaws: BTreeSet<Flaw>,
}

#[derive(Deserialize)]
struct Predicate {
    scanner: Scanner,
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Scanner {
    result: Report,
}

#[derive(Deserialize)]
struct Metadata {
    #[serde(rename = "scanFinishedOn", with = "time::serde::rfc3339")]
    finished: OffsetDateTime,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    schema_version: u32,
    results: Option<Vec<Target>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Target {
    vulnerabilities: Option<Vec<Vulnerability>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Vulnerability {
    #[serde(rename = "VulnerabilityID")]
    id: String,
    #[serde(rename = "VendorIDs")]
    aliases: Vec<String>,
    pkg_name: String,
    installed_version: String,
    fixed_version: Option<String>,
    severity: String,
}

impl Scan {
    pub const PREDICATE_TYPE: &str = "https://cosign.sigstore.dev/attestation/vuln/v1";

    /// None for another scanner's report, which must not pass for a clean one.
    pub fn parse(predicate: &str) -> Option<Self> {
        let Predicate { scanner: Scanner { result }, metadata } = serde_json::from_str(predicate).ok()?;
        let found =
            result.results.into_iter().flatten().filter_map(|target| target.vulnerabilities).flatten();
        let flaws = found.map(|it| Flaw {
            upstream: Vec::new(),
            severity: Severity::of_word(&it.severity),
            id: it.id,
            aliases: it.aliases,
            summary: format!("{} {}", it.pkg_name, it.installed_version),
            fixed: it
                .fixed_version
                .filter(|fixed| !fixed.is_empty())
                .map(|fixed| format!("{} {fixed}", it.pkg_name)),
        });
        (result.schema_version == 2).then(|| Self { finished: metadata.finished, flaws: flaws.collect() })
    }
}
