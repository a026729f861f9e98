//! The metadata of a sync. It is published byte for byte, with the upstream's signature, unless a location in it would
//! lead clients away from the mirror.

use std::collections::BTreeMap;
use std::io::BufWriter;

use axum::body::Body;
use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use gossamer_egress::{DOWNLOADS_MAX, Fetch};
use gossamer_sdk::{BodyReader, Descriptor, Digest, PluginError, Reference};
use time::OffsetDateTime;
use tokio_util::io::ReaderStream;

use super::SyncRun;
use crate::event::REPOMD_TAG;
use crate::media_types::REPOMD_SIGNATURE_TYPE;
use crate::mirror::download::{Wanted, fetch};
use crate::mirror::index::{self, Listed};
use crate::mirror::relocate;
use crate::publish::{self, PUBLIC_KEY_FILE, PUBLIC_KEY_TYPE};
use crate::published;
use crate::repomd::{self, Blob, Documents, Record};

/// The annotation that says whether the upstream has signed its metadata. Without it, the published signature does.
const SIGNED: &str = "dev.gossamer.yum.upstream-signed";

/// What the upstream has, stored but not published.
pub(super) struct Metadata {
    document: Bytes,
    signature: Option<Bytes>,
    /// With their checksums in their names.
    records: Vec<Record>,
    /// The same files under the upstream's names.
    pub(super) layers: Vec<Descriptor>,
    is_in_repodata: bool,
    /// Whether the signature, or the lack of one, is known to belong to the document.
    pub(super) is_paired: bool,
}

/// What is to be published.
pub(super) enum Prepared {
    Original(Documents, Vec<Descriptor>),
    Rewritten { records: Vec<Record>, is_signed: bool },
}

impl Metadata {
    pub(super) fn primary(&self) -> Result<Digest, &'static str> {
        let primary = self.records.iter().find(|record| record.kind == "primary");
        primary.map(|record| record.id).ok_or("the upstream's repomd.xml names no primary list")
    }
}

impl SyncRun<'_> {
    pub(super) async fn fetch_metadata(&self) -> Result<Metadata, PluginError> {
        let (document, signature) = self.upstream.repomd().await?;
        self.verify(&document, signature.as_ref()).await?;
        let is_paired = self.earlier.is_some()
            && match signature {
                Some(_) if self.plan.keys.is_some() => true,
                None if !self.must_be_signed().await? => true,
                Some(_) | None => self.upstream.changed(Fetch::PATIENT).await?.is_none(),
            };
        let listed = index::files(&document)
            .map_err(|error| format!("cannot use the upstream's repomd.xml: {error}"))?;
        let is_in_repodata = listed
            .iter()
            .all(|(_, file)| file.location.inside() == Some(format!("repodata/{}", file.location.name())));
        let files =
            stream::iter(listed).map(|(kind, file)| self.fetch_record(kind, file)).buffered(DOWNLOADS_MAX);
        let (records, layers) = files.try_collect::<Vec<_>>().await?.into_iter().unzip();
        Ok(Metadata { document, signature, records, layers, is_in_repodata, is_paired })
    }

    async fn fetch_record(
        &self,
        kind: String,
        Listed { location, checksum, size }: Listed,
    ) -> Result<(Record, Descriptor), PluginError> {
        let to = (&self.mirrors.context.registry, self.repository.metadata());
        let (id, size) =
            fetch(&self.upstream, to, Wanted { location: &location, checksum: Some(&checksum), size }, None)
                .await?;
        // Types become part of a media type, where nearly everything is allowed.
        let plain = |text: &str| {
            text.replace(|letter: char| !letter.is_ascii_alphanumeric() && !"_.-".contains(letter), "_")
        };
        let kind = if kind.is_empty() { "unknown".to_owned() } else { plain(&kind) };
        let record = Record { kind, id, size, file: plain(location.name()), time: OffsetDateTime::now_utc() };
        let layer =
            repomd::named(record.layer()?.media_type.as_str(), (id, size), location.name().to_owned())?;
        Ok((record, layer))
    }

    /// Verifies the document on which everything else relies. An attacker who can remove the signature could change the
    /// rest, too.
    async fn verify(&self, document: &Bytes, signature: Option<&Bytes>) -> Result<(), PluginError> {
        match (&self.plan.keys, signature) {
            (Some(keys), Some(signature)) => Ok(keys
                .verify_document(signature, document)
                .map_err(|error| format!("repomd.xml: {error}"))?),
            (Some(_), None) if self.must_be_signed().await? => {
                Err("repomd.xml is not signed; if that is intended, set signed_metadata to false".into())
            }
            // Without it, the mirror would be of no use to clients that verify it.
            (None, None) if self.must_be_signed().await? => match self.upstream.refusal("repodata/repomd.xml.asc").await? {
                Some(status) => Err(format!("the upstream answered {status} for repomd.xml.asc; to do without it, set signed_metadata to false").into()),
                None => Ok(()),
            },
            (Some(_), None) | (None, _) => Ok(()),
        }
    }

    async fn must_be_signed(&self) -> Result<bool, PluginError> {
        if let Some(said) = self.plan.properties.signed_metadata {
            return Ok(said);
        }
        let shown = self
            .mirrors
            .context
            .registry
            .manifest(self.repository.metadata(), &Reference::Tag(REPOMD_TAG.parse()?))
            .await?;
        let Some((_, manifest)) = shown else { return Ok(false) };
        let has_signature =
            || manifest.layers().iter().any(|layer| layer.media_type == REPOMD_SIGNATURE_TYPE);
        Ok(manifest.annotations().get(SIGNED).map_or_else(has_signature, |said| said == "true"))
    }

    pub(super) async fn prepare(
        &self,
        metadata: &Metadata,
        is_relocated: bool,
    ) -> Result<Prepared, PluginError> {
        if is_relocated || !metadata.is_in_repodata {
            // These repeat the upstream's locations, or need more in `repomd.xml`. Clients do without them.
            let is_kept = |kind: &str| {
                !kind.ends_with("_db")
                    && !kind.ends_with("_zck")
                    && !["prestodelta", "deltainfo"].contains(&kind)
            };
            let mut records: Vec<_> =
                metadata.records.iter().filter(|record| is_kept(&record.kind)).cloned().collect();
            if let Some(primary) = records.iter_mut().find(|record| is_relocated && record.kind == "primary")
            {
                (primary.id, primary.size) = self.relocate(primary.id).await?;
                "primary.xml.gz".clone_into(&mut primary.file);
            }
            return Ok(Prepared::Rewritten { records, is_signed: metadata.signature.is_some() });
        }
        let put = |content| publish::put(&self.mirrors.context, self.repository, content);
        let (mut documents, mut layers) = (
            Documents { repomd: put(metadata.document.clone()).await?, signature: None },
            metadata.layers.clone(),
        );
        if let Some(signature) = metadata.signature.clone() {
            documents.signature = Some(put(signature).await?);
        }
        if let Some(key) = self.upstream.optional(&format!("repodata/{PUBLIC_KEY_FILE}")).await? {
            layers.push(repomd::named(PUBLIC_KEY_TYPE, put(key).await?, PUBLIC_KEY_FILE.to_owned())?);
        }
        Ok(Prepared::Original(documents, layers))
    }

    async fn relocate(&self, primary: Digest) -> Result<Blob, PluginError> {
        let context = &self.mirrors.context;
        let mut file = tempfile::tempfile_in(&context.directory)?;
        let to = BufWriter::new(file.try_clone()?);
        BodyReader::run(self.metadata_file(&primary).await?, |reader| relocate::rewrite(reader, to))
            .await??;
        std::io::Seek::rewind(&mut file)?;
        let content =
            Body::from_stream(ReaderStream::with_capacity(tokio::fs::File::from_std(file), 64 << 10));
        Ok(context.registry.push_blob(self.repository.metadata(), content).await?)
    }

    pub(super) async fn publish(&self, prepared: Prepared) -> Result<(), PluginError> {
        let context = &self.mirrors.context;
        Ok(match prepared {
            Prepared::Original(documents, layers) => {
                let present = published::shown(context, self.repository).await?;
                publish::publish_documents(
                    context,
                    self.repository,
                    (documents, layers),
                    BTreeMap::new(),
                    present,
                )
                .await
                .inspect(|()| self.mirrors.signer.forget(self.repository))
            }
            Prepared::Rewritten { records, is_signed } => {
                publish::publish_records(
                    context,
                    &self.mirrors.signer,
                    self.repository,
                    &records,
                    [(SIGNED.to_owned(), is_signed.to_string())].into(),
                )
                .await
            }
        }?)
    }
}
