//! Backs up and restores a core: its registry, and the files of its data directory that make it this core.
//!
//! Everything here blocks, and needs a thread of a tokio runtime that may.

use std::fs::{self, DirBuilder};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Component, Path, PathBuf};

use gossamer_disk::Readers;
use gossamer_identity::{Authority, KeyError, NodeKey, Pin};
use gossamer_registry::backup::CoreState;
pub use gossamer_registry::backup::{Attachments, BackupError, SnapshotEntry, Target};
pub use gossamer_registry::backup::{
    BackupReport, Snapshot, SnapshotInfo, VerifyReport, VersionFile, snapshots,
};
pub use gossamer_registry::backup::{Recipients, SavedKeys, SavedSecrets, UNVERIFIED_RECIPIENT};
pub use gossamer_registry::{Progress, ProgressCallback};
use gossamer_registry::{RelocationError, RelocationReport};
use gossamer_server_resources::resources::{self, Withdrawals};
pub use gossamer_server_resources::resources::{RecordedGuards, repository_of_record, sections_of_record};
use serde::Serialize;

use crate::layout::Layout;
use crate::settings::Settings;

/// How often the identity is read until it is the same twice. A rotation changes several of its files.
const READS_MAX: usize = 50;

/// The attachment that has all others, encrypted. A release that knows none refuses a name with this slash, where it
/// would otherwise restore a core without its keys.
pub const ENCRYPTED: &str = "/encrypted.age";

/// Beside [`ENCRYPTED`], the certificates in it. Another core that takes both over can then tell when they are outdated.
const CERTIFICATES: &str = "/certificates.crt";

/// Beside an [`ENCRYPTED`] that was taken over from another core, the files that are always this core's, encrypted.
pub const OWN_ENCRYPTED: &str = "/own.age";

/// What becomes of a core's secrets in a snapshot. They are never stored in clear.
pub enum Secrets<'a> {
    Encrypted(Encryption<'a>),
    /// There is no recipient, and none is made: the core keeps no state, or the target has one that it has not recorded.
    NoRecipient,
    /// No key could be made.
    LeftOut,
}

/// How the content of [`ENCRYPTED`] is made.
pub struct Encryption<'a> {
    /// Takes the core's files, and whether to add the configuration.
    pub encrypt: Box<dyn Fn(Attachments, bool) -> io::Result<Vec<u8>> + 'a>,
    pub recipients: Recipients,
    /// Whether the command has named them.
    pub is_requested: bool,
    /// Whether a file that it should add could not be read.
    pub lacks_files: bool,
}

/// What a restore brings back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// Everything, into an empty catalog and an empty store.
    All,
    /// Everything, into an empty catalog and the bucket that the registry had.
    ReusingStore,
    /// The data directory without the registry.
    Identity,
}

/// What has become of the access in a restored registry. Each line names a resource, or the owner of tokens.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoredAccess {
    /// It was withdrawn after the backup, and stays so.
    WithdrawnAgain(Vec<String>),
    /// The data directory has no record of withdrawals, so all this is as it was at the backup.
    Unchecked(Vec<String>),
}

/// What a restore did.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct RestoreReport {
    pub snapshot: SnapshotInfo,
    /// False if the data directory still had the core's identity, which is newer and was kept, or if the snapshot has none.
    pub identity: bool,
    pub registry: Option<RelocationReport>,
    /// Files that the configuration names, and that do not exist.
    pub missing: Vec<PathBuf>,
    /// Files that the configuration names, and that were kept although the snapshot has other content for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<PathBuf>,
    /// Neither the data directory nor the snapshot gave the core its keys, so the catalog belongs to no mesh any more.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_secrets: bool,
    /// Then this core founds one, since it has no root and no join token in its configuration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub founds_mesh: bool,
    /// This core has joined the one with the root key, and needs it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_root_key: bool,
}

/// Why a core was not backed up or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error(
        "no core has run in {0}; correct `data`, and run this on the core's machine. Only cores with `registry.postgres` \
         and `ca` can be backed up from elsewhere"
    )]
    NoCore(PathBuf),
    #[error("{0} is the data directory of another core; move it away, or name an empty one in `data`")]
    OtherCore(PathBuf),
    #[error("the backup is of the core {core}, but the configuration names the mesh {mesh}; correct `mesh`")]
    OtherMesh { core: String, mesh: String },
    #[error(
        "the catalog is not empty, and a restore replaces nothing. Stop the cores, and move the data directory away or \
         name an empty database. If only the data directory is lost, add `--identity-only`; for a single repository, use \
         `--repository` with a running core"
    )]
    Occupied,
    #[error(
        "the restore point has no identity. If its cores were given their root, name that root in `ca`, and start the \
         core. Otherwise `gossamer adopt catalog` founds a new mesh"
    )]
    NoIdentity,
    #[error(
        "the core's keys in this restore point are encrypted; name the file with the secret key in `--age-key`. If that \
         key is lost and the catalog is not, `gossamer adopt catalog` founds a new mesh"
    )]
    Encrypted,
    #[error(
        "this core lacks the root key, so an encrypted restore point would lack it too; back up the core that holds it"
    )]
    NoRootKey,
    #[error("cannot read the core's key; run this as the core's user")]
    Key(#[from] KeyError),
    #[error(transparent)]
    Backup(#[from] BackupError),
}

impl Settings {
    /// Whether this core can do without a lasting disk: it makes its identity from the root, shares its stores, and has
    /// no accounts or TLS key in its data directory.
    pub fn is_diskless(&self) -> bool {
        self.ca.is_some() && self.registry.postgres.is_some() && self.files_in_data().is_empty()
    }

    /// The mesh of the core in the data directory. `None` if no core has an authority there that this user can read.
    pub fn present_mesh(&self) -> Option<String> {
        let identity = Layout::at(&self.data).ok()?.identity();
        self.authority(&identity).ok()??;
        self.mesh_id(&identity).ok()
    }

    /// Adds a snapshot of this core, which may run, to `target`. If it is whole, only the newest `keep` remain.
    pub fn back_up(
        &self,
        target: &Target,
        keep: Option<NonZeroUsize>,
        secrets: &Secrets<'_>,
        on_progress: &ProgressCallback,
    ) -> Result<BackupReport, Error> {
        let layout = Layout::at(&self.data).map_err(BackupError::at(&self.data))?;
        let (name, attachments) = match self.core(&layout)? {
            Some(core) => {
                (core, read_state(&layout, self.files_in_data()).map_err(BackupError::at(&self.data))?)
            }
            // Such cores make their identities from the root, so none has to be kept.
            None if self.ca.is_some() && self.registry.postgres.is_some() => {
                (format!("{}/any", self.mesh), Attachments::new())
            }
            None => return Err(Error::NoCore(self.data.clone())),
        };
        let authority = self.authority(&layout.identity()).ok().flatten();
        let lacks_root = self.ca.is_none() && !authority.as_ref().is_some_and(Authority::is_root);
        let stores = self.stores(&layout);
        let saved = match secrets {
            Secrets::Encrypted(encryption) if encryption.is_requested && lacks_root => {
                return Err(Error::NoRootKey);
            }
            Secrets::Encrypted(encryption) => SavedSecrets {
                keys: encryption.keys(target, &stores, lacks_root)?,
                recipients: Some(encryption.recipients.clone()),
            },
            Secrets::NoRecipient => SavedSecrets { keys: SavedKeys::Plain, recipients: None },
            Secrets::LeftOut => SavedSecrets { keys: SavedKeys::LeftOut, recipients: None },
        };
        let core = CoreState {
            name: &name,
            attachments: &attachments,
            lacks_root,
            secrets: &saved,
            seal: &|files| secrets.seal(files, &layout),
            is_of_identity: &|name| {
                [ENCRYPTED, CERTIFICATES].contains(&name)
                    || layout
                        .state()
                        .into_iter()
                        .chain([layout.identity()])
                        .any(|own| layout.root().join(name).starts_with(own))
            },
            is_outdated: &|files| authority.as_ref().is_some_and(|authority| !has_roots(files, authority)),
        };
        Ok(target.back_up(&stores, core, keep, on_progress)?)
    }

    /// Hashes all that the registry of this core has. The core may run.
    pub fn verify(&self, on_progress: &ProgressCallback) -> Result<VerifyReport, Error> {
        let layout = Layout::at(&self.data).map_err(BackupError::at(&self.data))?;
        if self.registry.postgres.is_none() && self.core(&layout)?.is_none() {
            return Err(Error::NoCore(self.data.clone()));
        }
        Ok(self.stores(&layout).verify(on_progress)?)
    }

    /// Restores a snapshot to the places that this configuration names. If it is interrupted, the same call continues.
    pub fn restore(
        &self,
        snapshot: Snapshot,
        scope: Scope,
        on_progress: ProgressCallback,
    ) -> Result<RestoreReport, Error> {
        let files = snapshot.attachments()?;
        self.restore_with(snapshot, files, scope, on_progress)
    }

    /// Like [`restore`](Self::restore), with the snapshot's attachments, in which [`ENCRYPTED`] may have been replaced.
    pub fn restore_with(
        &self,
        snapshot: Snapshot,
        mut files: Attachments,
        scope: Scope,
        on_progress: ProgressCallback,
    ) -> Result<RestoreReport, Error> {
        if !snapshot.core().starts_with(&format!("{}/", self.mesh)) {
            return Err(Error::OtherMesh { core: snapshot.core().to_owned(), mesh: self.mesh.to_string() });
        }
        let is_encrypted = files.remove(ENCRYPTED).is_some();
        files.remove(OWN_ENCRYPTED);
        files.remove(CERTIFICATES);
        if files.is_empty() && !is_encrypted && scope == Scope::Identity {
            return Err(Error::NoIdentity);
        }
        let layout = Layout::open(&self.data).map_err(BackupError::at(&self.data))?;
        let has_identity = files.keys().any(|name| layout.root().join(name).starts_with(layout.identity()));
        let has_authority = !matches!(self.authority(&layout.identity()), Ok(None));
        let has_run = layout.generation().exists();
        let is_same = self.core(&layout)?.is_some_and(|core| core == snapshot.core());
        let is_other = has_authority && !is_same;
        let is_member = has_authority && (is_same || self.is_in_mesh_of(&snapshot, &layout)?);
        let lacks_secrets = !has_identity && !is_member;
        // `init` founds a mesh, which has no registry to lose before its core has run.
        let may_use_other = scope != Scope::Identity && (is_member || (lacks_secrets && !has_run));
        if is_other && !may_use_other {
            return Err(Error::OtherCore(self.data.clone()));
        }
        let is_whole = has_run && matches!(self.authority(&layout.identity()), Ok(Some(_)));
        // A restore with the key was interrupted if the data directory has a part of this core's identity.
        let needs_key = scope == Scope::Identity || (has_authority && self.ca.is_none());
        if is_encrypted && !is_whole && !is_other && needs_key {
            return Err(Error::Encrypted);
        }
        if lacks_secrets {
            snapshot.leave_mesh()?;
        }
        let writes_identity = !is_whole && !is_other && !files.is_empty();
        let info = snapshot.info().clone();
        // What the operator has put back already may be newer.
        let kept = self.files_in_data().into_iter().filter_map(|name| {
            let path = Some(layout.root().join(&name)).filter(|path| path.exists())?;
            let saved = files.remove(&name.display().to_string())?;
            (fs::read(&path).ok() != Some(saved)).then_some(path)
        });
        let kept = kept.collect();
        let write = || {
            if writes_identity {
                write_state(&layout, &files).map_err(BackupError::at(&self.data))
            } else {
                Ok(())
            }
        };
        let registry = match scope {
            Scope::Identity => write().map(|()| None),
            Scope::All | Scope::ReusingStore => snapshot
                .restore(&self.stores(&layout), scope == Scope::ReusingStore, on_progress, write)
                .map(Some),
        };
        if matches!(registry, Err(BackupError::Restore(RelocationError::Occupied))) {
            return Err(Error::Occupied);
        }
        Ok(RestoreReport {
            snapshot: info,
            identity: writes_identity && has_identity,
            registry: registry?,
            missing: self.missing_files(),
            kept,
            lacks_secrets,
            founds_mesh: lacks_secrets && self.ca.is_none() && self.join_file.is_none(),
            lacks_root_key: self.ca.is_none()
                && matches!(self.authority(&layout.identity()), Ok(Some(own)) if !own.is_root()),
        })
    }

    /// Keeps clean-ups from the content of a restored registry, and takes from it the access that was withdrawn since its
    /// backup. The core must be stopped.
    pub async fn finish_restore(&self) -> Result<RestoredAccess, resources::Error> {
        let layout = Layout::open(&self.data).map_err(gossamer_registry::Error::from)?;
        let registry = self.stores(&layout).open().await?;
        let finishing = async {
            registry.mark_all_restored().await?;
            match Withdrawals::in_data(&self.data).apply(&registry).await? {
                Some(concerned) => Ok(RestoredAccess::WithdrawnAgain(concerned)),
                None => resources::grants(&registry).await.map(RestoredAccess::Unchecked),
            }
        };
        let access = finishing.await;
        registry.close().await;
        access
    }

    /// Whether the core in this data directory can serve the snapshot's registry as it is.
    fn is_in_mesh_of(&self, snapshot: &Snapshot, layout: &Layout) -> Result<bool, BackupError> {
        Ok(snapshot.mesh()?.is_some_and(|mesh| self.mesh_id(&layout.identity()).is_ok_and(|own| own == mesh)))
    }

    /// The mesh and the node id of the core in this data directory.
    fn core(&self, layout: &Layout) -> Result<Option<String>, KeyError> {
        Ok(NodeKey::load(&layout.identity())?.map(|key| format!("{}/{}", self.mesh, key.node())))
    }
}

impl Secrets<'_> {
    fn seal(&self, files: Attachments, layout: &Layout) -> io::Result<Attachments> {
        let (mut sealed, clear): (Attachments, Attachments) =
            files.into_iter().partition(|(name, _)| [ENCRYPTED, CERTIFICATES].contains(&name.as_str()));
        let Self::Encrypted(Encryption { encrypt, .. }) = self else { return Ok(sealed) };
        if sealed.is_empty() {
            let mut certificates = Vec::new();
            for (name, content) in &clear {
                if name.ends_with(".crt") && layout.root().join(name).starts_with(layout.identity()) {
                    certificates.extend_from_slice(content);
                }
            }
            sealed.insert(CERTIFICATES.to_owned(), certificates);
            sealed.insert(ENCRYPTED.to_owned(), encrypt(clear, true)?);
        } else if !clear.is_empty() {
            sealed.insert(OWN_ENCRYPTED.to_owned(), encrypt(clear, false)?);
        }
        Ok(sealed)
    }
}

impl Encryption<'_> {
    fn keys(
        &self,
        target: &Target,
        stores: &gossamer_registry::Config,
        lacks_root: bool,
    ) -> Result<SavedKeys, BackupError> {
        if !self.lacks_files {
            return Ok(SavedKeys::Encrypted);
        }
        // Backups that have worked without the configuration must not begin to fail for it.
        let has_done_without = match target.newest_secrets()? {
            Some(newest) => !matches!(newest.keys, SavedKeys::Encrypted | SavedKeys::Incomplete),
            None => stores.was_backed_up()?,
        };
        // A core without the root key stores the configuration of the one that has it.
        let is_tolerated = lacks_root || (has_done_without && !self.is_requested);
        Ok(if is_tolerated { SavedKeys::Partial } else { SavedKeys::Incomplete })
    }
}

/// Whether the files have the certificates of all roots that are trusted now.
fn has_roots(files: &Attachments, authority: &Authority) -> bool {
    let certificates = files.iter().filter(|(name, _)| name.ends_with(".crt"));
    let pins: Vec<_> =
        certificates.filter_map(|(_, pem)| Pin::all_in(str::from_utf8(pem).ok()?)).flatten().collect();
    authority.roots().iter().all(|root| Pin::of(root).is_ok_and(|pin| pins.contains(&pin)))
}

fn read_state(layout: &Layout, named: Vec<PathBuf>) -> io::Result<Attachments> {
    let read = |paths: &[PathBuf]| {
        let mut files = Attachments::new();
        paths.iter().try_for_each(|path| read_tree(layout.root(), path, &mut files)).map(|()| files)
    };
    for _ in 0..READS_MAX {
        let mut files = read(&[layout.identity()])?;
        if files == read(&[layout.identity()])? {
            let named = named.into_iter().map(|name| layout.root().join(name));
            files.extend(read(&Vec::from_iter(named.chain(layout.state())))?);
            return Ok(files);
        }
    }
    Err(io::Error::other("the identity changes without a pause; try again"))
}

fn read_tree(root: &Path, path: &Path, files: &mut Attachments) -> io::Result<()> {
    let read = if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| read_tree(root, &entry?.path(), files))
    } else {
        let name = path.strip_prefix(root).map_err(io::Error::other)?.display().to_string();
        fs::read(path).map(|content| drop(files.insert(name, content)))
    };
    // The core replaces and removes files meanwhile.
    read.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Keys come first and the generation last, so that the next attempt recognises an unfinished directory as its own.
fn write_state(layout: &Layout, files: &Attachments) -> io::Result<()> {
    let mut files: Vec<_> = files.iter().collect();
    files.sort_by_key(|(name, _)| (layout.root().join(name) == layout.generation(), !name.ends_with(".key")));
    for (name, content) in files {
        if !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(io::Error::other(format!(
                "the restore point has a file outside the data directory, {name:?}"
            )));
        }
        let path = layout.root().join(name);
        DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(layout.root()))?;
        gossamer_disk::replace(&path, content, Readers::Owner)?;
    }
    Ok(())
}
