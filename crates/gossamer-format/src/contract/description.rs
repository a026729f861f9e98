//! What a format declares about itself.

use std::collections::BTreeMap;

use gossamer_sdk::{Declaration, FailurePolicy, Policy};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

const CHECKSUMS: [&str; 4] = ["md5", "sha1", "sha256", "sha512"];

/// What the host keeps in each part of a repository, so that cores protect it on `/v2`.
const PARTS: &str = include_str!("../../../../policies/format.parts.json");

/// What a format declares about itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Description {
    /// The plugin's name. A repository is at `/artifacts/NAME/REPOSITORY/`.
    pub name: String,
    pub version: String,
    /// For people, such as `Helm charts`.
    pub label: String,
    pub commands: Vec<Command>,
    /// Regular expressions for the whole names of files that the console does not list, such as pointers.
    pub hidden_names: Vec<String>,
    /// What none of them matches needs `pull` for GET and HEAD, `push` for PUT and POST, and `delete` for DELETE.
    pub routes: Vec<Route>,
    /// Which of `md5`, `sha1` and `sha512` each file gets besides `sha256`.
    pub checksums: Vec<String>,
    /// The JSON in which clients expect a refusal, with the string `{reason}`. By default it is plain text.
    pub error: Option<Value>,
    /// A further `WWW-Authenticate` of a 401.
    pub challenge: Option<String>,
    /// The longest body of a request. By default 4 GiB.
    pub upload_bytes_max: Option<u64>,
    /// The format's own settings of a repository, with their defaults.
    pub options: BTreeMap<String, String>,
    /// Patterns of groups of which retention leaves no trace, since their names are never used twice, and many.
    pub forgotten_groups: Vec<String>,
    /// Whether a repository can have an upstream.
    pub proxy: bool,
    /// Whether the format gives packages in lower case and with `-` for `_`. The host does that to what users type.
    pub folds_names: bool,
    /// Whether the package `a/b` also hides the upstream's `a/b/c`.
    pub nests_names: bool,
    /// Whether authors choose the upstream's times. A version that appears in a known index then dates from that moment.
    pub authors_choose_times: bool,
}

/// What users type, with placeholders such as `{url}` and `{package}`: see `docs/reference/plugin-api.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    title: String,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    step: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

/// One of a policy's routes, with a path below the repository.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Route {
    path: String,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

impl Description {
    pub fn new(name: &str, version: &str, label: &str) -> Self {
        Self { name: name.into(), version: version.into(), label: label.into(), ..Self::default() }
    }

    /// The artifact type of `file`s, which the plugin claims, or of something else that the host keeps.
    pub(crate) fn artifact_type(&self, of: &str) -> String {
        format!("application/vnd.gossamer.{}.{of}.v1", self.name)
    }

    #[doc(hidden)]
    pub fn policy(&self) -> Policy {
        let rest = [
            Route::forward(&["GET", "HEAD"], "/{rest*}", "pull"),
            Route::forward(&["PUT", "POST"], "/{rest*}", "push"),
            Route::forward(&["DELETE"], "/{rest*}", "delete"),
        ];
        let routes: Vec<_> = self.routes.iter().chain(&rest).map(Route::in_policy).collect();
        let Self { name, label, commands, error, challenge, .. } = self;
        let label = if label.is_empty() { name } else { label };
        let data = json!({
            "dev.gossamer.parts": serde_json::from_str::<Value>(PARTS).unwrap_or_default(),
            "hidden_names": self.hidden_names,
            "name": name, "label": label, "commands": commands, "routes": routes, "error": error, "challenge": challenge,
        });
        let module = concat!(
            include_str!("../../../../policies/format.rego"),
            include_str!("../../../../policies/management.rego")
        );
        Policy { module: module.to_owned(), data: data.to_string() }
    }

    #[doc(hidden)]
    pub fn declaration(&self) -> Result<Declaration, String> {
        let Self { name, version, .. } = self;
        if let Some(unknown) = self.checksums.iter().find(|name| !CHECKSUMS.contains(&name.as_str())) {
            return Err(format!("the checksum {unknown:?} is none of {}", CHECKSUMS.join(", ")));
        }
        if let Some(Route { path, .. }) = self.routes.iter().find(|route| !route.path.starts_with('/')) {
            return Err(format!("the route {path:?} must begin with a slash"));
        }
        let invalid_name = || format!("{name:?} is not a plugin name");
        Ok(Declaration {
            name: name.parse().map_err(|_| invalid_name())?,
            version: version.parse().map_err(|_| format!("{version:?} is not a semantic version"))?,
            media_types: vec![self.artifact_type("file").parse().map_err(|_| invalid_name())?],
            kinds: Vec::new(),
            repositories: Vec::new(),
            backfill: false,
            failures: FailurePolicy::default(),
            policy: self.policy(),
        })
    }
}

impl Command {
    /// Installs or downloads.
    pub fn new(title: &str, text: &str) -> Self {
        Self { title: title.into(), text: text.into(), step: None, note: None }
    }

    /// Makes the repository known to the client.
    pub fn setup(title: &str, text: &str) -> Self {
        Self { step: Some("setup".into()), ..Self::new(title, text) }
    }

    /// Gives the client an access token. It is shown only where one is needed.
    pub fn login(title: &str, text: &str) -> Self {
        Self { step: Some("login".into()), ..Self::new(title, text) }
    }

    /// Is shown to those who may publish.
    pub fn publish(title: &str, text: &str) -> Self {
        Self { step: Some("publish".into()), ..Self::new(title, text) }
    }

    /// Adds a sentence beside the title.
    #[must_use]
    pub fn note(self, note: &str) -> Self {
        Self { note: Some(note.into()), ..self }
    }
}

impl Route {
    /// Cores serve the repository's own file of this name, which may have the path's variables.
    pub fn file(path: &str, name: &str) -> Self {
        Self::new(path, "file").with("name", name)
    }

    /// These requests need another right than their method suggests.
    pub fn forward(methods: &[&str], path: &str, right: &str) -> Self {
        Self::new(path, "forward").with("methods", methods).with("right", right)
    }

    pub fn new(path: &str, action: &str) -> Self {
        Self { path: path.into(), rest: Map::new() }.with("action", action)
    }

    /// Sets another key, such as `content_type`.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.rest.insert(key.into(), value.into());
        self
    }

    fn in_policy(&self) -> Self {
        let mut rest = self.rest.clone();
        if rest.get("action").is_some_and(|action| action == "file") {
            rest.entry("else").or_insert("forward".into());
        }
        Self { path: format!("/{{repository}}{}", self.path), rest }
    }
}
