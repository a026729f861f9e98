//! Debian packages, for apt.

mod about;
mod commands;
mod deb;
mod layout;
mod paragraph;
mod suite;
#[cfg(test)]
mod tests;
mod upstream;
mod version;

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::{
    About, Description, Document, Download, Error, Facts, Fetch, File, Format, Index, Listing, NameCheck,
    Order, Request, Result, Route, Source, Target, Tree, Upload, Upstream, escape,
};
use serde_json::json;
use time::OffsetDateTime;

use layout::Place;

/// An upstream's indexes are stored as files. They are told by name, since some upstreams have packages below `dists`.
const UPSTREAM_INDEXES: &str = r".*/(?:by-hash/(?:MD5Sum|SHA1|SHA256|SHA512)/[0-9a-fA-F]+|(?:InRelease|Release|Packages|Sources|(?:Contents|Translation|Commands)-[^/.]+|Components-[^/.]+\.yml)(?:\.(?:gz|xz|bz2|zst|lz4|lzma|gpg))?)";

/// Debian packages in signed suites, and a proxy that passes on an upstream's suites unchanged.
#[derive(Clone, Copy, Debug, Default)]
pub struct Apt;

impl Format for Apt {
    fn describe(&self) -> Description {
        let mut description = Description::new("apt", env!("CARGO_PKG_VERSION"), "Debian packages");
        description.commands = commands::all();
        description.reusable_indexes = true;
        description.pre_release_groups = vec!["* pre-release".into()];
        description.hidden_names = vec![UPSTREAM_INDEXES.into()];
        let pool = Route::file("/pool/{directory+}/{file}.deb", "pool/{directory}/{file}.deb");
        description.routes = vec![pool.with("content_type", "application/vnd.debian.binary-package")];
        description.options.insert("architectures".into(), "amd64,arm64".into());
        description.proxy = true;
        description.signs_indexes_together = true;
        description
    }

    fn route(&self, request: &Request) -> Result<Target> {
        let path = request.path.as_str();
        let source = match (request.method.as_str(), path) {
            ("PUT" | "POST", "upload") => return Ok(Target::Write),
            ("GET", "key.asc") => return Ok(Target::PublicKey),
            ("GET", _) if layout::split(path).1.is_empty() => return Err(Error::not_found("a listing")),
            ("GET", _) if upstream::is_unreadable(path) => Source::Local,
            ("GET", _) if upstream::is_release(path) => Source::Path { index: None },
            ("GET", _) => Source::Listing,
            _ => return Err(Error::new(405, "use PUT upload, or `gossamer package delete`")),
        };
        let mut download = Download::new(path, "", source);
        download.fallback = path.strip_suffix("InRelease").map(|directory| format!("{directory}Release"));
        Ok(match layout::suite_of(path) {
            Some(suite) => Target::Tree(Tree::new(layout::pool(suite), suite, download)),
            None => Target::File(download),
        })
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        if let Some(key) = request.query.keys().find(|key| !matches!(key.as_str(), "suite" | "component")) {
            return Err(Error::invalid(format!("an upload takes suite and component, but not {key:?}")));
        }
        let control = deb::control(body)?;
        let facts = Facts::new(&deb::normalise(&control)?)?;
        let place = Place {
            suite: request.query.get("suite").map_or("stable", String::as_str),
            component: request.query.get("component").map_or("main", String::as_str),
            architecture: control.get("Architecture"),
        };
        let mut file = place.file(control.get("Package"), control.get("Version"))?;
        file.facts = facts;
        file.description = control.get("Description").lines().take(1).collect();
        let reply = json!({ "path": file.name, "package": file.package, "version": file.version });
        Ok(Upload::new(vec![file]).reply(201, Document::json(&reply)))
    }

    fn streams_uploads(&self) -> bool {
        true
    }

    fn trees_of(&self, file: &File) -> Vec<Tree> {
        let Some(Place { suite, .. }) = Place::of(file) else { return Vec::new() };
        let mut trees = Vec::new();
        for name in ["InRelease", "Release"] {
            let document = Download::new(format!("dists/{suite}/{name}"), "", Source::Path { index: None });
            trees.push(Tree::new(layout::pool(suite), suite, document));
        }
        trees
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[".deb", ".udeb"]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        about::read(body)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        suite::render(index)
    }

    fn sort(&self, mut versions: Vec<String>) -> Result<Vec<String>> {
        versions.sort_by(|left, right| version::compare(left, right).then_with(|| left.cmp(right)));
        Ok(versions)
    }

    fn order(&self, _: Vec<String>) -> Result<Box<Order>> {
        Ok(Box::new(version::compare_with_bound))
    }

    /// apt takes a name, version and architecture for one package, whichever suite it is from.
    fn check_names(&self) -> Option<NameCheck> {
        Some(|new, present| {
            let differs = |new: &File, old: &File| {
                Place::of(new)
                    .zip(Place::of(old))
                    .is_some_and(|(new, old)| new.architecture == old.architecture)
                    && version::compare(&new.version, &old.version).is_eq()
                    && new.checksum("sha256") != old.checksum("sha256")
            };
            let other =
                present.iter().find(|old| new.iter().any(|new| differs(new, old))).map(|old| &old.name);
            other.map_or(Ok(()), |name| {
                Err(Error::conflict(format!("{name} was published with other content")))
            })
        })
    }

    fn check_options(&self, options: &BTreeMap<String, String>) -> Result<()> {
        suite::architectures(options).map(drop)
    }

    fn upstream_file(&self, file: File, upstream: &Upstream) -> Result<File> {
        upstream::locate(file, upstream)
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        let mut fetch = Fetch::from(escape::path(&file.name).to_string());
        fetch.head = true;
        Ok(upstream.find(fetch)?.and_then(|found| found.last_modified))
    }

    fn verify(&self, file: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        upstream::verify(file, content.metadata()?.len(), content)
    }
}
