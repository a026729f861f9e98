//! Removes the scans whose place a push takes.

use gossamer_guards::Scan;
use gossamer_node::Chain;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName};
use gossamer_registry::{Error, PutManifest};
use gossamer_server_base::warn;
use gossamer_server_gateway::admission::Admission;

use super::Call;

/// A push that may be that of a scan.
pub(super) enum Push {
    /// A referrer of this subject.
    Referrer(Digest),
    /// cosign's one manifest for all attestations of an image. It was this one before, and has lost only scans.
    Attestations(Digest),
}

impl Push {
    pub(super) async fn of(call: &Call<'_>, put: &PutManifest) -> Result<Option<Self>, Error> {
        if !call.registry().replaces_scans() {
            return Ok(None);
        }
        let pushed = || Manifest::parse(&put.content, put.content_type.as_ref()).ok();
        match put.reference.tag() {
            Some(tag) if tag.as_str().ends_with(".att") && named_after(tag).is_some() => {
                let earlier = match call.registry().manifest(&put.repository, &put.reference).await {
                    Err(Error::ManifestUnknown(_)) => return Ok(None),
                    earlier => earlier?,
                };
                let is_replaced =
                    pushed().is_some_and(|pushed| replaces(pushed.layers(), earlier.manifest.layers()));
                Ok(is_replaced.then_some(Self::Attestations(earlier.digest)))
            }
            Some(_) => Ok(None),
            None => Ok(pushed().and_then(|manifest| Some(Self::Referrer(manifest.subject()?.digest)))),
        }
    }

    /// The push stands whatever happens here, and the next one removes what is left.
    pub(super) async fn replace_earlier(self, call: &Call<'_>, repository: &RepositoryName, pushed: Digest) {
        let removing = async {
            let replaced = match (self, Admission::of(call.parts)) {
                (Self::Attestations(earlier), _) => vec![earlier],
                (Self::Referrer(subject), Some(admission)) => {
                    admission.guards().replaced_scans(repository, subject, pushed).await?
                }
                (Self::Referrer(_), None) => Vec::new(),
            };
            for manifest in replaced {
                call.registry().remove_replaced(repository, &manifest).await?;
            }
            Ok::<_, Error>(())
        };
        if let Err(error) = removing.await {
            warn!(%repository, error = %Chain(&error), "Cannot remove the scans that a new one replaces");
        }
    }
}

/// Two clients that attest at once overwrite each other's layers, which then stay under the earlier digest.
fn replaces(pushed: &[Descriptor], earlier: &[Descriptor]) -> bool {
    let is_scan = |layer: &Descriptor| {
        layer.annotations.get("predicateType").is_some_and(|it| it == Scan::PREDICATE_TYPE)
    };
    let has_scan = pushed.iter().any(is_scan);
    let is_kept = |layer: &Descriptor| pushed.iter().any(|new| new.digest == layer.digest);
    !earlier.is_empty() && earlier.iter().all(|layer| is_kept(layer) || (has_scan && is_scan(layer)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn attestations_are_replaced_only_if_nothing_but_a_scan_is_lost() {
        let layer = |name: &&str| {
            let kind = if name.starts_with("scan") { Scan::PREDICATE_TYPE } else { "provenance" };
            let digest = Digest::sha256(name.as_bytes());
            let layer = json!({ "mediaType": "a/b", "digest": digest, "size": 1, "annotations": { "predicateType": kind } });
            serde_json::from_value(layer).unwrap()
        };
        let layers = |names: &[&str]| names.iter().map(layer).collect::<Vec<Descriptor>>();
        let earlier = layers(&["built", "scan 1"]);
        assert!(replaces(&layers(&["built", "scan 1", "scan 2"]), &earlier));
        assert!(replaces(&layers(&["built", "scan 2"]), &earlier));
        assert!(!replaces(&layers(&["scan 2"]), &earlier));
        assert!(!replaces(&layers(&["built"]), &earlier));
    }
}
