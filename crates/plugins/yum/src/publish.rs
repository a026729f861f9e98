//! Publishing: stores the metadata of a repository as an artifact in the registry, from where cores serve it.

use std::collections::BTreeMap;
use std::io;

use axum::body::Body;
use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use gossamer_sdk::lifecycle::parts;
use gossamer_sdk::{ClientError, Context, Descriptor, Digest, Image, Manifest, Precondition, Tag};
use rusqlite::Connection;
use time::OffsetDateTime;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tracing::debug;

use crate::elements::{Codec, Member};
use crate::event::REPOMD_TAG;
use crate::media_types::REPOMD_CONFIG_TYPE;
use crate::metadata::List;
use crate::properties::Properties;
use crate::published::{PublishError, shown};
use crate::repomd::{self, Documents, Record};
use crate::repository::Repository;
use crate::signer::Signer;
use crate::table::chunks::{self, ChunkVersion};
use crate::table::{self, extras, repositories};

/// Chunks that are compressed concurrently. More would take processor time from pushes.
const COMPRESSED_AT_ONCE: usize = 2;

/// Parts of a list that may queue for the registry; each is a chunk of about 20 KB.
const PIECES_MAX: usize = 16;

type Piece = Result<Bytes, io::Error>;

/// The file under `repodata/` with the key that verifies `repomd.xml.asc`.
pub(crate) const PUBLIC_KEY_FILE: &str = "repomd.xml.key";
pub(crate) const PUBLIC_KEY_TYPE: &str = "application/pgp-keys";

/// The annotation of the manifest with a hash of the metadata's sources. It shows a new owner what the old one did not
/// publish before it stopped.
pub(crate) const CONTENTS: &str = "dev.gossamer.yum.contents";

/// Publishes the metadata of a repository. Afterwards it reflects every change that was counted before.
pub(crate) async fn publish(
    context: &Context,
    signer: &Signer,
    repository: &Repository,
) -> Result<(), PublishError> {
    let name = repository.clone();
    let progress = context.database.read(move |c| repositories::progress(c, &name)).await?;
    if !progress.is_behind() {
        return Ok(());
    }
    let found = Properties::read(context, repository).await?;
    let properties = found.map(|(_, properties)| properties).unwrap_or_default();
    if progress.is_deleted {
        withdraw(context, repository).await?;
    } else if !properties.mirror && !gossamer_sdk::lifecycle::is_snapshot(context, repository).await? {
        let renewed =
            gossamer_sdk::without_quota(renew(context, signer, repository, properties.compression)).await;
        // An undo during a deletion can take the mark `deleted` from a repository that is gone, and needs no metadata.
        if renewed.is_err() && !parts(context, repository).await.is_ok_and(|parts| parts.is_empty()) {
            return renewed;
        }
    } // otherwise the metadata is that of the upstream, or of the snapshot's source
    let (name, change) = (repository.clone(), progress.changes);
    context.database.write(move |c| repositories::published(c, &name, change)).await?;
    Ok(())
}

/// Counts a change if clients see something other than what is known here. Called once this instance has become the
/// owner and is up to date: the previous owner may have handled a change without publishing it before it stopped.
pub(crate) async fn compare(context: &Context, repository: &Repository) -> Result<(), PublishError> {
    let name = repository.clone();
    let progress = context.database.read(move |c| repositories::progress(c, &name)).await?;
    if progress.is_behind() || progress.is_compared {
        return Ok(());
    }
    let name = repository.clone();
    let known = context.database.read(move |c| table::contents(c, &name)).await?;
    let shown = shown(context, repository).await?;
    let shown = shown.as_ref().and_then(|(_, manifest)| manifest.annotations().get(CONTENTS));
    let (name, is_shown) = (repository.clone(), shown == known.as_ref());
    let write = move |c: &_| {
        if is_shown {
            repositories::published(c, &name, progress.changes)
        } else {
            repositories::changed(c, &name)
        }
    };
    Ok(context.database.write(write).await?)
}

/// Removes the metadata where there should be none.
async fn withdraw(context: &Context, repository: &Repository) -> Result<(), PublishError> {
    if let Some((manifest, _)) = shown(context, repository).await? {
        context.registry.delete_manifest(repository.metadata(), &manifest).await?;
    }
    Ok(())
}

async fn renew(
    context: &Context,
    signer: &Signer,
    repository: &Repository,
    codec: Codec,
) -> Result<(), PublishError> {
    // Otherwise each retry would store lists that are never published.
    signer.recheck(context, repository).await?;
    // Read before the lists are generated: changes made in the meantime are published again, at worst in vain.
    let name = repository.clone();
    let contents = context.database.read(move |c| table::contents(c, &name)).await?;
    compress_stale(context, repository, codec).await?;
    let now = OffsetDateTime::now_utc();
    let mut records = push_lists(context, (repository, codec), now).await?;
    let name = repository.clone();
    let extras = context.database.read(move |c| extras::list(c, &name)).await?;
    records.extend(extras.into_iter().map(Record::from));
    let annotations = contents.map(|contents| (CONTENTS.to_owned(), contents)).into_iter().collect();
    publish_records(context, signer, repository, &records, annotations).await
}

/// Writes a `repomd.xml` for files that the registry has, signs it if there is a key, and publishes it.
pub(crate) async fn publish_records(
    context: &Context,
    signer: &Signer,
    repository: &Repository,
    records: &[Record],
    annotations: BTreeMap<String, String>,
) -> Result<(), PublishError> {
    let document = Bytes::from(repomd::document(OffsetDateTime::now_utc(), records));
    let mut files = records.iter().map(Record::layer).collect::<Result<Vec<_>, _>>()?;
    let present = shown(context, repository).await?;
    let manifest = present.as_ref().map(|(_, manifest)| manifest);
    let mut signature = None;
    if let Some(signed) = signer.sign(repository, document.clone(), manifest).await? {
        signature = Some(put(context, repository, signed.signature.into()).await?);
        let key = put(context, repository, signed.public_key.into()).await?;
        files.push(repomd::named(PUBLIC_KEY_TYPE, key, PUBLIC_KEY_FILE.to_owned())?);
    }
    let repomd = put(context, repository, document).await?;
    publish_documents(context, repository, (Documents { repomd, signature }, files), annotations, present)
        .await
}

pub(crate) async fn put(
    context: &Context,
    repository: &Repository,
    content: Bytes,
) -> Result<repomd::Blob, ClientError> {
    let size = content.len() as u64;
    Ok((context.registry.if_exists().put_blob(repository.metadata(), content).await?, size))
}

/// Compresses the chunks that have changed.
async fn compress_stale(
    context: &Context,
    repository: &Repository,
    codec: Codec,
) -> Result<(), PublishError> {
    let name = repository.clone();
    let stale = context.database.read(move |c| chunks::stale(c, &name, codec)).await?;
    let compressing = stale.into_iter().map(|chunk| compress(context, chunk, codec));
    stream::iter(compressing).buffer_unordered(COMPRESSED_AT_ONCE).try_collect().await
}

async fn compress(context: &Context, chunk: ChunkVersion, codec: Codec) -> Result<(), PublishError> {
    let packed = context.database.read(move |c| chunks::elements(c, chunk)).await?;
    let compressed = tokio::task::spawn_blocking(move || Member::of(&packed, codec)).await;
    let member = compressed.map_err(io::Error::other)??;
    context.database.write(move |c| chunks::put_member(c, chunk, &member)).await?;
    Ok(())
}

/// Pushes the three lists, all from one snapshot.
async fn push_lists(
    context: &Context,
    (repository, codec): (&Repository, Codec),
    now: OffsetDateTime,
) -> Result<Vec<Record>, PublishError> {
    let (senders, receivers): (Vec<_>, Vec<_>) = List::ALL.iter().map(|_| mpsc::channel(PIECES_MAX)).unzip();
    let name = repository.clone();
    let reading = async {
        let sent = context.database.read(move |c| Ok(send_lists(c, (&name, codec), &senders))).await?;
        Ok::<_, PublishError>(sent?)
    };
    let pushing =
        List::ALL.into_iter().zip(receivers).map(async |(list, pieces): (_, mpsc::Receiver<Piece>)| {
            let content = Body::from_stream(ReceiverStream::new(pieces));
            let pushed = context.registry.if_exists().push_blob(repository.metadata(), content).await?;
            Ok::<_, PublishError>(Record::of_list((list, codec), pushed, now))
        });
    let ((), records) = futures::try_join!(reading, futures::future::try_join_all(pushing))?;
    Ok(records)
}

/// Assembles the lists from their compressed chunks. Stops early if the receivers are gone.
fn send_lists(
    connection: &Connection,
    (repository, codec): (&Repository, Codec),
    lists: &[mpsc::Sender<Piece>],
) -> Result<(), io::Error> {
    let send = |pieces: [Vec<u8>; 3]| {
        lists.iter().zip(pieces).all(|(list, piece)| list.blocking_send(Ok(piece.into())).is_ok())
    };
    let written = || {
        let packages = chunks::count(connection, repository).map_err(io::Error::other)?;
        let [primary, filelists, other] = List::ALL.map(|list| codec.text(&list.beginning(packages)));
        send([primary?, filelists?, other?]);
        chunks::walk(connection, repository, send).map_err(io::Error::other)?;
        let [primary, filelists, other] = List::ALL.map(|list| codec.text(list.end()));
        send([primary?, filelists?, other?]);
        Ok(())
    };
    written().inspect_err(|error: &io::Error| {
        // A truncated list must not look complete.
        for list in lists {
            list.blocking_send(Err(io::Error::other(error.to_string()))).ok();
        }
    })
}

/// Creates a manifest that publishes `repomd.xml` and all files that it lists at once, in place of `present`.
pub(crate) async fn publish_documents(
    context: &Context,
    repository: &Repository,
    (documents, files): (Documents, Vec<Descriptor>),
    annotations: BTreeMap<String, String>,
    present: Option<(Digest, Manifest)>,
) -> Result<(), PublishError> {
    let (registry, repodata) = (context.registry.if_exists(), repository.metadata());
    let tag: Tag = REPOMD_TAG.parse().map_err(io::Error::other)?;
    let (expected, manifest) = match &present {
        Some((digest, manifest)) => (Precondition::Only(*digest), Some(manifest)),
        None => (Precondition::Nothing, None),
    };
    let mut image = Image {
        config_media_type: REPOMD_CONFIG_TYPE.parse()?,
        layers: repomd::layers(documents, files, manifest, OffsetDateTime::now_utc())?,
        annotations,
    };
    let mut tagged = registry.put_image(repodata, &tag, &image, expected).await;
    // The loss of an earlier list must not hold back the new ones.
    if matches!(tagged, Err(ClientError::Refused { .. }))
        && registry.lost(repodata, None).await.is_ok_and(|lost| !lost.is_empty())
    {
        image.layers.retain(|layer| !layer.annotations.contains_key(repomd::SUPERSEDED));
        tagged = registry.put_image(repodata, &tag, &image, expected).await;
    }
    let tagged = tagged?;
    // This manifest includes the files of the previous one for as long as clients may request them.
    remove_replaced(context, repository, present.map(|(digest, _)| digest), tagged.manifest).await;
    Ok(())
}

/// Deletes the manifest that a tag pointed at before, next to the metadata: it is no longer needed.
async fn remove_replaced(
    context: &Context,
    repository: &Repository,
    replaced: Option<Digest>,
    present: Digest,
) {
    if let Some(old) = replaced.filter(|old| *old != present)
        && let Err(error) = context.registry.delete_manifest(repository.metadata(), &old).await
    {
        debug!(%repository, %error, "A replaced manifest stays in the registry");
    }
}
