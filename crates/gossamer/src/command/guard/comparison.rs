//! Checks that the copy of a repository refuses what its source did.

use std::collections::BTreeMap;

use gossamer_guards::{ActiveGuard, Block, Guard, GuardSet, IMAGE, Severity, ecosystems};
use gossamer_oci::{Digest, RepositoryName};
use reqwest::{Method, StatusCode};

use crate::api::Api;
use crate::exit::Failure;

/// The name of a guard of the source that refuses more in the repository than all guards of the `target` together.
pub(in crate::command) async fn first_unmatched(
    target: &Api,
    repository: &str,
    of_source: &[Guard],
) -> anyhow::Result<Option<String>> {
    if of_source.is_empty() {
        return Ok(None);
    }
    let plugin = repository.parse::<RepositoryName>()?.plugin();
    let format = plugin.as_ref().map_or(IMAGE, |plugin| plugin.as_str());
    let here = in_force(&super::covering(target, repository).await?);
    let here: Vec<&ActiveGuard> = here.all().map(|active| &**active).collect();
    for there in in_force(of_source).all() {
        if !meets_demands(there, &here, format) {
            return Ok(Some(there.guard.name.clone()));
        }
        let missing = there.guard.blocks.iter().filter(|it| it.format == format && !has_block(&here, it));
        for block in missing {
            if format != IMAGE || concerns_images(target, repository, there, block).await? {
                return Ok(Some(there.guard.name.clone()));
            }
        }
    }
    Ok(None)
}

fn in_force(guards: &[Guard]) -> GuardSet {
    let by_name: BTreeMap<_, _> = guards.iter().map(|guard| (guard.name.as_str(), Some(guard))).collect();
    GuardSet::new(&by_name)
}

/// A block whose package the source hides cannot be compared, and so counts as missing.
fn has_block(here: &[&ActiveGuard], block: &Block) -> bool {
    if block.digests.is_empty() {
        let mut own = here.iter().flat_map(|active| &active.guard.blocks);
        return !block.package.is_empty() && own.any(|own| own.is_same(block));
    }
    block.digests.iter().all(|digest| here.iter().any(|active| !active.blocks_of_digest(digest).is_empty()))
}

/// The block of another image matters only if the repository has a copy of that.
async fn concerns_images(
    target: &Api,
    repository: &str,
    there: &ActiveGuard,
    block: &Block,
) -> anyhow::Result<bool> {
    if block.digests.is_empty() {
        let names_it = there.blocks(IMAGE, repository).iter().any(|(named, _)| named == block);
        return Ok(names_it || block.package.is_empty() || block.names_digest());
    }
    for digest in &block.digests {
        if has_image(target, repository, digest).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn has_image(target: &Api, repository: &str, digest: &Digest) -> anyhow::Result<bool> {
    let request = target.request(Method::HEAD, &format!("/v2/{repository}/manifests/{digest}"));
    match target.find(request).await {
        Err(error) if Failure::status_of(&error) == Some(StatusCode::FORBIDDEN) => Ok(false),
        found => Ok(found?.is_some()),
    }
}

/// Whether these guards together demand all that one of the source does of a format's content.
fn meets_demands(there: &ActiveGuard, here: &[&ActiveGuard], format: &str) -> bool {
    let is_image = format == IMAGE;
    let wanted = &there.guard;
    let judges = |active: &ActiveGuard| {
        if is_image { active.enforces_scans() } else { ecosystems::has_packages(format) }
    };
    let refuses = |severity: &Severity| {
        let is_malware = *severity == Severity::Malware;
        // Scans of images report no malware.
        (is_image && is_malware)
            || here.iter().any(|own| {
                judges(own)
                    && own.guard.refuse.iter().any(|refused| refused.includes(*severity))
                    && (wanted.only_fixed || !own.guard.only_fixed || is_malware)
            })
    };
    if judges(there) && !wanted.refuse.iter().all(refuses) {
        return false;
    }
    let here = || here.iter().map(|active| &active.guard);
    if is_image {
        let has_signers = |own: &Guard| {
            !own.report_unsigned && !own.signers.is_empty() && own.signers.is_subset(&wanted.signers)
        };
        return wanted.signers.is_empty() || wanted.report_unsigned || here().any(has_signers);
    }
    (!wanted.also_published || here().any(|own| own.also_published))
        && wanted.named_ecosystems().all(|name| here().any(|own| own.ecosystems.contains(name)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn meets(there: &Value, here: &Value, format: &str) -> bool {
        let [there, here] = [there, here].map(|guard| in_force(&[from_value(guard.clone()).unwrap()]));
        let here: Vec<_> = here.all().map(|active| &**active).collect();
        there.all().all(|there| meets_demands(there, &here, format))
    }

    #[test]
    fn a_guard_counts_only_for_what_it_judges() {
        let [low, high] = ["low", "high"].map(|severity| json!({ "name": "**", "refuse": [severity] }));
        let scanning = json!({ "name": "**", "refuse": ["high"], "scanners": ["key"] });
        let nothing = json!({ "name": "**" });
        assert!(meets(&high, &low, "npm") && !meets(&low, &high, "npm"));
        assert!(meets(&scanning, &high, "npm") && !meets(&scanning, &high, IMAGE));
        assert!(meets(&scanning, &scanning, IMAGE) && meets(&high, &nothing, IMAGE));
    }
}
