//! Reads routes from the value of their rule, and refuses every key that would have no effect. Pure.

use gossamer_oci::MediaType;
use gossamer_oci::files::Name;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::template::{PathTemplate, TextTemplate};
use super::{Action, FileTemplate, RULE, Right, Route, Routes, Written, is_part};
use crate::output::is_header_value;

/// Every request may be matched against all of them.
const ROUTES_MAX: usize = 64;

/// Of a route as JSON.
const ROUTE_BYTES_MAX: usize = 2048;

const METHODS: [&str; 7] = ["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"];

const NO_REPOSITORY: &str = "path: it needs the variable {repository} or {repository+}";

/// The keys of a route that have not been read yet.
struct Keys(Map<String, Value>);

impl TryFrom<Written> for Routes {
    type Error = String;

    fn try_from(Written { routes, line, refusals, presentation }: Written) -> Result<Self, String> {
        if routes.len() > ROUTES_MAX {
            return Err(format!("{RULE} can have at most {ROUTES_MAX} routes"));
        }
        let read = |(position, written)| route(written).map_err(|why| format!("{RULE}[{position}]: {why}"));
        let routes = routes.into_iter().enumerate().map(read).collect::<Result<_, _>>()?;
        Self { routes, line, ..Self::default() }.with_refusals(refusals)?.with_presentation(presentation)
    }
}

fn route(written: Value) -> Result<Route, String> {
    if written.to_string().len() > ROUTE_BYTES_MAX {
        return Err(format!("a route can have at most {ROUTE_BYTES_MAX} bytes"));
    }
    let mut keys = Keys(written.as_object().cloned().ok_or("a route must be an object")?);
    let path =
        PathTemplate::parse(&keys.required::<String>("path")?).map_err(|why| format!("path: {why}"))?;
    let word: String = keys.required("action")?;
    let (action, allowed, rights): (_, &[&str], _) = match word.as_str() {
        "file" => (keys.file(&path)?, &["GET", "HEAD"], keys.rights(Some(Right::Pull))?),
        "store" => (keys.store(&path)?, &["PUT", "POST"], keys.rights(Some(Right::Push))?),
        "forward" => (Action::Forward, &METHODS, keys.rights(None)?),
        "output" => (Action::Output, &METHODS, Vec::new()),
        "login" if path.has_repository() => (Action::Login, &["PUT"], Vec::new()),
        "login" => return Err(NO_REPOSITORY.to_owned()),
        "logout" if path.ends_with("token") => (Action::Logout, &["DELETE"], Vec::new()),
        "logout" => return Err("path: its last segment must be {token}".to_owned()),
        other => {
            return Err(format!(
                "action: {other:?} is none of file, store, forward, output, login and logout"
            ));
        }
    };
    if word == "file" && rights != [Right::Pull] {
        return Err("right: a file needs pull and nothing else, as it does through /v2".to_owned());
    }
    // One right for all methods would let readers delete, or a link do so.
    let methods: Option<Vec<String>> =
        if action == Action::Forward { Some(keys.required("methods")?) } else { keys.optional("methods")? };
    // A POST often has a form or nothing as its body, which must not become the file unasked.
    let usual: &[&str] = if word == "store" { &["PUT"] } else { allowed };
    let methods = methods.unwrap_or_else(|| usual.iter().copied().map(str::to_owned).collect());
    if methods.is_empty() || methods.iter().any(|method| !allowed.contains(&method.as_str())) {
        return Err(format!("methods: the action {word} takes one or more of {}", allowed.join(", ")));
    }
    match keys.0.keys().next() {
        Some(key) => Err(format!("the key {key:?} has no effect in this route: correct or remove it")),
        None => Ok(Route { written, methods, path, rights, action }),
    }
}

impl Keys {
    fn optional<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>, String> {
        self.0.remove(key).map(serde_json::from_value).transpose().map_err(|error| format!("{key}: {error}"))
    }

    fn required<T: DeserializeOwned>(&mut self, key: &str) -> Result<T, String> {
        self.optional(key)?.ok_or_else(|| format!("the key {key:?} is missing"))
    }

    /// `least` is what the action needs in any case.
    fn rights(&mut self, least: Option<Right>) -> Result<Vec<Right>, String> {
        let is_list = self.0.get("right").is_some_and(Value::is_array);
        let named =
            if is_list { self.optional("right")? } else { self.optional("right")?.map(|one| vec![one]) };
        let mut rights: Vec<Right> = named.or(least.map(|least| vec![least])).unwrap_or_default();
        rights.sort();
        rights.dedup();
        match least {
            None if rights.is_empty() => {
                Err("name the right that it needs, such as \"right\": \"pull\"".to_owned())
            }
            Some(least) if !rights.contains(&least) => {
                Err(format!("right: this action always needs {}", serde_json::json!(least)))
            }
            Some(_) | None => Ok(rights),
        }
    }

    fn file(&mut self, path: &PathTemplate) -> Result<Action, String> {
        let file = self.file_template(path, true)?;
        let cache_control: Option<String> = self.optional("cache_control")?;
        if cache_control.as_deref().is_some_and(|text| !is_header_value(text)) {
            return Err("cache_control: it must be visible ASCII".to_owned());
        }
        let miss = self.optional("else")?.unwrap_or_default();
        Ok(Action::File { file, content_type: self.optional("content_type")?, cache_control, miss })
    }

    fn store(&mut self, path: &PathTemplate) -> Result<Action, String> {
        let commit: Option<MediaType> = match self.required::<String>("then")?.as_str() {
            "commit" => Some(self.required("artifact_type")?),
            "forward" => None,
            other => return Err(format!("then: {other:?} is neither commit nor forward")),
        };
        let file = self.file_template(path, commit.is_some())?;
        Ok(Action::Store { file, bytes_max: self.optional("bytes_max")?, commit })
    }

    fn file_template(&mut self, path: &PathTemplate, needs_name: bool) -> Result<FileTemplate, String> {
        if !path.has_repository() {
            return Err(NO_REPOSITORY.to_owned());
        }
        let part = self.optional("part")?.unwrap_or_else(|| "files".to_owned());
        let part = TextTemplate::parse(&part, path).map_err(|why| format!("part: {why}"))?;
        if !is_part(&part.sample()) {
            return Err("part: it must be lower-case words, joined by hyphens".to_owned());
        }
        let name = self.optional("name")?.or_else(|| path.has("name").then(|| "{name}".to_owned()));
        let name = name.map(|name| TextTemplate::parse(&name, path)).transpose();
        let Some(name) = name.map_err(|why| format!("name: {why}"))? else {
            let unnamed = FileTemplate { part, name: None, naming: Default::default(), media_type: None };
            let why = "the path has no {name}, and the key \"name\" is missing";
            return if needs_name { Err(why.to_owned()) } else { Ok(unnamed) };
        };
        name.sample().parse::<Name>().map_err(|why| format!("name: {why}"))?;
        let naming = self.optional("naming")?.unwrap_or_default();
        Ok(FileTemplate { part, name: Some(name), naming, media_type: self.optional("media_type")? })
    }
}
