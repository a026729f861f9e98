//! The files that the settings name: where a relative path leads, and which files are private.

use std::path::{Path, PathBuf};

use gossamer_node::PrivatePaths;

use super::Settings;

impl Settings {
    /// A relative path leads from the working directory, but people often mean that of the file at `path`. This changes
    /// each path that leads nowhere into the one beside the file, if there is something.
    pub(super) fn find_beside(&mut self, path: &Path) {
        let directory = path.parent().unwrap_or(path);
        let beside = directory.join(&self.data);
        if !has_core(&self.data) && has_core(&beside) {
            self.data = beside;
        }
        for path in self.files() {
            if !path.exists() && directory.join(&*path).exists() {
                *path = directory.join(&*path);
            }
        }
    }

    /// The two places that `data` may mean, if they differ and neither has a core or was prepared for one.
    pub(crate) fn ambiguous_data(&self) -> Option<(PathBuf, PathBuf)> {
        let data = &self.data;
        let here = std::env::current_dir().ok()?.canonicalize().ok()?;
        let there = here.join(self.program.file.as_ref()?).parent()?.canonicalize().ok()?;
        let is_empty = std::fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_none());
        let is_clear = data.is_absolute() || here == there || has_core(data) || is_empty;
        (!is_clear).then(|| (here.join(data), there.join(data)))
    }

    /// What jobs and confined processes on the core's machine are kept from.
    pub fn private_paths(&self) -> PrivatePaths {
        let issuers = || self.access.issuers.iter().chain(&self.join.issuers);
        let mut certificates = vec![&self.tls.certificate, &self.tls.client_authorities];
        certificates.extend(issuers().map(|issuer| &issuer.ca));
        certificates.extend(self.registry.postgres.iter().map(|postgres| &postgres.ca));
        certificates.extend(self.nats.iter().flat_map(|nats| [&nats.ca_file, &nats.certificate_file]));
        let certificates = certificates.into_iter().flatten().chain(self.ca.iter().map(|ca| &ca.certificate));
        let mut hidden: Vec<_> = self.clone().files().into_iter().map(|file| file.clone()).collect();
        let mut paths = PrivatePaths::of_process();
        // Others need certificates, such as the machine's own bundle. A file that is also named as a key stays hidden.
        for certificate in certificates {
            if let Some(place) = hidden.iter().position(|file| file == certificate) {
                paths.protected.insert(hidden.swap_remove(place));
            }
        }
        let keys = issuers().filter_map(|issuer| issuer.jwks.as_ref()).filter(|url| url.scheme() == "file");
        paths.protected.extend(keys.filter_map(|url| url.to_file_path().ok()));
        paths.hidden.extend(hidden);
        paths
            .hidden
            .extend(self.access.first_password_file.clone().filter(|file| !file.starts_with(&self.data)));
        paths
            .hidden
            .extend(self.program.file.iter().chain([&self.data]).chain(&self.decisions.log.file).cloned());
        paths
    }

    /// The TLS key and the accounts of 0.4.0, relative to `data`, if they lie there as after `init --systemd`.
    pub(crate) fn files_in_data(&self) -> Vec<PathBuf> {
        let files = [&self.program.removed.access.accounts, &self.tls.key].into_iter().flatten();
        let names = files.filter_map(|file| file.strip_prefix(&self.data).ok());
        names.filter(|name| name.iter().all(|part| part != "..")).map(Path::to_owned).collect()
    }

    /// The files that the settings name, unless every backup has them.
    pub fn files_outside_data(&self) -> Vec<PathBuf> {
        let in_data: Vec<_> = self.files_in_data().iter().map(|name| self.data.join(name)).collect();
        self.files_in_use().into_iter().map(|(_, file)| file).filter(|file| !in_data.contains(file)).collect()
    }

    /// Except the join token, which is needed only once.
    pub(crate) fn missing_files(&self) -> Vec<PathBuf> {
        let mut settings = Self { join_file: None, ..self.clone() };
        settings.files().into_iter().filter(|file| !file.exists()).map(|file| file.clone()).collect()
    }

    /// The files on which a running core depends, each with its key.
    pub(crate) fn files_in_use(&self) -> Vec<(&'static str, PathBuf)> {
        let mut settings = Self { join_file: None, ..self.clone() };
        let mut files: Vec<_> =
            settings.named_files().into_iter().map(|(key, file)| (key, file.clone())).collect();
        for (key, issuers) in
            [("access.issuers.jwks", &self.access.issuers), ("join.issuers.jwks", &self.join.issuers)]
        {
            let urls = issuers.iter().filter_map(|issuer| issuer.jwks.as_ref());
            let urls = urls.filter(|url| url.scheme() == "file");
            files.extend(urls.filter_map(|url| Some((key, url.to_file_path().ok()?))));
        }
        files
    }

    pub(super) fn files(&mut self) -> Vec<&mut PathBuf> {
        self.named_files().into_iter().map(|(_, file)| file).collect()
    }

    /// The files that a core reads, each with its key. One that it reads again by itself is also listed in
    /// `server/in_force/followed.rs`.
    fn named_files(&mut self) -> Vec<(&'static str, &mut PathBuf)> {
        let mut files = vec![
            ("join_file", self.join_file.as_mut()),
            ("tls.certificate", self.tls.certificate.as_mut()),
            ("tls.key", self.tls.key.as_mut()),
            ("tls.client_authorities", self.tls.client_authorities.as_mut()),
            ("access.policy", self.access.policy.as_mut()),
            ("access.admin_token_file", self.access.admin_token_file.as_mut()),
        ];
        if let Some(ca) = &mut self.ca {
            files.push(("ca.certificate", Some(&mut ca.certificate)));
            files.push(("ca.key", Some(&mut ca.key)));
        }
        for issuer in &mut self.access.issuers {
            files.push(("access.issuers.ca", issuer.ca.as_mut()));
            files.push(("access.issuers.token_file", issuer.token_file.as_mut()));
        }
        for issuer in &mut self.join.issuers {
            files.push(("join.issuers.ca", issuer.ca.as_mut()));
            files.push(("join.issuers.token_file", issuer.token_file.as_mut()));
        }
        for directory in &mut self.access.ldap {
            files.push(("access.ldap.bind_password_file", directory.bind_password_file.as_mut()));
            files.push(("access.ldap.ca", directory.ca.as_mut()));
            files.push(("access.ldap.certificate", directory.certificate.as_mut()));
            files.push(("access.ldap.key", directory.key.as_mut()));
        }
        for sso in &mut self.access.sso {
            files.push(("access.sso.client_secret_file", sso.client_secret_file.as_mut()));
        }
        if let Some(admission) = &mut self.admission {
            files.push(("admission.policy", Some(&mut admission.policy)));
            files.extend(admission.keys.values_mut().map(|key| ("admission.keys", Some(key))));
            files.push(("admission.data", admission.data.as_mut()));
        }
        if let Some(postgres) = &mut self.registry.postgres {
            files.push(("registry.postgres.password_file", postgres.password_file.as_mut()));
            files.push(("registry.postgres.ca", postgres.ca.as_mut()));
        }
        if let Some(objects) = &mut self.registry.objects {
            files.push(("registry.objects.options_file", objects.options_file.as_mut()));
        }
        files.extend(self.program.removed.files());
        for nats in self.nats.iter_mut() {
            files.push(("nats.credentials_file", nats.credentials_file.as_mut()));
            files.push(("nats.ca_file", nats.ca_file.as_mut()));
            files.push(("nats.certificate_file", nats.certificate_file.as_mut()));
            files.push(("nats.key_file", nats.key_file.as_mut()));
        }
        files.into_iter().filter_map(|(key, file)| Some((key, file?))).collect()
    }
}

fn has_core(data: &Path) -> bool {
    data.join("identity").is_dir()
}
