//! The data directory of a plugin process: its lock, its generation and the paths in it.

use std::fs::{self, File, TryLockError};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use gossamer_disk::{Format, Readers};
use gossamer_identity::JoinToken;
use gossamer_oci::PluginName;
use gossamer_wire::Generation;

use crate::Options;

/// Covers the layout, the generation and the remembered members.
const FORMAT: Format = Format::new("the plugin's data directory", 1);

/// Locked by the process that uses the directory. The kernel releases the lock however the process ends.
const LOCK: &str = "lock";

/// Counts how often the directory was opened.
const GENERATION: &str = "generation";

/// The data directory, for as long as this process uses it.
#[derive(Debug)]
pub(crate) struct Home {
    directory: PathBuf,
    generation: Generation,
    _lock: File,
}

/// Where the process listens: TCP for requests, UDP for the cluster.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) listen: SocketAddr,
    pub(crate) bind: SocketAddr,
}

/// Why the data directory or its content cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    #[error("cannot use {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("another process uses {}", .0.display())]
    InUse(PathBuf),
    #[error("{} does not hold a number", .0.display())]
    Malformed(PathBuf),
    #[error("cannot read the join token")]
    Token(#[from] gossamer_identity::InvalidJoinToken),
}

// === impl Home ===

impl Home {
    /// Creates the directory if needed, locks it for this process and begins its next generation.
    pub(crate) fn open(plugin: &PluginName, options: &Options) -> Result<Self, HomeError> {
        let directory = options.data.clone().unwrap_or_else(|| format!("gossamer-{plugin}").into());
        Self::at(&directory)
    }

    /// The same, for a given directory.
    pub(crate) fn at(directory: &Path) -> Result<Self, HomeError> {
        let directory = directory.to_owned();
        fs::create_dir_all(&directory).map_err(at(&directory))?;
        let path = directory.join(LOCK);
        let lock = File::create(&path).map_err(at(&path))?;
        match lock.try_lock() {
            Ok(()) => FORMAT.open_directory(&directory).map_err(at(&directory))?,
            Err(TryLockError::WouldBlock) => return Err(HomeError::InUse(directory)),
            Err(TryLockError::Error(source)) => return Err(HomeError::File { path, source }),
        }
        let generation = next_generation(&directory)?;
        Ok(Self { directory, generation, _lock: lock })
    }

    /// The current generation of this directory, which is already on disk.
    pub(crate) fn generation(&self) -> Generation {
        self.generation
    }

    pub(crate) fn identity(&self) -> PathBuf {
        self.directory.join("identity")
    }

    pub(crate) fn cluster(&self) -> PathBuf {
        self.directory.join("cluster")
    }

    pub(crate) fn database(&self) -> PathBuf {
        self.directory.join("plugin.db")
    }

    /// The plugin's own directory, created if missing.
    pub(crate) fn plugin(&self) -> Result<PathBuf, HomeError> {
        let directory = self.directory.join("plugin");
        fs::create_dir_all(&directory).map_err(at(&directory))?;
        Ok(directory)
    }

    /// The join token, if the options name one.
    ///
    /// A missing or blank token file is not an error: it may be deleted once it has been used, and systemd then passes a
    /// blank one.
    pub(crate) fn token(&self, options: &Options) -> Result<Option<JoinToken>, HomeError> {
        let text = match (&options.join, &options.join_file) {
            (Some(text), _) => Some(text.clone()),
            (None, Some(path)) => read(path)?,
            (None, None) => None,
        };
        let text = text.filter(|text| !text.trim().is_empty());
        Ok(text.map(|text| text.trim().parse()).transpose()?)
    }
}

// === impl Addresses ===

impl Addresses {
    /// As the options say, otherwise free ports on the address that leads to the cores.
    pub(crate) fn new(options: &Options, cores: &[SocketAddr]) -> Self {
        let free = SocketAddr::new(cores.iter().find_map(outward).unwrap_or(Ipv4Addr::LOCALHOST.into()), 0);
        let listen = match options.listen {
            // The announced address must be one that others can dial.
            Some(listen) if listen.ip().is_unspecified() => SocketAddr::new(free.ip(), listen.port()),
            Some(listen) => listen,
            None => free,
        };
        Self { listen, bind: options.bind.unwrap_or(free) }
    }
}

/// Our own address on the route to `core`. Connecting a UDP socket sends nothing.
fn outward(core: &SocketAddr) -> Option<IpAddr> {
    let any = if core.is_ipv4() { IpAddr::from([0; 4]) } else { IpAddr::from([0; 16]) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(core).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// The generation of the last process that used this directory; zero if there was none.
pub(crate) fn last_generation(directory: &Path) -> Result<Generation, HomeError> {
    let path = directory.join(GENERATION);
    let last = match read(&path)? {
        Some(text) => text.trim().parse().map_err(|_| HomeError::Malformed(path))?,
        None => 0,
    };
    Ok(Generation::new(last))
}

/// Increments the counter and syncs it to disk before it is used.
fn next_generation(directory: &Path) -> Result<Generation, HomeError> {
    let generation = last_generation(directory)?.next();
    replace(directory, GENERATION, &format!("{generation}\n"))?;
    Ok(generation)
}

fn read(path: &Path) -> Result<Option<String>, HomeError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(HomeError::File { path: path.to_owned(), source }),
    }
}

fn replace(directory: &Path, name: &str, text: &str) -> Result<(), HomeError> {
    let path = directory.join(name);
    gossamer_disk::replace(&path, text.as_bytes(), Readers::ByUmask).map_err(at(&path))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> HomeError {
    let path = path.to_owned();
    |source| HomeError::File { path, source }
}

#[cfg(test)]
mod tests;
