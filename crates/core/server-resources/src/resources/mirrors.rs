//! How the resource of a yum, ostree or mirror repository names its upstream. Pure.
//!
//! In 0.3.0 such a resource had only a login, for a URL without a path, and no write of it changed the mirror. Files and
//! programs of that time keep their meaning. Where `upstream.url` alone would be taken for such a login, or the login is
//! for another server, `settings.upstream` has the mirror's URL.

use gossamer_server_api::api;
use serde_json::{Value, json};

use super::Error;
use super::upstreams::{has_no_path, is_only_url, origin};
use super::values::{UPSTREAM, Values};

/// What the author of a resource knew of the mirror.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Knowledge {
    /// The resource has the revision of the present settings.
    Present,
    /// The resource is in an export of a release that exports mirrors.
    Exported,
    Unknown,
}

/// Completes the catalog's part of a resource with the mirror's URL.
pub(super) fn add_url(document: &mut api::RepositoryResource, url: String) {
    let is_for_another =
        document.upstream.as_ref().is_some_and(|login| origin(&login.url).ok() != origin(&url).ok());
    if is_for_another || has_no_path(&url) {
        document.settings.insert(UPSTREAM.to_owned(), json!(url));
    }
    if !is_for_another {
        document.upstream.get_or_insert_default().url = url;
    }
}

/// What a write finds.
pub(super) struct Present<'a> {
    pub(super) settings: &'a Values,
    /// The origin for which the catalog has a login, an authority or networks.
    pub(super) login: Option<&'a str>,
}

impl Present<'_> {
    /// The settings that the plugin is to have, apart from defaults.
    pub(super) fn replaced_by(
        &self,
        wanted: &api::RepositoryResource,
        knowledge: Knowledge,
    ) -> Result<Values, Error> {
        let mut settings = wanted.settings.clone();
        let Some(upstream) = &wanted.upstream else {
            let says_nothing = settings.is_empty() && knowledge == Knowledge::Unknown;
            return Ok(if says_nothing { self.settings.clone() } else { settings });
        };
        if !has_no_path(&upstream.url) {
            if *settings.entry(UPSTREAM.to_owned()).or_insert(json!(upstream.url)) != upstream.url {
                return Err(Error::invalid(
                    "upstream.url and settings.upstream differ: remove settings.upstream",
                ));
            }
        } else if !settings.contains_key(UPSTREAM) {
            if settings.is_empty() && knowledge != Knowledge::Present {
                settings.clone_from(self.settings);
            }
            settings.insert(UPSTREAM.to_owned(), json!(self.url_beside(upstream, knowledge)?));
        }
        Ok(settings)
    }

    /// The mirror's URL after a write of an upstream without a path.
    fn url_beside<'a>(
        &'a self,
        upstream: &'a api::UpstreamSettings,
        knowledge: Knowledge,
    ) -> Result<Option<&'a str>, Error> {
        let present = self.settings.get(UPSTREAM).and_then(Value::as_str);
        if [present, self.login].contains(&Some(&upstream.url)) {
            return Ok(present);
        }
        let has_url_for_each_sync =
            self.settings.get("options").is_some_and(|options| options.get("mirror").is_some());
        let is_mirror = present.is_some() || has_url_for_each_sync;
        if is_mirror && is_only_url(upstream) {
            return Err(Error::invalid(
                "for an existing mirror, a URL without a path only says where a login, an authority or a network holds: \
                 add the path. To mirror a server's root, add --force",
            ));
        }
        let is_meant_as_mirror = is_only_url(upstream) || knowledge == Knowledge::Present;
        Ok(if is_meant_as_mirror && !is_mirror { Some(&upstream.url) } else { present })
    }

    /// Tells an author who may believe otherwise that their URL is not the one that is mirrored.
    pub(super) fn note(&self, wanted: &api::RepositoryResource, after: &Values) -> Option<String> {
        let given = wanted.upstream.as_ref()?.url.as_str();
        let name = wanted.name.trim_start_matches("artifacts/");
        let consequence = match after.get(UPSTREAM).and_then(Value::as_str) {
            _ if wanted.settings.contains_key(UPSTREAM) => return None,
            Some(url) if url == given || self.login == Some(given) => return None,
            Some(url) => {
                format!("{name} still mirrors {url}. To mirror the server's root instead, add --force")
            }
            None => format!(
                "{name} mirrors nothing until `gossamer repo set {name} --upstream {}/PATH`",
                given.trim_end_matches('/')
            ),
        };
        Some(format!(
            "{given} has no path, so it only says where the login and the networks hold; {consequence}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_read_can_be_written_back_here_and_in_an_empty_registry() {
        let empty = Values::from([(UPSTREAM.to_owned(), Value::Null)]);
        for url in [
            None,
            Some("https://a.example"),
            Some("https://a.example/"),
            Some("https://a.example/b"),
            Some("rsync://me@a.example/b"),
        ] {
            for login in [None, Some("https://a.example"), Some("https://b.example")] {
                let upstream = login.map(|url| json!({ "url": url, "username": "ci" }));
                let released: api::RepositoryResource =
                    serde_json::from_value(json!({ "upstream": upstream })).unwrap();
                let mut read = released.clone();
                if let Some(url) = url {
                    add_url(&mut read, url.to_owned());
                }
                let settings = Values::from([(UPSTREAM.to_owned(), json!(url))]);
                let here = Present { settings: &settings, login };
                let there = Present { settings: &empty, login: None };
                for (present, knowledge) in [
                    (&here, Knowledge::Present),
                    (&here, Knowledge::Exported),
                    (&there, Knowledge::Exported),
                    (&there, Knowledge::Unknown),
                ] {
                    let written = present.replaced_by(&read, knowledge).unwrap();
                    assert_eq!(written.get(UPSTREAM).and_then(Value::as_str), url, "{login:?} {knowledge:?}");
                    assert_eq!(
                        present.replaced_by(&released, Knowledge::Unknown).unwrap(),
                        *present.settings
                    );
                }
            }
        }
    }
}
