//! One connection to a daemon: the greeting, the login and the list.

use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use gossamer_egress::{Client, Login};
use gossamer_sdk::PluginError;
use md5::{Digest as _, Md5};
use percent_encoding::percent_decode_str;
use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use url::Url;

use super::wire::{Reader, frame, refusal, sort_key};
use crate::entry::{DIRECTORY, Entry};
use crate::listing::{ENTRIES_MAX, Listing};
use crate::settings::Source;

const PORT: u16 = 873;
const VERSION: u32 = 30;

/// Lines of a daemon's message of the day.
const LINES_MAX: usize = 1_000;

/// How long the end of a session is waited for, which only keeps the daemon's log clean.
const CLOSE_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Session {
    pub(super) reader: Reader<OwnedReadHalf>,
    pub(super) writer: OwnedWriteHalf,
}

impl Session {
    /// Connects, and puts the upstream's entries into `listing`, in the order by which the protocol numbers them.
    pub(crate) async fn open(
        client: &Client,
        source: &Source,
        listing: &Listing,
    ) -> Result<Self, PluginError> {
        let host = source.url.host_str().unwrap_or_default();
        let (reader, writer) = client.connect(host, source.url.port().unwrap_or(PORT)).await?.into_split();
        let mut session = Self { reader: Reader::new(reader), writer };
        let login = login(&source.url, client.rsync_login(host, source.url.port().unwrap_or(PORT)).await?);
        let withheld = client.withheld_login(host).await?.filter(|_| login.is_none());
        let note = withheld.map(|withheld| format!(" ({withheld})")).unwrap_or_default();
        session
            .greet(source, login)
            .await
            .map_err(|error| io::Error::new(error.kind(), format!("{error}{note}")))?;
        session.list(listing).await?;
        session.attribute_errors(source, listing)?;
        Ok(session)
    }

    async fn greet(&mut self, source: &Source, login: Option<Login>) -> io::Result<()> {
        let path = percent_decode_str(source.url.path().trim_matches('/')).decode_utf8_lossy();
        if path.contains(char::is_control) {
            return Err(refusal("the path has a control character"));
        }
        let greeting = self.reader.line().await?;
        if is_busy(&greeting) {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, greeting));
        }
        let version = greeting
            .strip_prefix("@RSYNCD: ")
            .and_then(|rest| rest.split(['.', ' ']).next()?.parse::<u32>().ok());
        if version.is_none_or(|version| version < VERSION) {
            return Err(refusal(format!("it is no daemon of rsync 3.0 or newer: {greeting:.80}")));
        }
        let module = path.split('/').next().unwrap_or_default();
        self.writer.write_all(format!("@RSYNCD: {VERSION}.0\n{module}\n").as_bytes()).await?;
        self.log_in(login).await?;
        // Recursive, with links and times. No `i` among the capabilities: the whole list comes first.
        let arguments = format!(
            "--server\0--sender\0-ltre.\0.\0{}/\0\0",
            path.replace('\\', "\\\\").replace('*', "\\*").replace('?', "\\?").replace('[', "\\[")
        );
        self.writer.write_all(arguments.as_bytes()).await?;
        self.reader.begin_multiplexing().await?;
        for rule in source.exclusions.iter().map(|pattern| format!("- {pattern}")).chain([String::new()]) {
            self.writer
                .write_all(&frame(&[&(rule.len() as u32).to_le_bytes(), rule.as_bytes()].concat()))
                .await?;
        }
        Ok(())
    }

    async fn log_in(&mut self, login: Option<Login>) -> io::Result<()> {
        for _ in 0..LINES_MAX {
            let line = self.reader.line().await?;
            if let Some(challenge) = line.strip_prefix("@RSYNCD: AUTHREQD ") {
                let Login { user, password } = login.as_ref().ok_or_else(|| {
                    refusal("it asks for a password; give one with `gossamer repo set --upstream-user`")
                })?;
                let response = STANDARD_NO_PAD.encode(Md5::digest(format!("{password}{challenge}")));
                self.writer.write_all(format!("{user} {response}\n").as_bytes()).await?;
            } else if line == "@RSYNCD: OK" {
                return Ok(());
            } else if is_busy(&line) {
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, line));
            } else if line.starts_with("@ERROR") || line == "@RSYNCD: EXIT" {
                return Err(refusal(line));
            }
        }
        Err(refusal("its greeting does not end"))
    }

    async fn list(&mut self, listing: &Listing) -> io::Result<()> {
        for _ in 0..ENTRIES_MAX {
            let Some((bytes, details)) = self.reader.entry().await? else { return Ok(()) };
            let path = String::from_utf8_lossy(&bytes).into_owned();
            if path.as_bytes() != bytes {
                listing.cannot_read(&path, "its name is not UTF-8")?;
            }
            listing
                .entries
                .insert(sort_key(&bytes, details.kind() == DIRECTORY), &Entry { path, details })?;
        }
        Err(refusal(format!("it has more than {ENTRIES_MAX} entries")))
    }

    /// Finds the path of each error during the list. One without a path fails the sync: anything could be missing.
    fn attribute_errors(&mut self, source: &Source, listing: &Listing) -> io::Result<()> {
        let whole =
            format!("{}/", percent_decode_str(source.url.path().trim_matches('/')).decode_utf8_lossy());
        let (_module, root) = whole.split_once('/').unwrap_or_default();
        for error in std::mem::take(&mut self.reader.errors) {
            let failure = || refusal(error.replace(char::is_control, " "));
            let path = path_in(&error, root).ok_or_else(failure)?;
            let directory = if error.contains("opendir ") {
                path
            } else {
                path.rsplit_once('/').map_or(".", |(above, _)| above)
            };
            listing.entries.get(sort_key(directory.as_bytes(), true))?.ok_or_else(failure)?;
            listing.cannot_read(path, cause(&error))?;
        }
        Ok(())
    }

    pub(crate) async fn close(mut self) {
        // The end of each of three phases, and a goodbye.
        let closing = async {
            self.writer.write_all(&frame(&[0; 4])).await?;
            self.reader.drain().await
        };
        drop(tokio::time::timeout(CLOSE_MAX, closing).await);
    }
}

fn is_busy(line: &str) -> bool {
    line.starts_with("@ERROR") && (line.contains("max connections") || line.contains("try again"))
}

/// What the URL has comes first.
fn login(url: &Url, known: Option<Login>) -> Option<Login> {
    let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let password = url.password().map(decoded).or_else(|| Some(known.as_ref()?.password.clone()))?;
    let user = Some(decoded(url.username())).filter(|user| !user.is_empty()).or_else(|| Some(known?.user))?;
    Some(Login { user, password })
}

/// The path below `root` in a message such as `opendir "/os/private" (in pub) failed: Permission denied (13)`.
fn path_in<'a>(error: &'a str, root: &str) -> Option<&'a str> {
    let (path, _) = error.split_once('"')?.1.rsplit_once("\" (in ")?;
    let path = path.trim_start_matches('/').strip_prefix(root)?.trim_start_matches("./");
    (!path.is_empty() && path != ".").then_some(path)
}

/// The end of such a message.
pub(super) fn cause(error: &str) -> String {
    error.rsplit(": ").next().unwrap_or_default().to_owned()
}
