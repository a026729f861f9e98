//! The clients whose settings are in the user's home.

use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use toml_edit::{DocumentMut, Item, Table, TableLike};

use super::{Client, config, home, ini, maven, named_by, place};

impl Client<'_> {
    pub(super) async fn npm(&mut self) -> anyhow::Result<()> {
        let file = super::npmrc()?;
        let url = format!("{}/", self.url);
        let scope = self.options.scope.as_ref().map(|scope| format!("@{}:", scope.trim_matches(['@', '/'])));
        let key = format!("{}registry", scope.unwrap_or_default());
        self.default(&file, &key, &url, &format!("npm --{key} {url}")).await?;
        if let Some(secret) = self.secret() {
            let key = format!("//{}{}/:_authToken", self.url.authority(), self.url.path());
            ini::set(self.files.secret(&file)?, "", &key, &secret);
        }
        // `cafile` would take the place of these.
        let text = self.files.public(&file)?;
        let has_own = ["ca", "ca[]"].iter().any(|key| ini::get(text, "", key).is_some())
            || named_by("NODE_EXTRA_CA_CERTS").is_some();
        if has_own && self.authority.is_some() {
            self.notes.push(
                "npm has authorities of its own, so add the registry's certificate to those.".to_owned(),
            );
            return Ok(());
        }
        self.trust(&file, ("", "cafile"))
    }

    pub(super) async fn python(&mut self) -> anyhow::Result<()> {
        let file = named_by("PIP_CONFIG_FILE").map_or_else(|| config("pip/pip.conf"), Ok)?;
        let index = format!("{}/simple/", self.url);
        self.default_index(&file, &index).await?;
        self.trust(&file, ("global", "cert"))?;
        if self.url.scheme() == "http" {
            add_word(self.files.public(&file)?, ("global", "trusted-host"), "", self.url.authority());
        }
        self.netrc(&self.hostname()).await?;

        let bundle = self.bundle()?;
        let password = self.secret();
        let user = if password.is_some() { "__token__" } else { "" };
        let twine = self.files.secret(&home(".pypirc")?)?;
        add_word(twine, ("distutils", "index-servers"), "pypi testpypi", &self.id);
        ini::set(twine, &self.id, "repository", &format!("{}/", self.url));
        if password.is_some() || ini::get(twine, &self.id, "password").is_none() {
            ini::set(twine, &self.id, "username", user);
            ini::set(twine, &self.id, "password", &password.unwrap_or_default());
        }
        let trust = bundle.as_ref().map(|bundle| format!(" and SSL_CERT_FILE={bundle}")).unwrap_or_default();
        bundle.inspect(|bundle| ini::set(twine, &self.id, "ca_cert", bundle));
        self.notes.push(format!(
            "Publish with `twine upload -r {} dist/*`. uv needs `--default-index {index}`{trust}.",
            self.id
        ));
        Ok(())
    }

    /// Never an extra index: pip would take the highest version from any of them.
    async fn default_index(&mut self, file: &Path, index: &str) -> anyhow::Result<()> {
        let files =
            [file.to_owned(), home(".pip/pip.conf")?, "/etc/pip.conf".into(), "/etc/xdg/pip/pip.conf".into()];
        let texts: Vec<_> = files.iter().filter_map(|file| gossamer_disk::text::read(file).ok()).collect();
        // A command's section wins in any file, and otherwise the user's file.
        let present = |key| {
            let of = |section| Some((section, texts.iter().find_map(|text| ini::get(text, section, key))?));
            of("install").or_else(|| of("global"))
        };
        if present("extra-index-url").is_some() {
            self.notes
                .push("pip has an extra-index-url, whose packages can take the place of yours.".to_owned());
        }
        let (section, present) = present("index-url").unzip();
        if self
            .may_be_default(("index-url", present), index, &format!("pip install --index-url {index}"))
            .await?
        {
            for section in ["global"].into_iter().chain(section) {
                ini::set(self.files.public(file)?, section, "index-url", index);
            }
        }
        Ok(())
    }

    pub(super) async fn maven(&mut self) -> anyhow::Result<()> {
        let file = home(".m2/settings.xml")?;
        let has_others = self.has_others().await?;
        let password = self.secret();
        let Self { id, url, .. } = self;
        let text = self.files.open(&file, password.is_some())?;
        let unusable = || format!("cannot use {}", file.display());
        let other = maven::mirror_of_central(text)
            .with_context(unusable)?
            .filter(|it| *it != format!("{id}-central"));
        let role = match (has_others, other.is_none() || self.options.replace) {
            (false, _) => maven::Role::Added,
            (true, true) => maven::Role::Central,
            (true, false) => maven::Role::Inactive,
        };
        let repository = maven::Repository { id, url: url.as_str(), password: password.as_deref(), role };
        maven::add(text, &repository).with_context(unusable)?;
        if let Some(other) = other.filter(|_| role == maven::Role::Inactive) {
            self.notes.push(format!(
                "The mirror {other} still stands in for Maven's default repository. Use `mvn -P {id}`, or repeat this with --replace."
            ));
        }
        self.notes.push(format!("Publish with `mvn deploy -DaltDeploymentRepository={id}::default::{url}`."));
        if let Some(authority) = &self.authority {
            let file = config(&format!("gossamer/{id}.pem"))?;
            self.files.put(&file, authority.clone().into_bytes());
            self.notes.push(format!(
                "Java must trust the registry. Run once: sudo keytool -importcert -cacerts -storepass changeit -alias {id} -file {file:?}"
            ));
        }
        Ok(())
    }

    pub(super) async fn cargo(&mut self) -> anyhow::Result<()> {
        let directory = place("CARGO_HOME", ".cargo")?;
        // cargo prefers the older name.
        let [file, logins] = ["config", "credentials"]
            .map(|name| directory.join(name))
            .map(|older| if older.is_file() { older } else { older.with_extension("toml") });
        let mut settings = parse(self.files.public(&file)?, &file)?;
        let registry = table(&mut settings, &["registries", &self.id])?;
        registry.insert("index", format!("sparse+{}/index/", self.url).into());
        registry.entry("credential-provider").or_insert("cargo:token".into());
        if self.has_others().await? {
            let source = table(&mut settings, &["source", "crates-io"])?;
            if self.options.replace
                || source.get("replace-with").is_none_or(|it| it.as_str() == Some(&self.id))
            {
                source.insert("replace-with", self.id.as_str().into());
            } else {
                self.notes.push(
                    "Another source still stands in for cargo's default one; --replace changes that."
                        .to_owned(),
                );
            }
        }
        if let Some(bundle) = self.bundle()? {
            let present = table(&mut settings, &["http"])?.entry("cainfo").or_insert(bundle.as_str().into());
            self.note_other_authorities(present.as_str().filter(|present| *present != bundle));
        }
        *self.files.public(&file)? = settings.to_string();
        if let Some(secret) = self.secret() {
            let text = self.files.secret(&logins)?;
            let mut tokens = parse(text, &logins)?;
            table(&mut tokens, &["registries", &self.id])?.insert("token", secret.into());
            *text = tokens.to_string();
        }
        self.notes.push(format!("Use `--registry {}` with `cargo add` and `cargo publish`.", self.id));
        Ok(())
    }

    pub(super) async fn go(&mut self) -> anyhow::Result<()> {
        let url = self.url.to_string();
        if self.url.scheme() == "http" {
            let visitor = crate::api::Api::anonymous(self.api.address())?;
            let asked = visitor
                .get(&format!("/artifacts/go/api/v1/repository/settings?repository={}", self.repository.name))
                .await;
            ensure!(asked.is_ok(), "go logs in only over HTTPS, which {} lacks", self.api.address());
        }
        let file = named_by("GOENV").map_or_else(|| config("go/env"), Ok)?;
        self.default(&file, "GOPROXY", &url, &format!("GOPROXY={url}")).await?;
        // Unlike other clients, go looks for the host with its port.
        let machine = self.url.authority().to_owned();
        self.netrc(&machine).await?;
        self.notes.push("Name the prefix of your own modules once: go env -w GONOSUMDB=PREFIX".to_owned());
        let bundle = self.bundle()?;
        self.notes.extend(
            bundle.map(|bundle| format!("go must trust the registry: export SSL_CERT_FILE={bundle:?}")),
        );
        Ok(())
    }

    pub(super) async fn curl(&mut self) -> anyhow::Result<()> {
        self.netrc(&self.hostname()).await?;
        let trusting = self.bundle()?.map(|bundle| format!(" --cacert {bundle:?}")).unwrap_or_default();
        let logging_in = if self.token.is_some() { " --netrc" } else { "" };
        self.notes.push(format!("Download with `curl{logging_in}{trusting} URL`."));
        Ok(())
    }

    pub(super) fn hostname(&self) -> String {
        self.url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned()
    }

    /// Makes the repository the one that the client uses unasked, unless another is.
    async fn default(&mut self, file: &Path, key: &str, url: &str, otherwise: &str) -> anyhow::Result<()> {
        let present = ini::get(self.files.public(file)?, "", key);
        if self.may_be_default((key, present), url, otherwise).await? {
            ini::set(self.files.public(file)?, "", key, url);
        }
        Ok(())
    }

    pub(super) async fn may_be_default(
        &mut self,
        (key, present): (&str, Option<String>),
        url: &str,
        otherwise: &str,
    ) -> anyhow::Result<bool> {
        let has_others = self.has_others().await?;
        if present.is_some_and(|other| other.trim_end_matches('/') != url.trim_end_matches('/'))
            && !self.options.replace
        {
            self.notes.push(format!(
                "{key} still names another repository. Use `{otherwise}`, or repeat this with --replace."
            ));
            return Ok(false);
        }
        if !has_others && self.options.scope.is_none() {
            self.notes.push(format!(
                "All packages now come from {}, so public ones need an upstream or a group.",
                self.repository
            ));
        }
        Ok(true)
    }

    fn trust(&mut self, file: &Path, (section, key): (&str, &str)) -> anyhow::Result<()> {
        let Some(bundle) = self.bundle()? else { return Ok(()) };
        let text = self.files.public(file)?;
        match ini::get(text, section, key) {
            Some(present) => {
                self.note_other_authorities(Some(present.as_str()).filter(|present| *present != bundle))
            }
            // The client has built-in authorities, which it would lose.
            None if openssl_probe::probe().cert_file.is_none() => {
                self.notes.push(format!("Install the system's certificates and run this again, or set {key}={bundle} to trust only the registry."));
            }
            None => ini::set(text, section, key, &bundle),
        }
        Ok(())
    }

    pub(super) fn note_other_authorities(&mut self, file: Option<&str>) {
        self.notes.extend(file.map(|file| {
            format!("The client trusts only {file}, so that must have the registry's certificate.")
        }));
    }
}

/// Adds to a list, which without the key has the words of `unset`.
fn add_word(text: &mut String, (section, key): (&str, &str), unset: &str, word: &str) {
    let present = ini::get(text, section, key).unwrap_or(unset.to_owned());
    let mut words: Vec<_> = present.split_whitespace().collect();
    if !words.contains(&word) {
        words.push(word);
        ini::set(text, section, key, &words.join("\n"));
    }
}

fn parse(text: &str, file: &Path) -> anyhow::Result<DocumentMut> {
    // The whole error quotes the line, which may have a token.
    text.parse()
        .map_err(|error: toml_edit::TomlError| anyhow!("cannot use {}: {}", file.display(), error.message()))
}

fn table<'a>(document: &'a mut DocumentMut, path: &[&str]) -> anyhow::Result<&'a mut dyn TableLike> {
    let mut table: &mut dyn TableLike = document.as_table_mut();
    for key in path {
        if !table.contains_key(key) {
            let mut new = Table::new();
            new.set_implicit(true);
            table.insert(key, Item::Table(new));
        }
        table = table
            .get_mut(key)
            .and_then(Item::as_table_like_mut)
            .with_context(|| format!("cargo's {key} is no table"))?;
    }
    Ok(table)
}
