//! Relative paths in a configuration file. They lead from the working directory, but people mean the file's.

use std::path::{Path, PathBuf};

use gossamer_node::PrivatePaths;

use super::ConfigFile;

impl ConfigFile {
    /// Changes each path that leads nowhere into the one beside the file at `path`, if there is something.
    pub(super) fn find_beside(&mut self, path: &Path) {
        let directory = path.parent().unwrap_or(path);
        let beside = directory.join(&self.config.data);
        if !has_core(&self.config.data) && has_core(&beside) {
            self.config.data = beside;
        }
        for path in self.files() {
            if !path.exists() && directory.join(&*path).exists() {
                *path = directory.join(&*path);
            }
        }
    }

    /// The two places that `data` may mean, if they differ and neither has a core or was prepared for one.
    pub(crate) fn ambiguous_data(&self) -> Option<(PathBuf, PathBuf)> {
        let data = &self.config.data;
        let here = std::env::current_dir().ok()?.canonicalize().ok()?;
        let there = here.join(self.path.as_ref()?).parent()?.canonicalize().ok()?;
        let is_empty = std::fs::read_dir(data).is_ok_and(|mut entries| entries.next().is_none());
        let is_clear = data.is_absolute() || here == there || has_core(data) || is_empty;
        (!is_clear).then(|| (here.join(data), there.join(data)))
    }

    /// What jobs and confined processes on the core's machine are kept from.
    pub fn private_paths(&self) -> PrivatePaths {
        let Self { config, additions, path } = self;
        let issuers = || config.access.issuers.iter().chain(&additions.join.issuers);
        let mut certificates = vec![&config.tls.certificate, &config.tls.client_authorities];
        certificates.extend(issuers().map(|issuer| &issuer.ca));
        certificates.extend(config.registry.postgres.iter().map(|postgres| &postgres.ca));
        certificates.extend(config.nats.iter().flat_map(|nats| [&nats.ca_file, &nats.certificate_file]));
        certificates.extend(config.webhooks.iter().map(|webhook| &webhook.ca_file));
        let certificates =
            certificates.into_iter().flatten().chain(additions.ca.iter().map(|ca| &ca.certificate));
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
        paths.hidden.extend(path.iter().chain([&config.data]).chain(&config.decisions.log.file).cloned());
        paths
    }

    /// The files that a core reads.
    fn files(&mut self) -> Vec<&mut PathBuf> {
        let Self { config, additions, .. } = self;
        let (tls, access, join) = (&mut config.tls, &mut config.access, &mut additions.join);
        let mut optional = vec![&mut tls.certificate, &mut tls.key, &mut tls.client_authorities];
        optional.extend([&mut config.join_file, &mut access.accounts, &mut access.policy]);
        optional.push(&mut additions.admin_token_file);
        optional.extend(additions.caches.iter_mut().map(|cache| &mut cache.credentials_file));
        optional.extend(access.issuers.iter_mut().chain(&mut join.issuers).map(|issuer| &mut issuer.ca));
        optional.extend(
            config.registry.postgres.iter_mut().flat_map(|its| [&mut its.password_file, &mut its.ca]),
        );
        optional.extend(config.registry.objects.iter_mut().map(|objects| &mut objects.options_file));
        for nats in &mut config.nats {
            optional.extend([
                &mut nats.credentials_file,
                &mut nats.ca_file,
                &mut nats.certificate_file,
                &mut nats.key_file,
            ]);
        }
        let mut files: Vec<_> =
            additions.issuer_token_files.values_mut().chain(join.token_files.values_mut()).collect();
        files.extend(additions.ca.iter_mut().flat_map(|ca| [&mut ca.certificate, &mut ca.key]));
        for webhook in &mut config.webhooks {
            files.push(&mut webhook.secret_file);
            optional.push(&mut webhook.ca_file);
        }
        if let Some(admission) = &mut additions.admission {
            files.push(&mut admission.policy);
            optional.push(&mut admission.data);
        }
        files.extend(optional.into_iter().flatten());
        files
    }
}

fn has_core(data: &Path) -> bool {
    data.join("identity").is_dir()
}
