//! The manifests in which settings are pushed. A core puts what they say into the record, and stores only a stub.

use std::collections::BTreeMap;

use gossamer_keep::KeepRule;
use gossamer_oci::{Descriptor, Digest, Manifest};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{Encoded, Form, MirrorKind, Place, Setting, Unreadable, migrations, pypi};

/// The annotation that has an [`Unreadable`], so that a restore and an import lose none.
const UNREADABLE: &str = "dev.gossamer.unreadable";
/// Cores store a manifest with this annotation only for a user who has the rights that it lists.
const REQUIRES: &str = "dev.gossamer.access.requires";

const ACTIVITY_BYTES_MAX: usize = 16 << 10;

/// The content of the layers that [`Place::layers_needed`] names. One that the registry has lost is left out.
pub type Blobs = BTreeMap<Digest, Vec<u8>>;

/// An object with one key.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Retention {
    /// 0 for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    keep_versions: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keep: Option<KeepRule>,
}

impl Retention {
    fn of(rule: &KeepRule) -> Self {
        let keep_versions = rule.as_count();
        Self { keep_versions, keep: keep_versions.is_none().then(|| rule.clone()) }
    }
}

impl Place {
    /// The setting as the activity has it. None if it cannot be read, or is too large for that.
    pub fn for_activity(&self, setting: &Setting) -> Option<Value> {
        let mut shown = match setting.keep() {
            Ok(rule) => json!(Retention::of(rule)),
            Err(_) => self.form.shown(setting).ok()?.into(),
        };
        // OpenPGP keys fill pages. The digest in their place still changes with them.
        if let Some(Value::String(keys)) = shown.pointer_mut("/options/gpg_key") {
            *keys = format!("(keys {:.12})", Digest::sha256(keys.as_bytes()).hex());
        }
        (shown.to_string().len() <= ACTIVITY_BYTES_MAX).then_some(shown)
    }

    pub fn document(&self, setting: &Setting) -> Encoded {
        let (key, value) = match setting {
            Setting::Packages(settings) => (self.annotation(), json!(settings)),
            Setting::Mirror(properties) => (self.annotation(), properties.clone()),
            Setting::Keep(rule) => (self.annotation(), json!(Retention::of(rule))),
            Setting::Unreadable(unreadable) => (UNREADABLE.to_owned(), json!(unreadable)),
        };
        let mut annotations = BTreeMap::from([(key, value.to_string())]);
        annotations.extend(self.requirement().map(|required| (REQUIRES.to_owned(), required)));
        self.encode(&annotations)
    }

    /// The layers that [`read`](Self::read) needs besides the manifest.
    pub fn layers_needed<'a>(&self, manifest: &'a Manifest) -> Vec<&'a Descriptor> {
        if self.form == Form::Pypi { migrations::pypi_layers(manifest).collect() } else { Vec::new() }
    }

    /// What a document of any release says. `content` is the manifest as it was pushed.
    pub fn read(&self, manifest: &Manifest, content: &[u8], blobs: &Blobs) -> Setting {
        self.parse(manifest, blobs).unwrap_or_else(|reason| {
            let all = [content].into_iter().chain(blobs.values().map(Vec::as_slice));
            let original = all.map(|bytes| String::from_utf8_lossy(bytes).into_owned()).collect();
            Setting::Unreadable(Unreadable { reason: format!("{reason:.500}"), original })
        })
    }

    fn parse(&self, manifest: &Manifest, blobs: &Blobs) -> Result<Setting, String> {
        let annotations = manifest.annotations();
        if let Some(text) = annotations.get(UNREADABLE) {
            return serde_json::from_str(text).map(Setting::Unreadable).map_err(|error| error.to_string());
        }
        if self.requirement().is_some_and(|required| annotations.get(REQUIRES) != Some(&required)) {
            return Err("they were stored without a check of their author's rights".to_owned());
        }
        let annotation = self.annotation();
        let value = match (annotations.get(&annotation), self.form) {
            (Some(text), _) => serde_json::from_str(text).map_err(|error| error.to_string())?,
            (None, Form::Packages) => migrations::in_facts(manifest)?,
            (None, Form::Pypi) => migrations::in_pypi_layers(manifest, blobs)?,
            (None, Form::Mirror(_) | Form::CleanUp) => {
                return Err(format!("the annotation {annotation} is missing"));
            }
        };
        let Value::Object(fields) = value else { return Err("they are no JSON object".to_owned()) };
        match self.form {
            Form::Packages => serde_json::from_value(fields.into())
                .map(Setting::Packages)
                .map_err(|error| error.to_string()),
            Form::Pypi => {
                pypi::read(fields).map(Box::new).map(Setting::Packages).map_err(|error| error.to_string())
            }
            Form::Mirror(_) => Ok(Setting::Mirror(fields.into())),
            Form::CleanUp => rule_in(fields.into()).map(Setting::Keep),
        }
    }

    fn annotation(&self) -> String {
        match self.form {
            Form::Packages | Form::Pypi => "dev.gossamer.settings".to_owned(),
            Form::Mirror(kind) => format!("dev.gossamer.{}.properties", kind.plugin()),
            Form::CleanUp => "dev.gossamer.retention".to_owned(),
        }
    }

    /// These settings make a plugin change content when no user is present. Cores know by themselves what yum needs.
    fn requirement(&self) -> Option<String> {
        let repository = &self.repository;
        match self.form {
            Form::Mirror(MirrorKind::Ostree) => Some(format!("{repository}/file:create,update,delete")),
            Form::Mirror(MirrorKind::Tree) => Some(format!("{repository}/files:create,update,delete")),
            Form::CleanUp => Some(format!("{repository}:delete")),
            Form::Packages | Form::Pypi | Form::Mirror(MirrorKind::Yum) => None,
        }
    }
}

fn rule_in(document: Value) -> Result<KeepRule, String> {
    match serde_json::from_value(document).map_err(|error| error.to_string())? {
        Retention { keep_versions: Some(count), keep: None } => Ok(KeepRule::of_count(count)),
        Retention { keep_versions: None, keep: Some(rule) } => rule.check(false).map(|()| rule),
        Retention { .. } => Err("it must have either keep or keep_versions".to_owned()),
    }
}
