//! Gets the files of a source, from a server or from a directory.

use std::fs::File;
use std::io::{ErrorKind, Seek as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use gossamer_egress::{Client, Fetch, Guard, Network, SendError, Status};
use gossamer_guards::source::Settings;
use reqwest::header::{DATE, ETAG, IF_MODIFIED_SINCE, IF_NONE_MATCH, LAST_MODIFIED};
use reqwest::{Method, Response, StatusCode};
use tokio::io::AsyncWriteExt as _;
use url::Url;

pub(crate) enum Feed {
    Directory(PathBuf),
    Server { client: Box<Client>, base: Url, scratch: PathBuf },
}

pub(crate) enum Fetched<T> {
    Missing,
    Unchanged,
    Changed { content: T, validator: Option<String> },
}

impl Feed {
    pub(crate) fn new(Settings { location, allow, .. }: &Settings, scratch: &Path) -> anyhow::Result<Self> {
        if location.starts_with('/') {
            ensure!(allow.is_empty(), "--allow is only for a URL");
            return Ok(Self::Directory(location.into()));
        }
        let base = Url::parse(location).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let base =
            base.context("a source is a URL with https:// or http://, or the absolute path of a directory")?;
        ensure!(
            base.username().is_empty() && base.password().is_none() && base.query().is_none(),
            "the URL must have no login and no query, since others can read it: put a login into the plugin's netrc file"
        );
        let networks: Vec<Network> = allow.iter().map(|network| network.parse()).collect::<Result<_, _>>()?;
        let guard = if networks.is_empty() { Guard::from_env()? } else { Guard::allowing(networks) };
        let client = Box::new(Client::with(guard, gossamer_egress::Settings::from_env()?)?);
        Ok(Self::Server { client, base, scratch: scratch.to_owned() })
    }

    pub(crate) async fn find(
        &self,
        directory: &str,
        name: &str,
        bytes_max: u64,
    ) -> anyhow::Result<Option<File>> {
        let fetched = self.get(directory, name, None, bytes_max).await?;
        Ok(if let Fetched::Changed { content, .. } = fetched { Some(content) } else { None })
    }

    /// `known` is the validator of the last time.
    pub(crate) async fn get(
        &self,
        directory: &str,
        name: &str,
        known: Option<&str>,
        bytes_max: u64,
    ) -> anyhow::Result<Fetched<File>> {
        let (client, mut url, scratch) = match self {
            Self::Directory(root) => return open(&root.join(directory).join(name), known).await,
            Self::Server { client, base, scratch } => (client, base.clone(), scratch),
        };
        url.path_segments_mut()
            .map_err(|()| anyhow!("the URL has no path"))?
            .pop_if_empty()
            .extend([directory, name]);
        let mut request = client.request(Method::GET, &url)?;
        if let Some(known) = known {
            request =
                request.header(if known.ends_with("GMT") { IF_MODIFIED_SINCE } else { IF_NONE_MATCH }, known);
        }
        let answer = client.fetch(request, Fetch::BRIEF).await?;
        match answer.status() {
            StatusCode::OK => {}
            StatusCode::NOT_MODIFIED => return Ok(Fetched::Unchanged),
            // A bucket that cannot be listed refuses what it lacks.
            StatusCode::NOT_FOUND | StatusCode::FORBIDDEN => return Ok(Fetched::Missing),
            _ => bail!("the server answers {} for {name}", Status::of(&answer)),
        }
        let validator = validator(&answer);
        Ok(Fetched::Changed {
            content: spool(answer, scratch, bytes_max).await.context(name.to_owned())?,
            validator,
        })
    }
}

impl<T> Fetched<T> {
    pub(crate) fn map<U>(self, wrap: fn(T) -> U) -> Fetched<U> {
        match self {
            Self::Missing => Fetched::Missing,
            Self::Unchanged => Fetched::Unchanged,
            Self::Changed { content, validator } => Fetched::Changed { content: wrap(content), validator },
        }
    }
}

async fn open(path: &Path, known: Option<&str>) -> anyhow::Result<Fetched<File>> {
    let unreadable = || format!("the plugin cannot read {}", path.display());
    let state = match tokio::fs::metadata(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Fetched::Missing),
        state => state.with_context(unreadable)?,
    };
    ensure!(state.is_file(), "{} is no file", path.display());
    // Copying can keep the time of modification, but not this one.
    let validator = format!("{} {} {}.{}", state.ino(), state.size(), state.ctime(), state.ctime_nsec());
    if known == Some(&validator) {
        return Ok(Fetched::Unchanged);
    }
    let content = tokio::fs::File::open(path).await.with_context(unreadable)?.into_std().await;
    Ok(Fetched::Changed { content, validator: Some(validator) })
}

/// None if the file may change again within the same second. Many servers make their entity tags from that time too.
fn validator(answer: &Response) -> Option<String> {
    let text = |name| answer.headers().get(name)?.to_str().ok();
    let is_settled = text(LAST_MODIFIED).is_none() || text(LAST_MODIFIED) != text(DATE);
    text(ETAG).or(text(LAST_MODIFIED)).filter(|_| is_settled).map(str::to_owned)
}

async fn spool(mut answer: Response, scratch: &Path, bytes_max: u64) -> anyhow::Result<File> {
    let url = answer.url().clone();
    let mut file = tokio::fs::File::from_std(tempfile::tempfile_in(scratch)?);
    let mut bytes = 0;
    while let Some(chunk) = answer.chunk().await.map_err(|error| SendError::lost(&url, &error))? {
        bytes += chunk.len() as u64;
        ensure!(bytes <= bytes_max, "it has more than {bytes_max} bytes");
        file.write_all(&chunk).await?;
    }
    file.flush().await?;
    let mut file = file.into_std().await;
    file.rewind()?;
    Ok(file)
}
