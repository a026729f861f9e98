//! The layout of a core's data directory.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use gossamer_disk::Format;

/// Covers the layout and every file without a version of its own.
const FORMAT: Format = Format::new("the core's data directory", 1);

/// Only the core's own user has access, because the directory contains keys and tokens.
const MODE: u32 = 0o700;

/// The paths within one data directory.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    root: PathBuf,
}

// === impl Layout ===

impl Layout {
    /// Creates the directory if it is missing, accessible to its owner only. Refuses that of a newer release.
    pub(crate) fn open(root: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(MODE).create(root)?;
        FORMAT.open_directory(root)?;
        Ok(Self { root: root.to_owned() })
    }

    /// Creates nothing.
    pub(crate) fn at(root: &Path) -> io::Result<Self> {
        FORMAT.check_directory(root)?;
        Ok(Self { root: root.to_owned() })
    }

    /// What a backup has besides the identity and the registry.
    pub(crate) fn state(&self) -> Vec<PathBuf> {
        let paths = [
            Self::format,
            Self::cluster,
            Self::cluster_port,
            Self::announcements,
            Self::rollouts,
            Self::admin_token,
            Self::other_admin_tokens,
            Self::generation,
        ];
        paths.map(|path| path(self)).into()
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// The version of [`FORMAT`].
    fn format(&self) -> PathBuf {
        self.root.join("format")
    }

    /// CA key and certificate, node key and chain, token ledger.
    pub(crate) fn identity(&self) -> PathBuf {
        self.root.join("identity")
    }

    /// The members known from the last run.
    pub(crate) fn cluster(&self) -> PathBuf {
        self.root.join("cluster")
    }

    /// The port of the last run, if the configuration does not set one.
    pub(crate) fn cluster_port(&self) -> PathBuf {
        self.root.join("cluster.port")
    }

    /// Blobs, uploads and the catalog.
    pub(crate) fn registry(&self) -> PathBuf {
        self.root.join("registry")
    }

    /// Verified announcements.
    pub(crate) fn announcements(&self) -> PathBuf {
        self.root.join("announcements")
    }

    /// The versions of plugins that operators chose.
    pub(crate) fn rollouts(&self) -> PathBuf {
        self.root.join("rollouts.json")
    }

    /// The administrator's token.
    pub(crate) fn admin_token(&self) -> PathBuf {
        self.root.join("admin.token")
    }

    /// The hashes of the admin tokens of other cores.
    pub(crate) fn other_admin_tokens(&self) -> PathBuf {
        self.root.join("admin.others.json")
    }

    /// The number of this core's run.
    pub(crate) fn generation(&self) -> PathBuf {
        self.root.join("generation")
    }
}
