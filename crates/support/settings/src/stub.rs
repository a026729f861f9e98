//! The manifest that the registry has in the place of each section of a record.
//!
//! It has no settings. It makes the repository exist, causes the event of a change, and is deleted and brought back with
//! its part. Equal settings have equal stubs in every registry, so a restore and an import compare digests as for files.

use std::collections::BTreeMap;

use gossamer_oci::{Digest, Manifest};
use serde_json::{Value, json};

use crate::{Encoded, Form, MirrorKind, Place, Section, Setting, pypi};

/// The digest of the setting.
const OF_RECORD: &str = "dev.gossamer.record";
/// The transaction of a push must know these two of a repository, and reads no record.
pub const MIRRORS: &str = "dev.gossamer.record.mirrors";
pub const REPLACES_PACKAGES: &str = "dev.gossamer.record.replaces-packages";

pub fn is_stub(manifest: &Manifest) -> bool {
    manifest.annotations().contains_key(OF_RECORD)
}

impl Place {
    pub fn stub(&self, setting: &Setting) -> Encoded {
        let digest = Digest::sha256(json!(setting).to_string().as_bytes());
        let mut annotations = BTreeMap::from([(OF_RECORD.to_owned(), digest.to_string())]);
        match (self.form, setting) {
            (Form::Mirror(kind), Setting::Mirror(properties)) => {
                let of_mirror = if kind == MirrorKind::Ostree { "sync" } else { "mirror" };
                for (annotation, key) in [(MIRRORS, of_mirror), (REPLACES_PACKAGES, "replace_packages")] {
                    if matches!(properties.get(key), Some(Value::Bool(true) | Value::Object(_))) {
                        annotations.insert(annotation.to_owned(), true.to_string());
                    }
                }
            }
            (Form::Pypi, setting) => annotations.extend(pypi::for_policy(setting)),
            (Form::Packages | Form::Mirror(_) | Form::CleanUp, _) => {}
        }
        self.encode(&annotations)
    }

    pub fn section(&self, setting: Setting) -> Section {
        Section { revision: self.stub(&setting).digest, setting }
    }
}
