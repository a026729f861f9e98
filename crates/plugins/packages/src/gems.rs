//! Ruby's gems: the compact index, the older one in Marshal, and the API for `gem push` and `gem yank`.

mod commands;
mod compact;
mod marshal;
mod names;
mod release;
mod specification;
mod specs;
mod upstream;
mod version;

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::multipart::{self, Part};
use gossamer_format::{
    About, Changes, Description, Document, Download, Error, File, Format, Index, Listing, Lookup, Mark,
    NameCheck, Order, Request, Result, Route, Source, Target, Upload, Upstream,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;

use crate::spellings;
use names::FullName;
use release::{Release, Yank};
use specification::Specification;
use specs::Selection;

/// The upstream's index of all gems. Each other index has the name of its gem, which has no slash.
const VERSIONS: &str = "/versions";

/// The format of the plugin `gems`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gems;

#[derive(Serialize, Deserialize)]
enum View {
    Names,
    Versions,
    Info,
    Specs(Selection),
    /// Of the gem's file of this name.
    Specification(String),
}

impl Format for Gems {
    fn describe(&self) -> Description {
        let mut format = Description::new("gems", env!("CARGO_PKG_VERSION"), "Ruby gems");
        format.commands = commands::all();
        format.reusable_indexes = true;
        format.pre_release_groups = vec!["pre-release".into()];
        format.routes = vec![
            Route::file("/gems/{file}", "gems/{file}"),
            Route::forward(&["POST"], "/api/v1/gems", "create"),
            Route::forward(&["DELETE"], "/api/v1/gems/yank", "update"),
            Route::forward(&["PUT"], "/api/v1/gems/unyank", "update"),
        ];
        format.upload_bytes_max = Some(1 << 30);
        format.proxy = true;
        format.whole_indexes = vec![VERSIONS.into()];
        format.streams_downloads = true; // Ruby cannot follow a redirect without a host
        format
    }

    fn route(&self, Request { method, path, url, .. }: &Request) -> Result<Target> {
        let of_all = |view: View| Target::Index(Lookup::new("", json!(view), Some(VERSIONS.into())));
        let of_gem = |name: &str, view: View| Lookup::new(name, json!(view), Some(name.into()));
        let unknown = || Error::new(404, format!("there is no {method} /{path}: the source is {url}/"));
        let segments: Vec<_> = path.split_terminator('/').collect();
        Ok(match (method.as_str(), segments.as_slice()) {
            // Older clients use the compact index only if this succeeds.
            ("GET", []) => Target::Reply(Document::text("This is a source of gems.\n")),
            ("GET", ["names"]) => of_all(View::Names),
            ("GET", ["versions"]) => of_all(View::Versions),
            ("GET", ["specs.4.8.gz"]) => of_all(View::Specs(Selection::Releases)),
            ("GET", ["latest_specs.4.8.gz"]) => of_all(View::Specs(Selection::Latest)),
            ("GET", ["prerelease_specs.4.8.gz"]) => of_all(View::Specs(Selection::PreReleases)),
            ("GET", ["info", name]) if names::is_name(name) => {
                let mut lookup = of_gem(name, View::Info);
                lookup.or_empty = true;
                Target::Index(lookup)
            }
            ("GET", ["quick", "Marshal.4.8", file]) => {
                let gem = file.strip_suffix(".gemspec.rz").and_then(FullName::parse).ok_or_else(unknown)?;
                let mut lookup = of_gem(gem.name, View::Specification(gem.file().name));
                lookup.version = Some(gem.version.into());
                Target::Index(lookup)
            }
            ("GET", ["gems", file]) => {
                let gem = file.strip_suffix(".gem").and_then(FullName::parse).ok_or_else(unknown)?;
                Target::File(Download::new(gem.file().name, gem.name, Source::Index(gem.name.into())))
            }
            ("POST", ["api", "v1", "gems"])
            | ("DELETE", ["api", "v1", "gems", "yank"])
            | ("PUT", ["api", "v1", "gems", "unyank"]) => Target::Write,
            _ => return Err(unknown()),
        })
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        if request.method != "POST" {
            return Yank::read(request, body);
        }
        // With `--attestation`, it comes in a form.
        let part = multipart::first_file(request, body)?;
        let mut file = Specification::unpack(&part, body)?.file()?;
        file.content = part.content();
        let reply = Document::text(format!("Published {}", FullName::of(&file)));
        Ok(Upload::new(vec![file]).reply(200, reply))
    }

    fn reinspect(&self, file: File, content: &mut fs::File) -> Result<File> {
        let found = Specification::unpack(&Part::whole(content)?, content)?.file()?;
        release::with_yank(found, Release::of(&file).yanked)
    }

    fn is_same_version(&self, one: &str, other: &str) -> bool {
        version::is_same(one, other)
    }

    fn check_names(&self) -> Option<NameCheck> {
        Some(|new, present| spellings::check_distinct(new, present, version::is_same))
    }

    fn edit(&self, edit: &Value, files: &[File]) -> Result<Changes> {
        Yank::deserialize(edit)?.apply(files)
    }

    fn render(&self, Index { view, files, .. }: &Index) -> Result<Vec<Document>> {
        Ok(vec![match View::deserialize(view)? {
            View::Names => compact::names(files),
            View::Versions => compact::versions(files),
            View::Info => compact::info(files),
            View::Specs(selection) => specs::list(files, selection)?,
            View::Specification(name) => specs::specification(files, &name)?,
        }])
    }

    fn sort(&self, mut versions: Vec<String>) -> Result<Vec<String>> {
        versions.sort_by(|one, other| version::rank(one).cmp(&version::rank(other)));
        Ok(versions)
    }

    fn order(&self, _: Vec<String>) -> Result<Box<Order>> {
        Ok(Box::new(version::compare_with_bound))
    }

    fn upstream_index(&self, index: &str, upstream: &Upstream) -> Result<Vec<File>> {
        if index == VERSIONS { upstream::versions(upstream) } else { upstream::info(index, upstream) }
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        upstream::created(file, upstream)
    }

    fn outdate(&self, entry: &mut File) -> Result<()> {
        compact::outdate(entry)
    }

    /// Bundler's lock files have no URLs, and the protocol cannot list a version as yanked.
    fn relists_in_snapshots(&self) -> bool {
        true
    }

    /// An index need not state checksums.
    fn verify(&self, _: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        let size = content.metadata()?.len();
        gossamer_format::archive::check_tar(content, size).map(|()| None)
    }

    // === for clean-ups and the console ===

    /// Those that are yanked for all their platforms.
    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        let versions = files.chunk_by(|one, other| one.version == other.version);
        let yanked = versions.filter(|files| files.iter().all(|file| Release::of(file).yanked));
        Ok(yanked.filter_map(|files| Some(files.first()?.version.clone())).collect())
    }

    fn marks(&self, files: &[File]) -> Result<BTreeMap<String, Mark>> {
        let mark = |version| (version, Mark { word: "yanked", reason: String::new() });
        Ok(self.unusable(files)?.into_iter().map(mark).collect())
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[".gem"]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        Specification::unpack(&Part::whole(body)?, body)?.about(body)
    }
}
