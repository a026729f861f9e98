//! Version objects and `package.json`. Values stay as they were written: the order of `exports` has a meaning.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::{Result, json};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::{RawValue, to_raw_value};

/// A version object with its readme fits into facts at this size, however badly it compresses.
const WITH_README_BYTES_MAX: usize = 40 << 10;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Object(pub(super) BTreeMap<String, Box<RawValue>>);

/// None if the member is missing or no string. Then it is not parsed, however large it is.
pub(super) fn text_member(members: &json::Members<'_>, key: &str) -> Result<Option<String>> {
    let is_text = members.get(key).is_some_and(|raw| raw.get().starts_with('"'));
    if is_text { json::member(members, key) } else { Ok(None) }
}

impl Object {
    /// Empty if it is missing or of another type, as many fields of old packages are.
    pub(super) fn get<T: DeserializeOwned + Default>(&self, key: &str) -> T {
        self.0.get(key).and_then(|raw| serde_json::from_str(raw.get()).ok()).unwrap_or_default()
    }

    pub(super) fn text(&self, key: &str) -> String {
        self.get(key)
    }

    pub(super) fn set(&mut self, key: &str, value: impl Serialize) -> Result<()> {
        self.0.insert(key.into(), to_raw_value(&value)?);
        Ok(())
    }

    pub(super) fn only(mut self, keys: &str) -> Self {
        Self(keys.split(' ').filter_map(|key| self.0.remove_entry(key)).collect())
    }

    /// Keeps as much as there is room for of its own readme, or else of the packument's.
    pub(super) fn fit_readme(&mut self, fallback: &str) -> Result<()> {
        let mut readme = Some(self.text("readme")).filter(|it| !it.is_empty()).unwrap_or(fallback.into());
        self.0.remove("readme");
        let room = WITH_README_BYTES_MAX.saturating_sub(serde_json::to_vec(self)?.len());
        readme.truncate(readme.floor_char_boundary(room));
        self.set("readme", readme)
    }

    /// Without the directory that npm removes from them.
    pub(super) fn install_scripts(&self) -> Vec<String> {
        let scripts: Self = self.get("scripts");
        let plain = |key| scripts.text(key).trim_start_matches("./").replace("node_modules/.bin/", "");
        ["preinstall", "install", "postinstall"].map(plain).into_iter().filter(|it| !it.is_empty()).collect()
    }

    /// Those that `dist` declares. One that cannot be decoded stays as it is, so that no content matches it.
    pub(super) fn checksums(&self) -> BTreeMap<String, String> {
        let dist: Self = self.get("dist");
        let mut all = BTreeMap::from([("sha1".to_owned(), dist.text("shasum").to_lowercase())]);
        for (algorithm, hash) in dist.text("integrity").split([' ', '?']).filter_map(|it| it.split_once('-'))
        {
            all.insert(algorithm.into(), BASE64_STANDARD.decode(hash).map_or(hash.into(), hex::encode));
        }
        all.retain(|name, hash| ["sha1", "sha256", "sha512"].contains(&name.as_str()) && !hash.is_empty());
        all
    }
}
