//! Plugins that are a file: `optimus-plugin-NAME.yaml`.

use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::document::{Node, Place};
use gossamer_drivers::manifest::{Name, Problem};
use regex::Regex;

use super::{Answer, Kind, Question, Role, Rules, Schema, SubQuestions};
use crate::assets::Assets;
use crate::document::{self, InvalidDocument, boolean, list, text, word};

#[cfg(test)]
mod tests;
mod versioned;

/// A plugin that is described completely by its file.
#[derive(Clone, Debug)]
pub struct Declared {
    schema: Schema,
    questions: Vec<Question>,
    config: Vec<(String, String)>,
    assets: Assets,
    /// None before version 2 of the format.
    versioned: Option<versioned::Versioned>,
}

/// The shell that runs the script of an entry point.
const SHELL: &str = "/bin/sh";

// === impl Declared ===

impl Declared {
    /// Parses the plugin's file.
    ///
    /// # Errors
    ///
    /// Everything that is wrong with it, each with its path. Unknown keys are errors.
    pub fn from_yaml(text: &str) -> Result<Self, InvalidDocument> {
        let checked = document::read(text, root)?;
        if checked.warnings.is_empty() {
            Ok(checked.value)
        } else {
            Err(InvalidDocument { problems: checked.warnings })
        }
    }

    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    pub(super) fn version(&self, version: &str) -> Option<&Schema> {
        self.versioned.as_ref()?.schemas.get(version)
    }

    /// Fills the task's configuration into `destination_urn_template`. Empty if a value is missing.
    pub(super) fn destination(&self, config: &[(String, String)]) -> String {
        let template =
            self.versioned.as_ref().map(|versioned| versioned.destination.clone()).unwrap_or_default();
        let filled =
            config.iter().fold(template, |text, (name, value)| text.replace(&format!("<{name}>"), value));
        if filled.contains('<') { String::new() } else { filled }
    }

    /// A file of version 2 does not say its kind. As a hook it runs after the task.
    pub(super) fn as_hook(&self) -> Option<Self> {
        let mut hook = self.clone();
        for schema in hook.versioned.as_mut()?.schemas.values_mut().chain([&mut hook.schema]) {
            schema.role = Role::Hook { phase: super::Phase::Post, depends_on: Vec::new() };
        }
        Some(hook)
    }

    /// What its file asks for in vain.
    pub(super) fn remark(&self) -> Option<&'static str> {
        let has_parsers = self.versioned.as_ref()?.has_parsers;
        has_parsers.then_some("asset_parsers has no effect: jobs name their dependencies")
    }

    pub fn questions(&self) -> &[Question] {
        &self.questions
    }

    /// Returns one entry for each answer, and the static ones.
    pub(crate) fn default_config(&self, answers: &[Answer]) -> Vec<(String, String)> {
        let answered = answers.iter().map(|answer| (answer.question.name.clone(), answer.value.clone()));
        let mut config: Vec<(String, String)> = answered.collect();
        for (name, value) in &self.config {
            if !config.iter().any(|(known, _)| known == name) {
                config.push((name.clone(), value.clone()));
            }
        }
        config
    }

    pub(crate) fn default_assets(&self) -> &Assets {
        &self.assets
    }
}

fn root(place: Place<'_>, node: Node) -> Option<Declared> {
    if matches!(&node, Node::Object(entries) if entries.iter().any(|(key, _)| key == "plugin_versions")) {
        return versioned::read(place, node);
    }
    let mut fields = place.fields(node)?;
    let name = fields.required("name", word::<Name>);
    let description = fields.optional("description", text).unwrap_or_default();
    // For humans, and for programs beside the file: everything that a plugin can do is in its file.
    for ignored in ["pluginversion", "pluginmods", "apiversion"] {
        let _ = fields.optional(ignored, |_, _| None::<()>);
    }
    let kind = fields.required("plugintype", word);
    let phase = fields.optional("hooktype", word);
    let depends_on = fields.optional("dependson", |place, node| list(place, node, text)).unwrap_or_default();
    let image = fields.optional("image", word);
    let command = fields.optional("entrypoint", entrypoint);
    let secret_path = fields.optional("secretpath", text).filter(|path| !path.is_empty());
    let manifest = fields.optional("manifest", |place, node| manifest(place, node, name.as_ref()));
    let questions = fields.optional("questions", questions).unwrap_or_default();
    let config = fields.optional("defaultconfig", named_values).unwrap_or_default();
    let assets = fields.optional("defaultassets", named_values).unwrap_or_default();
    let assets = fields.place("defaultassets").hear(Assets::collect(assets));
    let runs = |manifest: &Manifest| {
        manifest.command.is_some()
            || manifest.image_and_tag.is_some()
            || manifest.driver_name() == "build-steps"
    };
    if image.is_none() && !manifest.as_ref().is_some_and(runs) {
        fields.place("image").wrong("is missing, and there is no manifest that says what to run");
    }
    let role = match (kind, phase) {
        (Some(Kind::Hook), Some(phase)) => Some(Role::Hook { phase, depends_on }),
        (Some(Kind::Hook), None) => {
            fields.place("hooktype").wrong("is missing: pre, post or fail");
            None
        }
        (Some(Kind::Task), _) => Some(Role::Task),
        (None, _) => None,
    };
    fields.end();
    let secret_path = secret_path.map(Into::into);
    let schema = Schema { name: name?, role: role?, description, image, command, secret_path, manifest };
    Some(Declared { schema, questions, config, assets: assets?, versioned: None })
}

fn entrypoint(place: Place<'_>, node: Node) -> Option<Vec<String>> {
    if let Node::Text(script) = node {
        return Some(vec![SHELL.to_owned(), "-c".to_owned(), script]);
    }
    let mut fields = place.fields(node)?;
    let shell = fields.optional("shell", text).unwrap_or_else(|| SHELL.to_owned());
    let script = fields.required("script", text);
    fields.end();
    Some(vec![shell, "-c".to_owned(), script?])
}

/// Reads a manifest, whose name may be missing: it is the plugin's.
fn manifest(place: Place<'_>, node: Node, name: Option<&Name>) -> Option<Manifest> {
    let node = match (node, name) {
        (Node::Object(mut entries), Some(name)) if !entries.iter().any(|(key, _)| key == "name") => {
            entries.push(("name".to_owned(), Node::Text(name.to_string())));
            Node::Object(entries)
        }
        (node, _) => node,
    };
    let at = |Problem { path, reason }| Problem { path: format!("{}.{path}", place.path), reason };
    match Manifest::read(node) {
        Ok(checked) => {
            place.findings.warnings.extend(checked.warnings.into_iter().map(at));
            Some(checked.manifest)
        }
        Err(invalid) => {
            place.findings.errors.extend(invalid.problems.into_iter().map(at));
            None
        }
    }
}

fn questions(place: Place<'_>, node: Node) -> Option<Vec<Question>> {
    list(place, node, |place, node| {
        let mut fields = place.fields(node)?;
        let name = fields.required("name", text);
        let question = Question {
            prompt: fields.optional("prompt", text).unwrap_or_default(),
            help: fields.optional("help", text).unwrap_or_default(),
            default: fields.optional("default", text).unwrap_or_default(),
            choices: fields
                .optional("multiselect", |place, node| list(place, node, text))
                .unwrap_or_default(),
            rules: Rules {
                is_required: fields.optional("required", boolean).unwrap_or_default(),
                pattern: fields.optional("regexp", word::<Regex>),
                explanation: fields.optional("validationerror", text).unwrap_or_default(),
                length_min: fields.optional("minlength", word),
                length_max: fields.optional("maxlength", word),
            },
            sub_questions: fields.optional("subquestions", sub_questions).unwrap_or_default(),
            name: name?,
        };
        fields.end();
        Some(question)
    })
}

fn sub_questions(place: Place<'_>, node: Node) -> Option<Vec<SubQuestions>> {
    list(place, node, |place, node| {
        let mut fields = place.fields(node)?;
        let if_value = fields.required("ifvalue", text);
        let questions = fields.required("questions", questions);
        fields.end();
        Some(SubQuestions { if_value: if_value?, questions: questions? })
    })
}

fn named_values(place: Place<'_>, node: Node) -> Option<Vec<(String, String)>> {
    list(place, node, |place, node| {
        let mut fields = place.fields(node)?;
        let (name, value) = (fields.required("name", text), fields.required("value", text));
        fields.end();
        Some((name?, value?))
    })
}
