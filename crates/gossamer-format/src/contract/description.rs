//! What a format declares about itself.

use std::collections::BTreeMap;

use gossamer_sdk::{Declaration, FailurePolicy, Policy};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

const CHECKSUMS: [&str; 4] = ["md5", "sha1", "sha256", "sha512"];

/// The right that these methods need on a path for which the format has no route.
const FALLBACKS: [(&[&str], &str); 3] =
    [(&["GET", "HEAD"], "pull"), (&["PUT", "POST"], "push"), (&["DELETE"], "delete")];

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
    /// Patterns of the groups that have pre-releases, of which a clean-up can keep another number.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pre_release_groups: Vec<String>,
    /// Whether a repository can have an upstream.
    pub proxy: bool,
    /// Whether the format gives packages in lower case and with `-` for `_`. The host does that to what users type.
    pub folds_names: bool,
    /// Whether the package `a/b` also hides the upstream's `a/b/c`.
    pub nests_names: bool,
    /// Whether authors choose the upstream's times. A version that appears in a known index then dates from that moment.
    pub authors_choose_times: bool,
    /// Whether a group lists the versions that all its upstreams have of a package, and not only those of the first.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub merges_upstreams: bool,
    /// Whether the format gives packages and versions in lower case. The host does that to what users type.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignores_case: bool,
    /// A header in which clients send their token. Cores take it from there, and the format never sees it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_header: Option<String>,
    /// The same for a token in the path: `t` for `/t/TOKEN` before or after the repository's path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_after_segment: Option<String>,
    /// Patterns of the upstream's indexes that list many packages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub whole_indexes: Vec<String>,
    /// Whether a fetched version stays listed when the upstream's index drops it and has a higher one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lists_dropped_versions: bool,
    /// Whether a slow download is passed on as it arrives. Otherwise clients wait for it by following redirects.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub streams_downloads: bool,
    /// Whether [`route`](crate::Format::route) reads neither the user nor any header but `accept` to choose an index.
    /// Cores then serve an index alone until it changes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reusable_indexes: bool,
    /// Such indexes of several repositories cannot be merged, so the format has no groups.
    #[doc(hidden)]
    #[serde(skip)]
    pub signs_indexes_together: bool,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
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

    pub(crate) fn is_whole(&self, index: &str) -> bool {
        self.whole_indexes.iter().any(|pattern| crate::rules::matches(pattern, index))
    }

    fn verbs(&self) -> Vec<&'static str> {
        let mut verbs = vec!["list", "get", "delete", "promote", "snapshot", "keep", "guard"];
        if self.proxy {
            verbs.extend(["upstream", "minimum_age", "offline"]);
        }
        if !self.signs_indexes_together {
            verbs.push("include");
        }
        verbs
    }

    #[doc(hidden)]
    pub fn policy(&self) -> Policy {
        let mut routes: Vec<_> = self.routes.iter().map(Route::in_policy).collect();
        for (methods, right) in FALLBACKS {
            // Cores warn of a route that never matches, and the format's author could not remove this one.
            if !methods.iter().all(|method| self.routes.iter().any(|route| route.takes_every_path(method))) {
                routes.push(Route::forward(methods, "/{rest*}", right).in_policy());
            }
        }
        let Self { name, label, commands, error, challenge, .. } = self;
        let label = if label.is_empty() { name } else { label };
        let mut data = json!({
            "dev.gossamer.parts": serde_json::from_str::<Value>(PARTS).unwrap_or_default(),
            "hidden_names": self.hidden_names,
            "verbs": self.verbs(),
            "name": name, "label": label, "commands": commands, "routes": routes, "error": error, "challenge": challenge,
        });
        let has_token_place = self.token_header.is_some() || self.token_after_segment.is_some();
        if let Some(data) = data.as_object_mut().filter(|_| has_token_place) {
            let places = json!({ "header": self.token_header, "after_segment": self.token_after_segment });
            data.insert("dev.gossamer.token".into(), places);
        }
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
        Self { title: title.into(), text: text.into(), step: None, note: None, file: None }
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

    /// Makes the text the lines that users put into this file, in place of a command.
    #[must_use]
    pub fn file(self, file: &str) -> Self {
        Self { file: Some(file.into()), ..self }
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

    /// Whether no request with this method gets past the route. Those with invalid names get past `file` and `store`.
    fn takes_every_path(&self, method: &str) -> bool {
        let variable = self.path.strip_prefix("/{").and_then(|path| path.strip_suffix("*}"));
        let has_every_path = variable.is_some_and(|name| !name.contains(['/', '{', '}']));
        let action = self.rest.get("action").and_then(Value::as_str);
        let methods = self.rest.get("methods").and_then(Value::as_array);
        let has_method = methods.is_none_or(|methods| methods.iter().any(|own| own.as_str() == Some(method)));
        has_every_path && has_method && matches!(action, Some("forward" | "output"))
    }

    fn in_policy(&self) -> Self {
        let mut rest = self.rest.clone();
        if rest.get("action").is_some_and(|action| action == "file") {
            rest.entry("else").or_insert("forward".into());
        }
        Self { path: format!("/{{repository}}{}", self.path), rest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rights of the routes that the policy has after the format's own.
    fn fallbacks(routes: &[Route]) -> Vec<String> {
        let description = Description { routes: routes.to_vec(), ..Description::new("notes", "1.0.0", "") };
        let data: Value = serde_json::from_str(&description.policy().data).unwrap();
        let appended = data["routes"].as_array().unwrap().iter().skip(routes.len());
        appended.map(|route| route["right"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_fallback_is_left_out_only_if_the_format_takes_all_its_requests() {
        let put = Route::forward(&["PUT"], "/{rest*}", "create");
        let post = Route::forward(&["POST", "DELETE"], "/{path*}", "update");
        assert_eq!(fallbacks(&[put.clone(), post]), ["pull"]);
        assert!(fallbacks(&[Route::new("/{rest*}", "output")]).is_empty());

        for narrower in [
            put,
            Route::file("/{rest*}", "{rest}"),
            Route::forward(&["DELETE"], "/{name+}", "update"),
            Route::forward(&["DELETE"], "/{name}/{rest*}", "update"),
        ] {
            assert_eq!(fallbacks(&[narrower]), ["pull", "push", "delete"]);
        }
    }
}
