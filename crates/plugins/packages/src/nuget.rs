//! NuGet packages: the server API of version 3.

mod audit;
mod commands;
mod documents;
mod metadata;
mod names;
mod nuspec;
mod search;
mod upstream;
mod version;

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::multipart::{self, Part};
use gossamer_format::{
    About, Audited, Changes, Description, Document, Download, Error, Facts, File, Format, Index, Listing,
    Lookup, Mark, Order, Request, Result, Route, Source, Target, Upload, Upstream,
};
use serde::Deserialize as _;
use serde_json::{Value, json};
use time::OffsetDateTime;

use documents::View;
use metadata::{Metadata, Unlist};
use names::{Identity, is_package};
use nuspec::Nuspec;
use search::Query;
use version::Version;

/// The format of the plugin `nuget`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Nuget;

impl Format for Nuget {
    fn describe(&self) -> Description {
        let mut format = Description::new("nuget", env!("CARGO_PKG_VERSION"), "NuGet packages");
        format.commands = commands::all();
        format.reusable_indexes = true;
        format.pre_release_groups = vec!["pre-release".into()];
        format.routes = vec![
            Route::file("/v3/content/{id}/{version}/{file}", "{id}/{version}/{file}"),
            Route::forward(&["PUT"], "/{rest*}", "create"),
            Route::forward(&["DELETE", "POST"], "/v3/package/{id}/{version}", "update"),
        ];
        format.token_header = Some("X-NuGet-ApiKey".into());
        format.ignores_case = true;
        format.proxy = true;
        format.streams_downloads = true; // dotnet drops its login at a redirect
        format
    }

    fn route(&self, request: &Request) -> Result<Target> {
        let Request { method, path, url, .. } = request;
        match (method.as_str(), segments(request).as_slice()) {
            // Clients that come from Nexus or Artifactory have the shorter paths.
            ("GET", ["v3", "index.json"] | ["index.json"] | []) => {
                Ok(Target::Reply(documents::service_index(url)))
            }
            ("PUT", ["v3", "package"] | []) | ("DELETE" | "POST", ["v3", "package", _, _]) => {
                Ok(Target::Write)
            }
            ("GET", ["v3", "vulnerabilities", "index.json" | "base.json"]) => Ok(Target::Relay),
            ("GET", ["v3", "search"]) => {
                let query = Query::of(request)?;
                let searched = query.names();
                let mut lookup = Lookup::new("", json!(View::Search(query)), None);
                lookup.searched = Some(searched);
                Ok(Target::Index(lookup))
            }
            ("GET", ["v3", "content", id, "index.json"]) => lookup(id, View::Versions),
            ("GET", ["v3", "registration", id, "index.json"]) => lookup(id, View::Registration),
            ("GET", ["v3", "registration", id, leaf]) => {
                lookup(id, View::Leaf(Version::parse(leaf.trim_end_matches(".json"))?.in_paths()))
            }
            // `gossamer repair` asks for a file by its name alone.
            ("GET", ["v3", "content", id, version, file] | [id, version, file]) if names::is_file(file) => {
                let identity = Identity::parse(id, version)?;
                let file = if file.ends_with(".nupkg") { identity.package() } else { identity.manifest() };
                Ok(Target::File(Download::new(file.name, &file.package, Source::Index(file.package.clone()))))
            }
            _ => Err(Error::new(
                404,
                format!("there is no {method} /{path}: the source is {url}/v3/index.json"),
            )),
        }
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        if let ["v3", "package", id, version] = *segments(request) {
            let file = Identity::parse(id, version)?.package();
            let edit = Unlist { version: file.version, undo: request.method == "POST" };
            let status = if edit.undo { 200 } else { 204 };
            return Ok(Upload::edit(file.package, json!(edit)).reply(status, Document::default()));
        }
        let part = multipart::first_file(request, body)?;
        Ok(Upload::new(Nuspec::unpack(&part, body)?.files(part.content())?.into()))
    }

    fn compares_uploads(&self) -> bool {
        false
    }

    /// `dotnet nuget push --skip-duplicate`.
    fn skips_conflicts(&self) -> bool {
        true
    }

    fn reinspect(&self, file: File, content: &mut fs::File) -> Result<File> {
        if !is_package(&file) {
            return Ok(file);
        }
        let found = Nuspec::unpack(&Part::whole(content)?, content)?.metadata()?;
        Metadata { yanked: Metadata::of(&file).yanked, ..found }.file()
    }

    fn edit(&self, edit: &Value, files: &[File]) -> Result<Changes> {
        Unlist::deserialize(edit)?.apply(files)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        Ok(vec![Document::json(&View::deserialize(&index.view)?.render(index)?)])
    }

    fn sort(&self, mut versions: Vec<String>) -> Result<Vec<String>> {
        versions.sort_by_cached_key(|text| Version::parse(text).ok().map(|version| version.rank()));
        Ok(versions)
    }

    fn order(&self, _: Vec<String>) -> Result<Box<Order>> {
        Ok(Box::new(version::compare_with_bound))
    }

    fn upstream_index(&self, id: &str, upstream: &Upstream) -> Result<Vec<File>> {
        upstream::files(id, upstream)
    }

    fn upstream_search(&self, view: &Value, upstream: &Upstream) -> Result<Vec<File>> {
        let View::Search(query) = View::deserialize(view)? else { return Ok(Vec::new()) };
        upstream::search(&query, upstream)
    }

    /// A floating version also resolves to one that is unlisted, so a refused one is left out.
    fn yanked(&self, file: &File, refusal: Option<&str>) -> Result<Option<File>> {
        if refusal.is_some() {
            return Ok(None);
        }
        let mut unlisted = file.clone();
        if is_package(file) {
            unlisted.facts = Facts::new(&Metadata { yanked: true, ..Metadata::of(file) })?;
        }
        Ok(Some(unlisted))
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        upstream.last_modified(file)
    }

    /// The upstream states no checksums, so the file must at least be whole, and be what was asked for.
    fn verify(&self, file: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        let nuspec = if is_package(file) {
            Nuspec::unpack(&Part::whole(content)?, content)
        } else {
            Nuspec::read(content)
        };
        let File { package, version, .. } = nuspec?.identity()?.package();
        if package != file.package || version != file.version {
            return Err(Error::invalid(format!("{} contains {package} {version}", file.name)));
        }
        Ok(None)
    }

    fn audited(&self, _: &Request, _: &[u8]) -> Result<Audited> {
        Ok(Audited::All)
    }

    fn relay(&self, request: &Request, _: &[u8], upstream: &Upstream) -> Result<Document> {
        let advisories = upstream.advisories.as_deref();
        if request.path.contains("index.json") {
            return Ok(Document::json(&audit::index(&request.url, advisories)));
        }
        Ok(Document::json(&audit::page(
            advisories.ok_or_else(|| Error::not_found("a source of advisories"))?,
        )))
    }

    // === for clean-ups and the console ===

    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        Ok(files.iter().filter(|file| Metadata::of(file).yanked).map(|file| file.version.clone()).collect())
    }

    fn marks(&self, files: &[File]) -> Result<BTreeMap<String, Mark>> {
        let reason = "Searches leave it out. Projects that name it still restore it.";
        let mark = |version| (version, Mark { word: "unlisted", reason: reason.to_owned() });
        Ok(self.unusable(files)?.into_iter().map(mark).collect())
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[".nupkg"]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        Nuspec::unpack(&Part::whole(body)?, body)?.about(body)
    }
}

fn segments(request: &Request) -> Vec<&str> {
    request.path.split_terminator('/').collect()
}

fn lookup(id: &str, view: View) -> Result<Target> {
    let id = names::id(id).map_err(|error| Error::new(404, error))?;
    let mut lookup = Lookup::new(&id, json!(view), Some(id.clone()));
    // `dotnet list package --vulnerable` reads them there.
    lookup.is_audited = matches!(view, View::Registration);
    Ok(Target::Index(lookup))
}
