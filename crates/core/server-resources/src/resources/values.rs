//! Translates between a repository's resource and its format's settings, as the call `/settings` has them. Pure.

use std::collections::BTreeMap;

use gossamer_server_api::api;
use gossamer_settings::MirrorKind;
use serde_json::{Value, json};

use super::mirrors::{self, Knowledge, Present};
use super::{Error, migrations, upstreams};

/// The key of the URL among a format's settings.
pub(super) const UPSTREAM: &str = "upstream";

pub(super) type Values = BTreeMap<String, Value>;

/// The settings that a format has now.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct FormatValues {
    pub(super) values: Values,
    pub(super) defaults: Values,
}

impl FormatValues {
    /// A login for another origin than the format's URL has is not in use, and is left out.
    pub(super) fn add_to(self, document: &mut api::RepositoryResource) {
        let Self { mut values, defaults } = self;
        let url = values.remove(UPSTREAM);
        let is_mirror = MirrorKind::of(&document.name).is_some();
        values.retain(|key, value| !value.is_null() && defaults.get(key) != Some(value));
        document.settings = values;
        match url {
            Some(Value::String(url)) if is_mirror => mirrors::add_url(document, url),
            Some(Value::String(url)) => {
                document
                    .upstream
                    .take_if(|it| upstreams::origin(&it.url).ok() != upstreams::origin(&url).ok());
                document.upstream.get_or_insert_default().url = url;
            }
            Some(_) | None if is_mirror => {}
            Some(_) | None => document.upstream = None,
        }
    }

    /// The settings that the format is to have. `login` is the origin for which the record has one.
    pub(super) fn wanted(
        &self,
        wanted: &api::RepositoryResource,
        login: Option<&str>,
        knowledge: Knowledge,
        notes: &mut Vec<String>,
    ) -> Result<Values, Error> {
        let mut settings = self.defaults.clone();
        if MirrorKind::of(&wanted.name).is_some() {
            let present = Present { settings: &self.values, login };
            settings.extend(present.replaced_by(wanted, knowledge)?);
            notes.extend(present.note(wanted, &settings));
            return Ok(settings);
        }
        if wanted.settings.contains_key(UPSTREAM) {
            return Err(Error::invalid("the upstream belongs in upstream.url, not in settings"));
        }
        if knowledge == Knowledge::Unknown {
            settings.extend(migrations::later_format_settings(&self.values));
        }
        settings.extend(wanted.settings.clone());
        settings.insert(UPSTREAM.to_owned(), json!(wanted.upstream.as_ref().map(|it| &it.url)));
        Ok(settings)
    }
}
