//! Removes the scans whose place a push takes, in a registry that has that default.

use gossamer_node::Chain;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_registry::{Error, PutManifest};
use gossamer_server_base::warn;
use gossamer_server_gateway::admission::Admission;

use super::Call;

/// A push that may be that of a scan.
pub(super) enum Push {
    /// A referrer of this subject.
    Referrer(Digest),
    /// cosign's one manifest for all attestations of an image, which was this one before.
    Attestations(Digest),
}

impl Push {
    pub(super) async fn of(call: &Call<'_>, put: &PutManifest) -> Result<Option<Self>, Error> {
        if !call.registry().replaces_scans() {
            return Ok(None);
        }
        match put.reference.tag() {
            Some(tag) if tag.as_str().ends_with(".att") && named_after(tag).is_some() => {
                match call.registry().manifest(&put.repository, &put.reference).await {
                    Err(Error::ManifestUnknown(_)) => Ok(None),
                    earlier => Ok(Some(Self::Attestations(earlier?.digest))),
                }
            }
            Some(_) => Ok(None),
            None => {
                let manifest = Manifest::parse(&put.content, put.content_type.as_ref()).ok();
                Ok(manifest.and_then(|manifest| Some(Self::Referrer(manifest.subject()?.digest))))
            }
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
