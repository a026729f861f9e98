//! Version 2 of a plugin's file: no kind and no questions, but several versions of its image.

use std::collections::BTreeMap;

use gossamer_drivers::manifest::Name;
use gossamer_drivers::manifest::document::{Node, Place};

use super::{Declared, SHELL, manifest};
use crate::assets::Assets;
use crate::document::{pairs, text, word, word_unless_empty};
use crate::plugin::{Role, Schema};

#[derive(Clone, Debug)]
pub(super) struct Versioned {
    pub(super) schemas: BTreeMap<String, Schema>,
    pub(super) destination: String,
    pub(super) has_parsers: bool,
}

/// Image, tag, shell and script. What a version leaves out is that of `default`.
type Details = [Option<String>; 4];

pub(super) fn read(place: Place<'_>, node: Node) -> Option<Declared> {
    let mut fields = place.fields(node)?;
    fields.required("version", word::<u8>);
    let name = fields.required("name", word::<Name>);
    let description = fields.optional("description", text).unwrap_or_default();
    let destination = fields.optional("destination_urn_template", text).unwrap_or_default();
    let has_parsers = fields.optional("asset_parsers", |_, _| Some(())).is_some();
    let config = fields.optional("default_config", pairs).unwrap_or_default();
    let manifest = fields.optional("manifest", |place, node| manifest(place, node, name.as_ref()));
    let versions = fields.required("plugin_versions", versions).unwrap_or_default();
    let bare = Schema {
        name: name?,
        role: Role::Task,
        description,
        image: None,
        command: None,
        secret_path: None,
        manifest,
    };
    let default = versions.get("default").cloned().unwrap_or_default();
    let mut schemas = BTreeMap::new();
    for (version, own) in versions {
        let [image, tag, shell, script] =
            std::array::from_fn(|at| own.get(at).cloned().flatten().or_else(|| default.get(at)?.clone()));
        let mut place = fields.place(&format!("plugin_versions.{version}"));
        let ((image, tag), script) =
            place.hear(image.zip(tag).zip(script).ok_or("needs image, tag and entrypoint.script"))?;
        let (image, command) = (
            place.hear(format!("{image}:{tag}").parse()),
            vec![shell.unwrap_or(SHELL.to_owned()), "-c".to_owned(), script],
        );
        schemas.insert(version, Schema { image, command: Some(command), ..bare.clone() });
    }
    let schema =
        fields.place("plugin_versions.default").hear(schemas.get("default").cloned().ok_or("is missing"));
    fields.end();
    let versioned = Some(Versioned { schemas, destination, has_parsers });
    Some(Declared { schema: schema?, questions: Vec::new(), config, assets: Assets::default(), versioned })
}

fn versions(mut place: Place<'_>, node: Node) -> Option<BTreeMap<String, Details>> {
    let Node::Object(entries) = node else { return place.hear(Err("must be an object")) };
    Some(
        entries
            .into_iter()
            .filter_map(|(version, node)| {
                details(place.key(&version), node).map(|details| (version, details))
            })
            .collect(),
    )
}

fn details(place: Place<'_>, node: Node) -> Option<Details> {
    let mut fields = place.fields(node)?;
    let [image, tag] = ["image", "tag"].map(|key| fields.optional(key, word_unless_empty));
    let entrypoint = fields.optional("entrypoint", |place, node| {
        let mut fields = place.fields(node)?;
        let both = ["shell", "script"].map(|key| fields.optional(key, word_unless_empty));
        fields.end();
        Some(both)
    });
    fields.end();
    let [shell, script] = entrypoint.unwrap_or_default();
    Some([image, tag, shell, script])
}
