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
        let issuers = || self.access.issuers.iter().chain(&self.join.issuers).map(|issuer| &issuer.base);
        let mut certificates = vec![&self.tls.certificate, &self.tls.client_authorities];
        certificates.extend(issuers().map(|issuer| &issuer.ca));
        certificates.extend(self.registry.postgres.iter().map(|postgres| &postgres.ca));
        certificates.extend(self.nats.iter().flat_map(|nats| [&nats.ca_file, &nats.certificate_file]));
        certificates.extend(self.webhooks.iter().map(|webhook| &webhook.ca_file));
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
            .extend(self.program.file.iter().chain([&self.data]).chain(&self.decisions.log.file).cloned());
        paths
    }

    /// The accounts and the TLS key, relative to `data`, if they lie there as after `init --systemd`.
    pub(crate) fn files_in_data(&self) -> Vec<PathBuf> {
        let files = [&self.access.accounts, &self.tls.key].into_iter().flatten();
        let names = files.filter_map(|file| file.strip_prefix(&self.data).ok());
        names.filter(|name| name.iter().all(|part| part != "..")).map(Path::to_owned).collect()
    }

    /// Except the join token, which is needed only once.
    pub(crate) fn missing_files(&self) -> Vec<PathBuf> {
        let mut settings = Self { join_file: None, ..self.clone() };
        settings.files().into_iter().filter(|file| !file.exists()).map(|file| file.clone()).collect()
    }

    /// The files that a core reads.
    fn files(&mut self) -> Vec<&mut PathBuf> {
        let mut files = Vec::new();
        let mut optional = vec![
            &mut self.join_file,
            &mut self.tls.certificate,
            &mut self.tls.key,
            &mut self.tls.client_authorities,
            &mut self.access.accounts,
            &mut self.access.policy,
            &mut self.access.admin_token_file,
        ];
        if let Some(ca) = &mut self.ca {
            files.extend([&mut ca.certificate, &mut ca.key]);
        }
        for issuer in self.access.issuers.iter_mut().chain(&mut self.join.issuers) {
            optional.extend([&mut issuer.base.ca, &mut issuer.extra.token_file]);
        }
        optional.extend(self.access.sso.iter_mut().map(|sso| &mut sso.client_secret_file));
        if let Some(admission) = &mut self.admission {
            files.push(&mut admission.policy);
            files.extend(admission.keys.values_mut());
            optional.push(&mut admission.data);
        }
        if let Some(postgres) = &mut self.registry.postgres {
            optional.extend([&mut postgres.password_file, &mut postgres.ca]);
        }
        optional.extend(self.registry.objects.iter_mut().map(|objects| &mut objects.options_file));
        optional.extend(self.caches.iter_mut().map(|cache| &mut cache.credentials_file));
        for webhook in &mut self.webhooks {
            files.push(&mut webhook.secret_file);
            optional.push(&mut webhook.ca_file);
        }
        for nats in &mut self.nats {
            optional.extend([
                &mut nats.credentials_file,
                &mut nats.ca_file,
                &mut nats.certificate_file,
                &mut nats.key_file,
            ]);
        }
        files.extend(optional.into_iter().flatten());
        files
    }
}

fn has_core(data: &Path) -> bool {
    data.join("identity").is_dir()
}
