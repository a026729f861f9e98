//! npm repositories. A version is a tarball with its version object as facts, and a dist-tag is a pointer.

mod about;
mod advisories;
mod audit;
mod commands;
mod edit;
mod manifest;
mod names;
mod packument;
mod publish;
#[cfg(test)]
mod tests;
mod upstream;

use std::fs;
use std::io::Read as _;

use gossamer_format::*;
use serde::Deserialize as _;
use serde_json::{Value, json};

use edit::Edit;
use packument::{ABBREVIATED, View};

/// The format of npm, pnpm and yarn.
#[derive(Clone, Copy, Debug, Default)]
pub struct Npm;

impl Format for Npm {
    fn describe(&self) -> Description {
        let mut description = Description::new("npm", env!("CARGO_PKG_VERSION"), "npm packages");
        description.commands = commands::all();
        description.reusable_indexes = true;
        description.pre_release_groups = vec!["pre-release".into()];
        description.hidden_names = vec![".*/-/tags/[^/]*".into(), "(?:[^/]*/)?-/npm/v1/.*".into()];
        description.routes = vec![
            Route::file("/{package+}/-/{file}.tgz", "{package}/-/{file}.tgz"),
            Route::new("/-/user/org.couchdb.user:{user}", "login"),
            Route::new("/-/user/token/{token}", "logout"),
            Route::forward(&["POST"], "/-/npm/v1/security/{audit+}", "pull"),
            Route::forward(&["PUT"], "/-/package/{package+}/dist-tags/{tag}", "update"),
            Route::forward(&["PUT"], "/{package+}/-rev/{revision}", "delete"),
        ];
        description.checksums = vec!["sha1".into(), "sha512".into()];
        description.error = Some(json!({"error": "{reason}"}));
        description.upload_bytes_max = Some(256 << 20); // it is read into memory
        description.proxy = true;
        description
    }

    fn route(&self, request: &Request) -> Result<Target> {
        match (request.method.as_str(), request.path.trim_matches('/')) {
            ("GET", "" | "-/ping") => Ok(Target::Reply(Document::json(&json!({})))),
            ("GET", "-/whoami") if request.user == "anonymous" => Err(Error::new(401, "log in first")),
            ("GET", "-/whoami") => {
                Ok(Target::Reply(Document::json(&json!({"username": names::user(request)}))))
            }
            ("GET", "-/v1/search") => search(request),
            ("GET", path @ "-/npm/v1/keys") => Ok(signature_file(path, "")),
            ("GET", path) => read(request, path).ok_or_else(|| Error::not_found(path)),
            ("POST", audit::BULK | audit::TREE | audit::QUICK) => Ok(Target::Relay),
            ("PUT" | "DELETE", _) => Ok(Target::Write),
            (_, path) => Err(Error::not_found(path)),
        }
    }

    fn inspect(&self, request: &Request, file: &mut fs::File) -> Result<Upload> {
        let mut body = Vec::new();
        file.read_to_end(&mut body)?;
        let status = if request.method == "PUT" { 201 } else { 200 };
        Ok(write(request, &body)?.reply(status, Document::json(&json!({"ok": true, "success": true}))))
    }

    fn compares_uploads(&self) -> bool {
        false
    }

    fn namespace(&self, package: &str) -> Option<Namespace> {
        let (scope, _) = package.split_once('/')?;
        Some(Namespace::new(format!("{scope}/*"), format!("{scope}/")))
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[".tgz"]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        about::read(body)
    }

    fn tag<'a>(&self, pointer: &'a File) -> Option<&'a str> {
        names::tag(pointer)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        Ok(vec![packument::render(index, &View::deserialize(&index.view)?)?])
    }

    fn edit(&self, edit: &Value, files: &[File]) -> Result<Changes> {
        Edit::deserialize(edit)?.apply(files)
    }

    fn upstream_index(&self, package: &str, upstream: &Upstream) -> Result<Vec<File>> {
        upstream::index(package, upstream)
    }

    fn upstream_file(&self, mut file: File, _: &Upstream) -> Result<File> {
        file.kind = Kind::Mutable;
        file.url = file.name.split_once("/@").map(|(path, id)| format!("{path}/@{}", id.replace('/', "%2F")));
        Ok(file)
    }

    fn verify(&self, file: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        upstream::verify(file, content).map(|()| None)
    }

    fn audited(&self, request: &Request, body: &[u8]) -> Result<Audited> {
        audit::packages(&request.path, body).map(Audited::Packages)
    }

    fn relay(&self, request: &Request, body: &[u8], upstream: &Upstream) -> Result<Document> {
        let audit = if request.path.contains(audit::BULK) { audit::bulk } else { audit::tree };
        Ok(Document::json(&audit(body, upstream)?))
    }
}

fn read(request: &Request, path: &str) -> Option<Target> {
    if let Some(attested) = path.strip_prefix(names::ATTESTATIONS) {
        let (package, version) = attested.rsplit_once('@')?;
        return (names::is_package(package) && names::is_word(version))
            .then(|| signature_file(path, package));
    }
    let (package, rest) = names::split(path);
    names::is_package(package).then_some(())?;
    let is_for_edit = request.query.get("write").is_some_and(|write| write == "true");
    let view = match rest.as_slice() {
        [] if request.header("accept").contains(ABBREVIATED) && !is_for_edit => View::Abbreviated,
        [] => View::Full,
        ["dist-tags"] => View::Tags,
        [version] => View::Version((*version).into()),
        // Lock files from some other servers repeat the scope.
        ["-", file] | ["-", _, file] if file.ends_with(".tgz") => {
            let source = Source::Index(package.into());
            return Some(Target::File(Download::new(format!("{package}/-/{file}"), package, source)));
        }
        _ => return None,
    };
    let mut lookup = Lookup::new(package, json!(view), (!is_for_edit).then(|| package.into()));
    lookup.version = rest.first().map(ToString::to_string);
    Some(Target::Index(lookup))
}

fn write(request: &Request, body: &[u8]) -> Result<Upload> {
    let (package, rest) = names::split(&request.path);
    let edit = match (request.method.as_str(), rest.as_slice()) {
        ("PUT", []) => match publish::inspect(package, names::user(request), body)? {
            Some(files) => return Ok(Upload::new(files)),
            None => Edit::Deprecate(edit::parse(body)?),
        },
        ("PUT", ["-rev", revision]) => Edit::Retain((*revision).into(), edit::parse(body)?),
        ("PUT", ["dist-tags", tag]) => Edit::Tag((*tag).into(), json::parse("the version", body)?),
        ("DELETE", ["dist-tags", tag]) => Edit::Untag((*tag).into()),
        ("DELETE", ["-rev", revision]) => Edit::Retain((*revision).into(), edit::Packument::default()),
        ("DELETE", ["-", file, "-rev", _]) => Edit::DeleteTarball(format!("{package}/-/{file}")),
        _ => return Err(Error::not_found(&request.path)),
    };
    Ok(Upload::edit(package, json!(edit)))
}

fn search(request: &Request) -> Result<Target> {
    let number = |key: &str| {
        let number = request.query.get(key).map(|text| text.parse()).transpose();
        number.map_err(|_| Error::invalid(format!("{key} must be a whole number")))
    };
    let mut search = Search::new(request.query.get("text").map_or("", String::as_str), json!(View::Search));
    (search.offset, search.limit) = (number("from")?.unwrap_or(0), number("size")?);
    Ok(Target::Search(search))
}

/// The keys or attestations that `npm audit signatures` reads.
fn signature_file(path: &str, package: &str) -> Target {
    let mut download = Download::new(path, package, Source::Path { index: None });
    download.content_type = "application/json".into();
    Target::File(download)
}
