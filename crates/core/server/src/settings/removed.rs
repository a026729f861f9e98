//! The keys of a core's file that 0.4.0 read, and this release does not. `gossamer upgrade` carries them into the catalog.

use std::fmt;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Map, Value};
use toml_edit::{DocumentMut, Item};

pub(crate) const RETENTION_RULES: &str = "registry.collection.rules";
pub(crate) const UPDATE_INCLUDES_CONFIGURE: &str = "access.update_includes_configure";

/// A view of the whole file, in which all other keys are skipped.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Removed {
    safe_defaults: Option<bool>,
    pub(crate) access: Access,
    pub(crate) caches: Option<Vec<Cache>>,
    pub(crate) webhooks: Option<Vec<Webhook>>,
    registry: Registry,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Access {
    pub(crate) accounts: Option<PathBuf>,
    pub(crate) first_user: Option<String>,
    pub(crate) first_hash_end: Option<String>,
    /// Beside it, `first_user` has today's meaning.
    first_password_file: Option<PathBuf>,
    pub(crate) rules: Option<Vec<Rule>>,
    pub(crate) anonymous_pull: Option<bool>,
    pub(crate) update_includes_configure: Option<bool>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rule {
    pub(crate) principals: Vec<String>,
    #[serde(default)]
    pub(crate) repositories: Vec<String>,
    pub(crate) actions: Vec<String>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct Cache {
    pub(crate) prefix: String,
    pub(crate) url: String,
    pub(crate) credentials_file: Option<PathBuf>,
    #[serde(default)]
    pub(crate) allow: Vec<String>,
    /// These have the same names in the catalog.
    #[serde(flatten)]
    pub(crate) settings: Map<String, Value>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct Webhook {
    pub(crate) name: String,
    pub(crate) secret_file: PathBuf,
    pub(crate) ca_file: Option<PathBuf>,
    /// These have the same names in the catalog.
    #[serde(flatten)]
    pub(crate) settings: Map<String, Value>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Registry {
    collection: Collection,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Collection {
    rules: Option<Vec<RetentionRule>>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct RetentionRule {
    /// A regular expression.
    pub(crate) repositories: String,
}

impl Removed {
    /// Those that the file has.
    pub(crate) fn keys(&self) -> Vec<&'static str> {
        let access = &self.access;
        let is_first_user_of_accounts = access.accounts.is_some() || access.first_password_file.is_none();
        let all = [
            ("safe_defaults", self.safe_defaults.is_some()),
            ("access.accounts", access.accounts.is_some()),
            ("access.first_user", access.first_user.is_some() && is_first_user_of_accounts),
            ("access.first_hash_end", access.first_hash_end.is_some()),
            ("access.rules", access.rules.is_some()),
            ("access.anonymous_pull", access.anonymous_pull.is_some()),
            (UPDATE_INCLUDES_CONFIGURE, access.update_includes_configure.is_some()),
            ("caches", self.caches.is_some()),
            ("webhooks", self.webhooks.is_some()),
            (RETENTION_RULES, self.registry.collection.rules.is_some()),
        ];
        all.into_iter().filter(|(_, is_there)| *is_there).map(|(key, _)| key).collect()
    }

    pub(crate) fn turns_safe_defaults_off(&self) -> bool {
        self.safe_defaults == Some(false)
    }

    pub(crate) fn retention_rules(&self) -> &[RetentionRule] {
        self.registry.collection.rules.as_deref().unwrap_or_default()
    }

    /// The files that these keys name. Until the upgrade, a backup needs them.
    pub(super) fn files(&mut self) -> Vec<(&'static str, Option<&mut PathBuf>)> {
        let mut files = vec![("access.accounts", self.access.accounts.as_mut())];
        for cache in self.caches.iter_mut().flatten() {
            files.push(("caches.credentials_file", cache.credentials_file.as_mut()));
        }
        for webhook in self.webhooks.iter_mut().flatten() {
            files.push(("webhooks.secret_file", Some(&mut webhook.secret_file)));
            files.push(("webhooks.ca_file", webhook.ca_file.as_mut()));
        }
        files
    }
}

/// A webhook's URL may be a secret.
impl fmt::Debug for Removed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.keys()).finish()
    }
}

/// The text of a file without these dotted keys. All else stays as it was written.
pub(crate) fn without(text: &str, keys: &[&str]) -> String {
    // Whoever parses the result reports an error.
    let Ok(mut document) = text.parse::<DocumentMut>() else { return text.to_owned() };
    for key in keys {
        let mut names: Vec<_> = key.split('.').collect();
        let last = names.pop().unwrap_or_default();
        let parent = names
            .into_iter()
            .try_fold(document.as_item_mut(), |item, name| item.as_table_like_mut()?.get_mut(name));
        if let Some(table) = parent.and_then(Item::as_table_like_mut) {
            table.remove(last);
        }
    }
    document.to_string()
}
