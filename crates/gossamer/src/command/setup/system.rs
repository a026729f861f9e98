//! The clients that install for a whole machine, and check signatures.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use reqwest::Method;

use super::{Client, ini};
use crate::command::answer::text;

const DOCUMENT_BYTES_MAX: usize = 16 << 20;

impl Client<'_> {
    pub(super) async fn apt(&mut self) -> anyhow::Result<()> {
        let directory = self.directory("/etc/apt")?;
        let suite = self.options.suite.as_deref().unwrap_or("stable");
        let component = self.options.component.as_deref().unwrap_or("main");
        let name = format!("{}.{}", self.id, suite.replace(['/', '@', '+'], "_"));
        // One source without its suite would fail every update.
        let signed = self.fetch(&format!("dists/{suite}/InRelease")).await?;
        let release = match &signed {
            Some(release) => Some(release.clone()),
            None => self.fetch(&format!("dists/{suite}/Release")).await?,
        };
        let release = release
            .with_context(|| format!("there is no suite {suite}: upload a package first, or use --suite"))?;
        let is_own = release.split(|byte| *byte == b'\n').any(|line| line == b"Origin: Gossamer");
        let mut keys = self.given_keys()?;
        if is_own && signed.is_some() && keys.is_empty() {
            keys.extend(self.fetch("key.asc").await?);
        }
        ensure!(
            !is_own || signed.is_some() || self.options.no_gpg_verify,
            "the suite is not signed: give the plugin a signing key, or add --no-gpg-verify"
        );
        let keys = self.put_keys(&directory.join("keyrings").join(&name), keys);
        let trust = match (self.options.no_gpg_verify, keys.is_empty()) {
            (true, _) => "[trusted=yes] ".to_owned(),
            (false, true) => String::new(),
            (false, false) => format!("[signed-by={}] ", keys.join(",")),
        };
        let id = self.id.clone();
        let url = self.url.clone();
        let list = directory.join(format!("sources.list.d/{name}.list"));
        require_only_source(&directory, &list, url.as_str(), suite)?;
        let list = self.files.public(&list)?;
        let earlier = list.split_whitespace().skip_while(|word| *word != url.as_str()).skip(2);
        let components: Vec<_> = earlier.filter(|word| *word != component).chain([component]).collect();
        *list = format!("deb {trust}{url} {suite} {}\n", components.join(" "));
        if is_own {
            // Otherwise a public package of the same name wins with a higher version.
            let label = self.repository.name.rsplit('/').next().unwrap_or_default();
            *self.files.public(&directory.join("preferences.d").join(&id))? =
                format!("Package: *\nPin: release o=Gossamer,l={label}\nPin-Priority: 900\n");
        }
        if let Some(secret) = self.secret() {
            *self.files.secret(&directory.join(format!("auth.conf.d/{id}.conf")))? =
                format!("machine {url}/ login token password {secret}\n");
        }
        if let Some(file) = self.put_authority(&directory.join("keyrings")) {
            *self.files.public(&directory.join(format!("apt.conf.d/50{id}")))? =
                format!("Acquire::https::{}::CaInfo \"{file}\";\n", url.host_str().unwrap_or_default());
        }
        Ok(())
    }

    pub(super) async fn yum(&mut self) -> anyhow::Result<()> {
        let directory = self.directory("/etc/yum.repos.d")?;
        self.fetch("repo/repodata/repomd.xml")
            .await?
            .context("there is no metadata yet: upload or sync first")?;
        let mut keys = self.given_keys()?;
        if keys.is_empty() {
            let stored = text(&self.repository.properties().await?.unwrap_or_default(), "gpg_key");
            keys.extend(Some(BASE64_STANDARD.decode(stored)?).filter(|key| !key.is_empty()));
        }
        self.require_keys(&keys, "packages")?;
        let is_signed = self.fetch("repo/repodata/repomd.xml.asc").await?.is_some();
        if is_signed {
            keys.extend(self.fetch("repo/repodata/repomd.xml.key").await?);
            ensure!(!keys.is_empty(), "the metadata is signed, but its key is not here: name it with --key");
        } else {
            self.notes.push("The metadata is not signed, and will NOT be checked.".to_owned());
        }
        let keys = self.put_keys(&directory.join(&self.id), keys);
        let mut values = vec![
            ("name", self.id.clone()),
            ("baseurl", format!("{}/repo", self.url)),
            ("gpgcheck", u8::from(!self.options.no_gpg_verify).to_string()),
            ("repo_gpgcheck", u8::from(is_signed).to_string()),
            ("gpgkey", keys.iter().map(|file| format!("file://{file}")).collect::<Vec<_>>().join(" ")),
        ];
        values.extend(
            self.secret()
                .into_iter()
                .flat_map(|secret| [("username", "token".to_owned()), ("password", secret)]),
        );
        values.extend(self.put_authority(&directory).map(|file| ("sslcacert", file)));
        self.section(&directory.join(format!("{}.repo", self.id)), &self.id.clone(), &values)
    }

    pub(super) async fn ostree(&mut self) -> anyhow::Result<()> {
        let directory = self.directory(".")?;
        ensure!(
            directory.join("objects").is_dir() && directory.join("config").is_file(),
            "name a local repository with --directory; `ostree init --repo=DIRECTORY --mode=archive` makes one"
        );
        let keys = self.given_keys()?;
        self.require_keys(&keys, "commits")?;
        let signatures = self.fetch("repo/summary.sig").await?.unwrap_or_default();
        let is_signed = String::from_utf8_lossy(&signatures).contains("ostree.gpgsigs");
        ensure!(!is_signed || !keys.is_empty(), "the summary is signed: name its key with --key");
        self.notes.extend(
            (!is_signed).then(|| "The summary has no OpenPGP signature, and will NOT be checked.".to_owned()),
        );
        let is_shared = directory.join("config").metadata()?.permissions().mode() & 0o044 != 0;
        if is_shared && self.token.is_some() {
            self.notes.push(
                "The local repository's config has the token, so other users can no longer open it."
                    .to_owned(),
            );
        }
        let login = self.secret().map(|secret| format!("token:{secret}@")).unwrap_or_default();
        let mut values = vec![
            ("url", format!("{}/repo", self.url).replacen("://", &format!("://{login}"), 1)),
            ("gpg-verify", (!self.options.no_gpg_verify).to_string()),
            ("gpg-verify-summary", is_signed.to_string()),
        ];
        let keys = self.put_keys(&directory.join(&self.id), keys);
        values.extend((!keys.is_empty()).then(|| ("gpgkeypath", keys.join(";"))));
        values.extend(self.put_authority(&directory).map(|file| ("tls-ca-path", file)));
        self.notes.push(format!("The remote is called {}.", self.id));
        self.section(&directory.join("config"), &format!("remote \"{}\"", self.id), &values)
    }

    fn directory(&self, usual: &str) -> std::io::Result<PathBuf> {
        std::path::absolute(self.options.directory.as_deref().unwrap_or(Path::new(usual)))
    }

    /// A file below the repository's URL.
    async fn fetch(&self, path: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let request = self.api.request(Method::GET, &format!("/{}/{path}", self.repository.name));
        let Some(answer) = self.api.find(request).await? else { return Ok(None) };
        Ok(Some(gossamer_egress::read(answer, DOCUMENT_BYTES_MAX).await?.into()))
    }

    fn given_keys(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        let read =
            |file: &PathBuf| std::fs::read(file).with_context(|| format!("cannot read {}", file.display()));
        self.options.keys.iter().map(read).collect()
    }

    fn require_keys(&mut self, keys: &[Vec<u8>], of: &str) -> anyhow::Result<()> {
        if self.options.no_gpg_verify {
            self.notes.push(format!("The signatures of {of} will NOT be checked."));
        } else if keys.is_empty() {
            bail!("name the key that signs the {of} with --key, or add --no-gpg-verify");
        }
        Ok(())
    }

    /// Returns their files. apt tells the two encodings by the ending.
    fn put_keys(&mut self, stem: &Path, keys: Vec<Vec<u8>>) -> Vec<String> {
        let put = |(number, key): (usize, Vec<u8>)| {
            let file = format!(
                "{}.{number}.{}",
                stem.display(),
                if str::from_utf8(&key).is_ok() { "asc" } else { "gpg" }
            );
            self.files.put(Path::new(&file), key);
            file
        };
        keys.into_iter().enumerate().map(put).collect()
    }

    fn put_authority(&mut self, directory: &Path) -> Option<String> {
        let file = directory.join(format!("{}.pem", self.id));
        self.files.put(&file, self.authority.clone()?.into_bytes());
        Some(file.display().to_string())
    }

    fn section(&mut self, file: &Path, name: &str, values: &[(&str, String)]) -> anyhow::Result<()> {
        let text = self.files.open(file, self.token.is_some())?;
        values.iter().for_each(|(key, value)| ini::set(text, name, key, value));
        Ok(())
    }
}

/// apt reads no source at all if two name one suite with different keys.
fn require_only_source(directory: &Path, own: &Path, url: &str, suite: &str) -> anyhow::Result<()> {
    let others =
        directory.join("sources.list.d").read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    for file in others.chain([directory.join("sources.list")]).filter(|file| file != own) {
        let separator = match file.extension().and_then(|ending| ending.to_str()) {
            Some("list") => "\n",
            Some("sources") => "\n\n",
            Some(_) | None => continue,
        };
        let names_it = |entry: &str| {
            let words =
                || entry.lines().filter_map(|line| line.split('#').next()).flat_map(str::split_whitespace);
            words().any(|word| word.trim_end_matches('/') == url) && words().any(|word| word == suite)
        };
        let text = gossamer_disk::text::read(&file).unwrap_or_default();
        ensure!(
            !text.split(separator).any(names_it),
            "{} already names this suite: remove it there first",
            file.display()
        );
    }
    Ok(())
}
