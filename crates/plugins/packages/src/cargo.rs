//! Rust's crates: the sparse index and the web API.

mod about;
mod commands;
mod index;
mod names;
mod publish;
#[cfg(test)]
mod tests;
mod upstream;

use std::fs;

use gossamer_format::{
    About, Changes, Description, Document, Download, Error, File, Format, Index, Lookup, NameCheck, Request,
    Result, Route, Search, Source, Target, Upload, Upstream,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;

use index::Yank;
use names::Name;

/// The format of the plugin `cargo`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cargo;

#[derive(Serialize, Deserialize)]
enum View {
    /// The index file of this name.
    Lines(String),
    Owners,
    Search,
}

impl Format for Cargo {
    fn describe(&self) -> Description {
        let mut format = Description::new("cargo", env!("CARGO_PKG_VERSION"), "Rust crates");
        format.commands = commands::all();
        format.reusable_indexes = true;
        format.pre_release_groups = vec!["pre-release".into()];
        format.routes = vec![
            Route::file("/api/v1/crates/{crate}/{version}/download", "{crate}/{crate}-{version}.crate"),
            Route::forward(&["PUT"], "/api/v1/crates/new", "create"),
            Route::forward(&["DELETE"], "/api/v1/crates/{crate}/{version}/yank", "update"),
            Route::forward(&["PUT"], "/api/v1/crates/{crate}/{version}/unyank", "update"),
            Route::forward(&["PUT", "DELETE"], "/api/v1/crates/{crate}/owners", "update"),
        ];
        format.error = Some(json!({"errors": [{"detail": "{reason}"}]}));
        format.challenge = Some("Cargo".into());
        format.upload_bytes_max = Some(512 << 20);
        format.proxy = true;
        format.folds_names = true;
        format
    }

    fn route(&self, request: &Request) -> Result<Target> {
        match (request.method.as_str(), segments(request).as_slice()) {
            ("GET", ["index", "config.json"]) => Ok(Target::Reply(configuration(request))),
            ("GET", ["index", directories @ .., name]) => {
                let lower = name.to_ascii_lowercase();
                let name = Name::parse(&lower)?;
                if !directories.join("/").eq_ignore_ascii_case(&name.prefix()) {
                    return Err(unknown(request));
                }
                Ok(Target::Index(Lookup::new(name.package(), json!(View::Lines(lower.clone())), Some(lower))))
            }
            (_, ["api", "v1", "crates", path @ ..]) => route_api(request, path),
            // `gossamer repair` asks for a file by its name.
            ("GET", [name, file]) => {
                let version =
                    file.strip_prefix(&format!("{name}-")).and_then(|rest| rest.strip_suffix(".crate"));
                route_api(request, &[name, version.ok_or_else(|| unknown(request))?, "download"])
            }
            _ => Err(unknown(request)),
        }
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        if let [.., name, version, action @ ("yank" | "unyank")] = *segments(request) {
            let yank = Yank { name: name.into(), version: version.into(), yanked: action == "yank" };
            let upload = Upload::edit(Name::parse(name)?.package(), json!(yank));
            return Ok(upload.reply(200, Document::json(&json!({"ok": true}))));
        }
        let reply = json!({"warnings": {"invalid_categories": [], "invalid_badges": [], "other": []}});
        Ok(Upload::new(vec![publish::read(body)?]).reply(200, Document::json(&reply)))
    }

    fn streams_uploads(&self) -> bool {
        true
    }

    /// A lock file has the crates of all platforms.
    fn locks_unfetched_versions(&self) -> bool {
        true
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[""]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        about::read(body)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        Ok(vec![match View::deserialize(&index.view)? {
            View::Lines(name) => Document::text(index::lines(&name, &index.files)?),
            View::Owners => Document::json(&json!({"users": []})),
            View::Search => {
                let crates = index.files.iter().map(|file| {
                    let File { version, description, .. } = file;
                    json!({"name": Name::of(file).as_str(), "max_version": version, "description": description})
                });
                Document::json(&json!({"crates": Vec::from_iter(crates), "meta": {"total": index.total}}))
            }
        }])
    }

    fn is_same_version(&self, one: &str, other: &str) -> bool {
        names::is_same_version(one, other)
    }

    fn check_names(&self) -> Option<NameCheck> {
        Some(|new, present| {
            new.iter().try_for_each(|new| present.iter().try_for_each(|old| names::check_distinct(new, old)))
        })
    }

    fn edit(&self, edit: &Value, files: &[File]) -> Result<Changes> {
        Yank::deserialize(edit)?.apply(files)
    }

    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        let is_yanked = |line: Value| line.get("yanked") == Some(&Value::Bool(true));
        Ok(files
            .iter()
            .filter(|it| it.facts.parse().is_ok_and(is_yanked))
            .map(|it| it.version.clone())
            .collect())
    }

    fn yanked(&self, file: &File, _: Option<&str>) -> Result<Option<File>> {
        index::yanked(file).map(Some)
    }

    fn upstream_index(&self, index: &str, upstream: &Upstream) -> Result<Vec<File>> {
        upstream::files(Name::parse(index)?, upstream)
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        upstream::created(file, upstream)
    }
}

fn segments(request: &Request) -> Vec<&str> {
    request.path.split('/').collect()
}

/// cargo sends its token for this file only after a 401, and for other reads only if this file tells it to.
fn configuration(Request { url, user, .. }: &Request) -> Document {
    let (downloads, is_private) = (format!("{url}/api/v1/crates"), user != "anonymous");
    Document::json(&json!({"dl": downloads, "api": url, "auth-required": is_private}))
}

fn route_api(request: &Request, path: &[&str]) -> Result<Target> {
    match (request.method.as_str(), path) {
        ("GET", []) => search(request),
        ("GET", [name, version, "download"]) if names::fits_file_name(version) => {
            let (name, source) = (Name::parse(name)?, Source::Index(name.to_ascii_lowercase()));
            Ok(Target::File(Download::new(name.file(version), name.package(), source)))
        }
        ("PUT", ["new"] | [_, _, "unyank"]) | ("DELETE", [_, _, "yank"]) => Ok(Target::Write),
        ("GET", [name, "owners"]) => {
            Ok(Target::Index(Lookup::new(Name::parse(name)?.package(), json!(View::Owners), None)))
        }
        ("PUT" | "DELETE", [_, "owners"]) => Err(Error::invalid(
            "crates have no owners here: the access rules of the repository decide who may publish and yank",
        )),
        _ => Err(unknown(request)),
    }
}

fn search(request: &Request) -> Result<Target> {
    let number = |key: &str, default: usize| {
        let number = request.query.get(key).map_or(Ok(default), |text| text.parse());
        number.map_err(|_| Error::invalid(format!("{key} must be a whole number")))
    };
    // cargo joins its arguments with `+`, and then encodes that.
    let words = request.query.get("q").map(|words| words.replace('+', " ")).unwrap_or_default();
    let mut search = Search::new(words, json!(View::Search));
    let limit = number("per_page", 10)?.min(100);
    search.offset = number("page", 1)?.saturating_sub(1).saturating_mul(limit);
    search.limit = Some(limit);
    Ok(Target::Search(search))
}

fn unknown(Request { method, path, url, .. }: &Request) -> Error {
    Error::new(404, format!("there is no {method} /{path}: this registry's index is sparse+{url}/index/"))
}
