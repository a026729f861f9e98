//! Files and directories of git repositories, fetched with the `git` program.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write as _};
use std::path::Path;
use std::process::Stdio;

use tar::{Archive, Builder, EntryType, Header};
use tokio::process::Command;

use crate::Error;
use crate::credentials::Credentials;

/// How much of git's error message is shown, in characters.
const SAID_MAX: usize = 500;

/// A path at a commit.
#[derive(Debug)]
pub(crate) struct Export {
    pub(crate) url: String,
    pub(crate) credentials: Option<Credentials>,
    /// A branch, tag or commit. The default branch if there is none.
    pub(crate) reference: Option<String>,
    /// The commit in the lock, which takes precedence.
    pub(crate) commit: Option<String>,
    /// A file, or a directory, which becomes an archive. `.` is the whole repository.
    pub(crate) path: String,
    /// For messages.
    pub(crate) place: String,
}

// === impl Export ===

impl Export {
    /// Writes the content to the file `to` and returns its commit.
    pub(crate) async fn run(self, to: &Path) -> Result<String, Error> {
        let scratch = tempfile::tempdir_in(to.parent().unwrap_or(Path::new(".")));
        let scratch = scratch.map_err(Error::files("write to", to))?;
        let repository = scratch.path().join("repository");
        let at = repository.display().to_string();
        self.git(&["init", "--quiet", "--bare", &at], &repository).await?;
        let commit = self.fetch(&repository).await?;
        let tar = scratch.path().join("tar");
        let output = format!("--output={}", tar.display());
        let mut archive = vec!["archive", "--format=tar", &output, &commit];
        if self.path != "." {
            archive.extend(["--", &self.path]);
        }
        self.git(&archive, &repository).await?;
        let (from, to, path) = (tar, to.to_owned(), self.path.clone());
        let packed = tokio::task::spawn_blocking(move || pack(&from, Path::new(&path), &to)).await;
        let packed = packed.unwrap_or_else(|error| Err(io::Error::other(error)));
        packed.map_err(|error| Error::unsuitable(&self.place, error))?;
        Ok(commit)
    }

    /// Fetches one commit without its history.
    async fn fetch(&self, repository: &Path) -> Result<String, Error> {
        let fetch = async |wanted: &str| {
            let options = ["fetch", "--quiet", "--depth=1", "--no-tags", "--end-of-options"];
            self.git(&[&options[..], &[&self.url, wanted]].concat(), repository).await
        };
        let name = self.reference.as_deref().unwrap_or("HEAD");
        match &self.commit {
            // Some servers offer only what a branch or tag points at.
            Some(commit) if fetch(commit).await.is_err() => fetch(name).await?,
            Some(_) => String::new(),
            None => fetch(name).await?,
        };
        let found = self.git(&["rev-parse", "--verify", "FETCH_HEAD^{commit}"], repository).await?;
        let found = found.trim().to_owned();
        match &self.commit {
            Some(commit) if *commit != found => {
                let reason = format!("the server no longer offers the commit {commit}; {name} is at {found}");
                Err(Error::unsuitable(&self.place, reason))
            }
            Some(_) | None => Ok(found),
        }
    }

    async fn git(&self, arguments: &[&str], repository: &Path) -> Result<String, Error> {
        let mut command = Command::new("git");
        command.args(arguments).env("GIT_DIR", repository).stdin(Stdio::null()).kill_on_drop(true);
        command.envs([
            ("GIT_TERMINAL_PROMPT", "0"),
            ("GIT_LITERAL_PATHSPECS", "1"),
            // Not `ext`, which runs commands.
            ("GIT_ALLOW_PROTOCOL", "file:git:http:https:ssh"),
            ("LC_ALL", "C"),
        ]);
        // Every user of the machine can read command lines, but not the environment.
        let header = self.credentials.as_ref().map(|credentials| {
            let credentials = match credentials {
                Credentials::Token(token) => {
                    Credentials::Password { user: "x-access-token".to_owned(), password: token.clone() }
                }
                Credentials::Password { .. } => credentials.clone(),
            };
            (format!("http.{}.extraHeader", self.url), format!("Authorization: {}", credentials.header()))
        });
        // A server that sends less than this many bytes per second for half a minute is given up.
        let slow = [("http.lowSpeedLimit", "1000"), ("http.lowSpeedTime", "30")];
        let settings = slow.map(|(key, value)| (key.to_owned(), value.to_owned())).into_iter().chain(header);
        let mut count = 0;
        for (number, (key, value)) in settings.enumerate() {
            command.env(format!("GIT_CONFIG_KEY_{number}"), key);
            command.env(format!("GIT_CONFIG_VALUE_{number}"), value);
            count = number + 1;
        }
        command.env("GIT_CONFIG_COUNT", count.to_string());
        let output = command.output().await.map_err(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                Error::NoGit(self.place.clone())
            } else {
                Error::files("run", Path::new("git"))(error)
            }
        })?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = String::from_utf8_lossy(&output.stderr).trim().chars().take(SAID_MAX).collect();
        Err(Error::Git { place: self.place.clone(), said })
    }
}

/// The directory that has everything in it. Unpacking drops one such directory, which must be none of the plugin's.
const OUTER: &str = "plugin";

/// Copies the file at `path`, or makes an archive of what is below it.
///
/// The archive is written here, because what `git archive` writes depends on git's version, and a digest must not.
fn pack(from: &Path, path: &Path, to: &Path) -> io::Result<()> {
    let mut archive = Archive::new(BufReader::new(File::open(from)?));
    let mut packed = Builder::new(BufWriter::new(File::create(to)?));
    for entry in archive.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        let kind = entry.header().entry_type();
        if name == path && kind.is_file() {
            drop(packed);
            io::copy(&mut entry, &mut File::create(to)?)?;
            return Ok(());
        }
        let name = if path == Path::new(".") { &name } else { name.strip_prefix(path).unwrap_or(&name) };
        if name.as_os_str().is_empty() || !(kind.is_file() || kind.is_symlink()) {
            continue;
        }
        let name = Path::new(OUTER).join(name);
        let mut header = Header::new_gnu();
        header.set_mode(if entry.header().mode()? & 0o111 == 0 { 0o644 } else { 0o755 });
        header.set_mtime(0);
        if kind.is_symlink() {
            header.set_entry_type(EntryType::Symlink);
            header.set_size(0);
            let target = entry.link_name()?.unwrap_or_default().into_owned();
            packed.append_link(&mut header, name, target)?;
        } else {
            header.set_size(entry.size());
            packed.append_data(&mut header, name, &mut entry)?;
        }
    }
    packed.into_inner()?.flush()
}
