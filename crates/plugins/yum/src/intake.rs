//! Inspecting a pushed package: its headers are fetched, and the rest only if it must be signed.

use std::io::{self, Read as _};
use std::sync::Arc;

use axum::body::{Body, BodyDataStream};
use futures::TryStreamExt as _;
use gossamer_sdk::budget::UPLOADS;
use gossamer_sdk::{ClientError, Context, Digest, RepositoryName};

use crate::elements::Packed;
use crate::event::Pushed;
use crate::facts;
use crate::metadata::{Elements, Stored};
use crate::package::{About, Package};
use crate::repomd::Blob;
use crate::repository::Repository;
use crate::rpm_file::{Inspection, NotAnRpm, RpmFile};
use crate::table::packages;
use gossamer_openpgp::{Keyring, NotTrusted};
use gossamer_sdk::BodyReader;

/// Bytes read at a time: the headers of most packages.
const PIECE_BYTES: usize = 32 * 1024;

/// A package, ready to be stored in the tables.
#[derive(Clone, Debug)]
pub(crate) struct Described {
    pub(crate) package: Package,
    pub(crate) elements: Packed,
}

/// Why a package cannot be added.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IntakeError {
    /// It never can be.
    #[error(transparent)]
    Refused(#[from] NotAnRpm),
    #[error(transparent)]
    NotTrusted(#[from] NotTrusted),
    #[error("the package's file is gone")]
    Gone,
    #[error("the registry does not return the package's file")]
    Registry(#[from] ClientError),
    #[error("the package cannot be read or described")]
    Read(#[from] io::Error),
}

// === impl IntakeError ===

impl IntakeError {
    /// Whether retrying is useless.
    pub(crate) fn is_final(&self) -> bool {
        match self {
            Self::Refused(_) | Self::Gone => true,
            Self::NotTrusted(error) => !matches!(error, NotTrusted::Interrupted(_)),
            Self::Registry(_) | Self::Read(_) => false,
        }
    }
}

/// Describes a package, by its headers unless it is known. If there are keys, it must be signed with one of them.
pub(crate) async fn describe(
    context: &Context,
    repository: &Repository,
    pushed: Pushed,
    keys: Option<Arc<Keyring>>,
) -> Result<Described, IntakeError> {
    if keys.is_none()
        && let Some(described) = recall(context, pushed.clone()).await?
    {
        return Ok(described);
    }
    let (part, blob) = (repository.content(), (pushed.id, pushed.size));
    inspect(context, (part, blob), keys, move |file, about| {
        let Pushed { file: name, id, size, time, .. } = &pushed;
        let elements =
            Elements::of(&file, Stored { name, id, size: *size, uploaded: *time }).map_err(NotAnRpm::from)?;
        Ok(Described { package: Package { about, pushed }, elements: Packed::new(&elements)? })
    })
    .await
}

/// The description that another repository has, as after a promotion. The same manifest means the same name and content.
async fn recall(context: &Context, pushed: Pushed) -> io::Result<Option<Described>> {
    let manifest = pushed.manifest;
    let adopt = move |(known, elements): (Package, Packed)| {
        let elements = elements.redated(known.pushed.time, pushed.time)?;
        // That was checked against the other repository's keys.
        let about = About { verified: false, signature: String::new(), ..known.about };
        Ok(Described { package: Package { pushed, about }, elements })
    };
    let found = context.database.read(move |c| Ok(packages::anywhere(c, &manifest)?.map(adopt))).await;
    found.map_err(io::Error::other)?.transpose()
}

/// Checks that a blob in any repository of the registry is a package that is signed with one of the keys.
pub(crate) async fn verify(
    context: &Context,
    blob: (&RepositoryName, Blob),
    keys: Arc<Keyring>,
) -> Result<About, IntakeError> {
    inspect(context, blob, Some(keys), |_, about| Ok(about)).await
}

/// Reads the headers of a stored blob, and its facts. If there are keys, it must be signed with one of them.
pub(crate) async fn about(
    context: &Context,
    blob: (&RepositoryName, Blob),
    keys: Option<Arc<Keyring>>,
) -> Result<(About, String), IntakeError> {
    inspect(context, blob, keys, |file, about| Ok((about, facts::of(&file)))).await
}

async fn inspect<T: Send + 'static>(
    context: &Context,
    (part, (id, size)): (&RepositoryName, Blob),
    keys: Option<Arc<Keyring>>,
    then: impl FnOnce(RpmFile, About) -> Result<T, IntakeError> + Send + 'static,
) -> Result<T, IntakeError> {
    let mut memory = UPLOADS.reserve(Inspection::USUAL_MEMORY_BYTES).await;
    let mut content = open(context, part, &id).await?;
    let mut inspection = Inspection::default();
    while !inspection.has_estimate() {
        let piece = content.try_next().await.map_err(io::Error::other)?;
        inspection.take(&piece.ok_or(NotAnRpm::Truncated)?)?;
    }
    let needed = inspection.memory_bytes();
    if needed > Inspection::USUAL_MEMORY_BYTES {
        // A download that waits would use up the window of a connection that others share, so it starts again.
        drop(content);
        drop(memory);
        inspection = Inspection::default();
        memory = UPLOADS.reserve(needed).await;
        content = open(context, part, &id).await?;
    }
    BodyReader::run(Body::from_stream(content), move |rest| {
        let _memory = memory;
        read(inspection, rest, size, keys.as_deref()).and_then(|(file, about)| then(file, about))
    })
    .await?
}

async fn open(context: &Context, part: &RepositoryName, id: &Digest) -> Result<BodyDataStream, IntakeError> {
    Ok(context.registry.blob(part, id).await?.ok_or(IntakeError::Gone)?.into_data_stream())
}

/// `content` is what follows the bytes that `inspection` has taken.
fn read(
    mut inspection: Inspection,
    mut content: BodyReader,
    size: u64,
    keys: Option<&Keyring>,
) -> Result<(RpmFile, About), IntakeError> {
    let mut piece = vec![0; PIECE_BYTES];
    let mut is_complete = inspection.take(&[])?;
    while !is_complete {
        let length = content.read(&mut piece)?;
        is_complete = length == 0 || inspection.take(piece.get(..length).unwrap_or_default())?;
    }
    let file = inspection.read()?;
    file.check_length(size)?;
    let mut about = About::of(&file);
    if let Some(keys) = keys {
        about.signature = file.verify(keys, inspection.beginning(), content)?;
        about.verified = true;
    }
    Ok((file, about))
}
