//! Lists, checks and copies attachments. It copies through `/v2`, which cores of every release serve.

use std::collections::BTreeSet;

use axum::body::Body;
use gossamer_oci::files::check::Check;
use gossamer_oci::{Descriptor, Digest, Manifest, Reference, RepositoryName, Tag};
use http::Request;
use http::header::LINK;
use serde::Deserialize;

use super::{COPIES_PER_COMMIT, Checked};
use crate::client::image::EncodedManifest;
use crate::client::{ClientError, Precondition, RegistryClient, found, next_page, read};

/// A page of referrers has descriptors of at most one manifest's size, or else a single one.
const PAGE_BYTES_MAX: usize = 2 * Manifest::SIZE_MAX;

/// One push of an attachment that the target lacks.
pub(crate) struct Attachment {
    pub(crate) digest: Digest,
    /// With what the target must have there. None for a push by digest.
    pub(crate) tag: Option<(Tag, Precondition)>,
    pub(crate) blobs: Vec<Digest>,
    /// Whether a job has written it.
    pub(crate) is_report: bool,
}

#[derive(Deserialize)]
struct Referrers {
    manifests: Vec<Descriptor>,
}

impl RegistryClient {
    /// The manifests whose subject is `subject`. It reads no further page once it has more than `limit`.
    pub(crate) async fn referrers(
        &self,
        repository: &RepositoryName,
        subject: Digest,
        limit: usize,
    ) -> Result<Vec<Digest>, ClientError> {
        let mut all = Vec::new();
        let mut next = Some(format!("/v2/{repository}/referrers/{subject}"));
        while let Some(path) = next {
            let ask = || Request::get(&path).body(Body::empty());
            let Some(answer) = found(self.ask(&ask).await?).await? else { break };
            let link = answer.headers().get(LINK).and_then(next_page);
            let page = read(answer, PAGE_BYTES_MAX).await?;
            let Referrers { manifests } = serde_json::from_slice(&page)
                .map_err(|_| ClientError::Nonsense("not a list of referrers"))?;
            all.extend(manifests.into_iter().map(|referrer| referrer.digest));
            next = link.filter(|_| all.len() <= limit);
        }
        Ok(all)
    }

    /// Like [`check_copies`](Self::check_copies).
    pub(crate) async fn check_attachments(
        &self,
        (from, to): (&RepositoryName, &RepositoryName),
        attachments: &[&Attachment],
        checked: &mut Checked,
    ) -> Result<(), ClientError> {
        let counted = checked.counted.entry(to.clone()).or_default();
        for attachments in attachments.chunks(COPIES_PER_COMMIT) {
            let mut check = Check::new(from.clone(), checked.growth.clone());
            let mut contents = BTreeSet::new();
            for attachment in attachments {
                if let Some((tag, _)) = &attachment.tag {
                    check.tags.insert(tag.clone(), attachment.digest);
                } else {
                    check.untagged.insert(attachment.digest);
                }
                contents.insert(attachment.digest);
                contents.extend(attachment.blobs.iter().copied());
            }
            check.brings_attachments = true;
            check.counted = contents.intersection(counted).copied().collect();
            checked.growth = self.check(to, &check).await?;
            if !checked.growth.is_empty() {
                counted.extend(contents);
            }
        }
        Ok(())
    }

    pub(crate) async fn copy_attachment(
        &self,
        (from, to): (&RepositoryName, &RepositoryName),
        attachment: &Attachment,
    ) -> Result<(), ClientError> {
        let by_digest = Reference::Digest(attachment.digest);
        let Some((_, manifest, content)) = self.manifest_as_pushed(from, &by_digest).await? else {
            return Err(ClientError::Conflict { message: format!("{from} no longer has {by_digest}") });
        };
        for blob in &attachment.blobs {
            self.mount(from, to, blob).await?;
        }
        let (reference, precondition) = match &attachment.tag {
            Some((tag, precondition)) => (Reference::Tag(tag.clone()), *precondition),
            None => (by_digest, Precondition::Anything),
        };
        let encoded = EncodedManifest { media_type: manifest.media_type().as_str(), content };
        self.put_manifest(to, &reference, encoded, precondition).await.map(drop)
    }
}
