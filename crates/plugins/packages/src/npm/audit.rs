//! Answers audits from the registry's advisories. Without those it asks the upstream, but not about local or reserved names.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_format::{Error, Fetch, Result, Upstream, json};
use semver::{Version, VersionReq};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Map, Value, json};

pub(super) const BULK: &str = "-/npm/v1/security/advisories/bulk";
pub(super) const TREE: &str = "-/npm/v1/security/audits";
pub(super) const QUICK: &str = "-/npm/v1/security/audits/quick";

/// A tree has about a dozen values for each package, and a bulk request two or three.
const VALUES_MAX: usize = 500_000;

/// A report has a finding for each pair of an advisory and a version, and the client chooses the versions. A neglected
/// project has a few thousand.
const FINDINGS_BYTES_MAX: usize = 16 << 20;
/// The memory of a finding besides its texts.
const FINDING_BYTES: usize = 1024;

type ByPackage<T> = BTreeMap<String, T>;
type Advisories = ByPackage<Vec<Map<String, Value>>>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Node {
    version: String,
    integrity: Option<IgnoredAny>,
    requires: Option<IgnoredAny>,
    dependencies: ByPackage<Node>,
}

/// The packages that an audit is about.
pub(super) fn packages(path: &str, body: &[u8]) -> Result<Vec<String>> {
    let used = if path.contains(BULK) {
        json::parse_within("the audit", body, VALUES_MAX)?
    } else {
        used_in_tree(body)?
    };
    Ok(used.into_keys().collect())
}

pub(super) fn bulk(body: &[u8], upstream: &Upstream) -> Result<Value> {
    Ok(json!(advisories(&json::parse_within("the audit", body, VALUES_MAX)?, upstream)?))
}

/// The audit of older clients. Upstreams have retired it, so it is answered from a bulk request.
pub(super) fn tree(body: &[u8], upstream: &Upstream) -> Result<Value> {
    let used = used_in_tree(body)?;
    let mut counts =
        BTreeMap::from(["info", "low", "moderate", "high", "critical"].map(|it| (it.to_owned(), 0)));
    let mut found = Map::new();
    let mut findings_bytes = 0;
    for (name, advisories) in advisories(&used, upstream)? {
        for mut advisory in advisories {
            let text = |key| advisory.get(key).and_then(Value::as_str).unwrap_or_default();
            let versions = used.get(&name).into_iter().flatten();
            let versions = versions.filter(|version| may_match(text("vulnerable_versions"), version));
            let mut findings = Vec::new();
            for version in versions {
                findings_bytes += FINDING_BYTES + name.len() + version.len();
                if findings_bytes > FINDINGS_BYTES_MAX {
                    return Err(Error::new(
                        413,
                        "the audit has more than 16 MiB of findings; audit fewer packages",
                    ));
                }
                findings.push(json!({"version": version, "paths": [name]}));
            }
            let findings = Value::Array(findings);
            *counts.entry(text("severity").to_owned()).or_default() += 1;
            let id = json!(text("url").rsplit('/').next());
            let more = [("findings", findings), ("module_name", json!(name)), ("github_advisory_id", id)];
            let fix = text("vulnerable_versions").rsplit_once('<').and_then(|it| Version::parse(it.1).ok());
            let patched = fix.map_or("<0.0.0".into(), |version| format!(">={version}"));
            let unknown = [("cves", json!([])), ("patched_versions", json!(patched))];
            advisory.extend(more.into_iter().chain(unknown).map(|(key, value)| (key.into(), value)));
            found.insert(json!(advisory.get("id")).to_string(), Value::Object(advisory));
        }
    }
    let metadata = json!({"vulnerabilities": counts, "totalDependencies": used.len()});
    let report = [
        ("actions", json!([])),
        ("muted", json!([])),
        ("advisories", Value::Object(found)),
        ("metadata", metadata),
    ];
    Ok(Value::from_iter(report))
}

fn used_in_tree(body: &[u8]) -> Result<ByPackage<BTreeSet<String>>> {
    let mut used = ByPackage::<BTreeSet<String>>::new();
    let mut nodes = vec![(true, json::parse_within::<Node>("the audit", body, VALUES_MAX)?.dependencies)];
    while let Some((is_top, dependencies)) = nodes.pop() {
        for (name, node) in dependencies {
            // pnpm lists the directories of a workspace like packages.
            if !(is_top && node.integrity.is_none() && node.requires.is_some()) {
                used.entry(name).or_default().insert(node.version);
            }
            nodes.push((false, node.dependencies));
        }
    }
    Ok(used)
}

fn advisories(used: &ByPackage<BTreeSet<String>>, upstream: &Upstream) -> Result<Advisories> {
    if let Some(own) = &upstream.advisories {
        return Ok(super::advisories::affecting(used, own));
    }
    let public = upstream.public(used.keys().cloned())?;
    let used: BTreeMap<_, _> = used.iter().filter(|(name, _)| public.contains(*name)).collect();
    if used.is_empty() {
        return Ok(Advisories::new());
    }
    let mut fetch = Fetch::from(BULK);
    fetch.post = Some(serde_json::to_string(&used)?);
    let answer = upstream.find(fetch)?.and_then(|it| serde_json::from_slice::<Advisories>(&it.content).ok());
    let answer = answer.ok_or(Error::new(502, "the upstream does not answer audits with advisories"))?;
    Ok(answer.into_iter().filter(|(name, _)| used.contains_key(name)).collect())
}

/// Whether a range such as `>=1.0.0 <1.2.3 || <0.5.0` has the version. In doubt it has.
fn may_match(range: &str, version: &str) -> bool {
    let Some(version) = Version::parse(version).ok().filter(|it| it.pre.is_empty()) else { return true };
    let mut parts = range.split("||").map(|part| VersionReq::parse(&part.trim().replace(" <", ", <")).ok());
    parts.any(|part| part.is_none_or(|part| part.matches(&version)))
}
