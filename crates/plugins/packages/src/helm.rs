//! Helm charts: `index.yaml`, and ChartMuseum's API.

mod chart;
mod commands;
mod index;
mod names;
mod publish;
mod upstream;

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::multipart::Part;
use gossamer_format::{
    About, Changes, Description, Document, Download, Error, File, Format, Index, Listing, Lookup, NameCheck,
    Request, Result, Route, Source, Target, Upload, Upstream,
};
use serde::Deserialize as _;
use serde_json::{Value, json};

use chart::Chart;
use index::View;
use names::{INDEX, is_chart};

/// The format of the plugin `helm`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Helm;

impl Format for Helm {
    fn describe(&self) -> Description {
        let mut format = Description::new("helm", env!("CARGO_PKG_VERSION"), "Helm charts");
        format.commands = commands::all();
        format.reusable_indexes = true;
        format.pre_release_groups = vec!["pre-release".into()];
        format.routes = vec![
            Route::file("/charts/{file}", "{file}"),
            Route::file("/{chart}.tgz", "{chart}.tgz"),
            Route::forward(&["PUT", "POST"], "/{rest*}", "create"),
        ];
        format.error = Some(json!({"error": "{reason}"}));
        format.upload_bytes_max = Some(256 << 20);
        format.proxy = true;
        format.whole_indexes = vec![INDEX.into()];
        format.authors_choose_times = true; // and `helm repo index` renews them all
        format.lists_dropped_versions = true;
        format
    }

    fn route(&self, request: &Request) -> Result<Target> {
        let Request { method, path, url, .. } = request;
        match (method.as_str(), segments(request).as_slice()) {
            ("GET", [INDEX]) => Ok(lookup("", View::Index)),
            ("GET", ["api", "charts"]) => Ok(lookup("", View::Charts)),
            ("GET", ["api", "charts", name]) => Ok(lookup(name, View::Versions)),
            ("GET", ["api", "charts", name, version]) => Ok(lookup(name, View::Version((*version).into()))),
            ("GET", ["charts", file] | [file]) if names::is_file(file) => {
                Ok(Target::File(Download::new(*file, names::chart_of(file), Source::Index(INDEX.into()))))
            }
            ("PUT", ["charts", file] | [file]) if names::is_file(file) => Ok(Target::Write),
            ("POST", ["api", "charts" | "prov"]) | ("DELETE", ["api", "charts", _, _]) => Ok(Target::Write),
            _ => Err(Error::new(404, format!("there is no {method} /{path}: the index is {url}/{INDEX}"))),
        }
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        if let ["api", "charts", name, version] = *segments(request) {
            return Ok(
                Upload::edit(name, version.into()).reply(200, Document::json(&json!({"deleted": true})))
            );
        }
        Ok(Upload::new(publish::files(request, body)?).reply(201, Document::json(&json!({"saved": true}))))
    }

    fn reinspect(&self, file: File, content: &mut fs::File) -> Result<File> {
        if is_chart(&file) { publish::chart(&Part::whole(content)?, content) } else { Ok(file) }
    }

    fn check(&self, new: &[File], present: &[File]) -> Result<()> {
        names::check_distinct(new, present)?;
        publish::check_provenance(new, present)
    }

    fn is_same_version(&self, one: &str, other: &str) -> bool {
        names::is_same_version(one, other)
    }

    fn check_names(&self) -> Option<NameCheck> {
        Some(names::check_distinct)
    }

    /// The only edit deletes a version.
    fn edit(&self, version: &Value, files: &[File]) -> Result<Changes> {
        let mut changes = Changes::default();
        changes.delete =
            files.iter().filter(|file| *version == file.version).map(|file| file.name.clone()).collect();
        if changes.delete.is_empty() {
            return Err(Error::new(404, "this version is not published in this repository"));
        }
        Ok(changes)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        Ok(vec![View::deserialize(&index.view)?.render(index)?])
    }

    fn upstream_index(&self, _: &str, upstream: &Upstream) -> Result<Vec<File>> {
        upstream::files(upstream)
    }

    /// An index need not state digests.
    fn verify(&self, file: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        if is_chart(file) {
            chart::check_archive(content)?;
        }
        Ok(None)
    }

    // === for clean-ups and the console ===

    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        Ok(self.incomplete(files).into_keys().collect())
    }

    fn incomplete(&self, files: &[File]) -> BTreeMap<String, String> {
        let versions = files.chunk_by(|one, other| one.version == other.version);
        let without_chart = versions.filter(|files| !files.iter().any(is_chart)).flatten();
        without_chart.map(|file| (file.version.clone(), "its chart".to_owned())).collect()
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[".tgz"]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        let mut about = About::default();
        let chart =
            Chart::unpack(&Part::whole(body)?, body, |name, content| about.consider_readme(name, content))?;
        chart.describe(&mut about);
        Ok(about)
    }
}

fn segments(request: &Request) -> Vec<&str> {
    request.path.split_terminator('/').collect()
}

/// Of one chart, or with an empty name of all.
fn lookup(chart: &str, view: View) -> Target {
    Target::Index(Lookup::new(chart, json!(view), Some(INDEX.into())))
}
