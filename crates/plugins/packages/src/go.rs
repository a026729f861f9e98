//! Go modules: the GOPROXY protocol, and uploads of module archives.

mod about;
mod commands;
mod content;
mod names;
mod proxy;
mod sumdb;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fs};

use gossamer_format::{
    About, Content, Description, Document, Download, Error, Fetch, File, Format, Index, Listing, Lookup,
    Mark, Request, Result, Route, Source, Target, Upload, Upstream,
};
use time::OffsetDateTime;

use content::{Info, require};
use names::{Resource, Stability};

/// Go modules.
#[derive(Clone, Copy, Debug, Default)]
pub struct Go;

impl Go {
    /// The argument of `module` or `go` in a go.mod.
    pub fn directive<'a>(go_mod: &'a str, name: &str) -> Option<&'a str> {
        content::directive(go_mod, name)
    }

    /// The name of a version's archive in a repository, if go can install such a version.
    pub fn zip_name(module: &str, version: &str) -> Result<String> {
        names::check_new(module, version)?;
        Ok(names::file(module, version, "zip"))
    }
}

impl Format for Go {
    fn describe(&self) -> Description {
        let mut description = Description::new("go", env!("CARGO_PKG_VERSION"), "Go modules");
        description.commands = commands::all();
        description.reusable_indexes = true;
        description.pre_release_groups = vec!["pre-release".into(), "pseudo-version".into()];
        description.hidden_names =
            vec!["[^/]*/sumdb/[^@]*(?:/lookup/.*|/tile/[^@]*|/latest|/supported)".into()];
        for extension in ["zip", "mod", "info"] {
            let [path, name] = ["/{module+}", "{module}"].map(|m| names::file(m, "{version}", extension));
            description.routes.push(Route::file(&path, &name).with("content_type", content_type(extension)));
        }
        description.upload_bytes_max = Some(content::MODULE_BYTES_MAX);
        let options = [("sumdb", "sum.golang.org"), ("sumdb_url", ""), ("time", "upstream")];
        description.options = options.map(|(key, value)| (key.into(), value.into())).into();
        (description.proxy, description.nests_names, description.authors_choose_times) = (true, true, true);
        description
    }

    fn check_options(&self, options: &BTreeMap<String, String>) -> Result<()> {
        options.iter().try_for_each(|(key, value)| match (key.as_str(), value.as_str()) {
            ("time", "upstream" | "commit" | "first-seen") | ("sumdb", "off") | ("sumdb_url", "") => Ok(()),
            ("sumdb", name) => require(names::is_host(name), key, "must be a host name or off"),
            ("sumdb_url", url) => gossamer_format::rules::upstream_url(url).map(drop).map_err(Error::invalid),
            _ => Err(Error::invalid("the option time must be upstream, commit or first-seen")),
        })
    }

    fn route(&self, request: &Request) -> Result<Target> {
        match request.method.as_str() {
            "GET" if request.path.starts_with("sumdb/") => sumdb::download(&request.path).map(Target::File),
            // go tries each prefix of an import path, and only 404 lets it go on.
            "GET" => read(&request.path).map_err(|reason| Error::new(404, reason)),
            "PUT" => Ok(Target::Write),
            _ => Err(Error::new(405, "only GET and PUT are allowed; `gossamer package delete` deletes")),
        }
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        let (module, Resource::File(version, "zip")) = names::parse(&request.path)? else {
            return Err(Error::invalid("a module is uploaded to MODULE/@v/VERSION.zip"));
        };
        names::check_new(&module, &version)?;
        let (zip_hash, go_mod) = content::read_zip(&module, &version, body)?;
        let go_mod = content::own_go_mod(&module, &version, go_mod)?;
        let mod_hash = content::go_mod_hash(&go_mod);
        let go_sum = format!("{module} {version} {zip_hash}\n{module} {version}/go.mod {mod_hash}\n");
        let facts = content::facts(&String::from_utf8_lossy(&go_mod))?;
        let files = [("zip", Content::Body), ("mod", Content::Bytes(go_mod.into()))];
        let files = files.map(|(extension, content)| {
            let mut file = File::new(names::file(&module, &version, extension), &module, &version);
            (file.content, file.group) = (content, retention_group(&version).into());
            file.facts = facts.clone();
            file
        });
        Ok(Upload::new(files.into()).reply(201, Document::text(go_sum)))
    }

    fn compares_uploads(&self) -> bool {
        false
    }

    fn is_metadata(&self, file: &File) -> bool {
        !file.name.ends_with(".zip")
    }

    /// The view is the request's path.
    fn describing_files(&self) -> &'static [&'static str] {
        &[".zip", ".mod"]
    }

    fn about(&self, file: &File, body: &mut fs::File) -> Result<About> {
        about::read(file, body)
    }

    fn marks(&self, files: &[File]) -> Result<BTreeMap<String, Mark>> {
        let retracted = Mark { word: "retracted", reason: String::new() };
        Ok(self.unusable(files)?.into_iter().map(|version| (version, retracted.clone())).collect())
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        let path = index.view.as_str().unwrap_or_default();
        let mut files = index.files.iter().filter(|file| !file.version.is_empty());
        let found = match names::parse(path)?.1 {
            Resource::List => {
                let tagged = files.filter(|file| names::pseudo(&file.version).is_none());
                let mut lines: Vec<_> = tagged.map(|file| format!("{}\n", file.version)).collect();
                lines.dedup();
                return Ok(vec![Document::text(lines.concat())]);
            }
            // Of equals this takes the last, which is the highest.
            Resource::Latest => files.max_by_key(|&file| Stability::of(&file.version)),
            Resource::File(query, _) => files.rfind(|f| f.name == path || names::answers(&f.version, &query)),
        };
        let file = found.ok_or_else(|| Error::not_found(path))?;
        let time = file.published.map(OffsetDateTime::truncate_to_second);
        let info = file.facts.parse().unwrap_or_else(|_| Info { version: file.version.clone(), time });
        Ok(vec![Document::new("application/json", serde_json::to_vec(&info)?)])
    }

    /// Those that the latest version retracts.
    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        let latest = files.iter().max_by_key(|&it| (!it.version.contains('+'), Stability::of(&it.version)));
        let content::Retracted { retract: ranges } =
            latest.and_then(|file| file.facts.parse().ok()).unwrap_or_default();
        let key = |text: Option<&String>| semver::Version::parse(text?.trim_matches('"').get(1..)?).ok();
        let is_in = |it| ranges.iter().any(|ends| (key(ends.first())..=key(ends.last())).contains(&it));
        Ok(files.iter().map(|file| file.version.clone()).filter(|it| is_in(key(Some(it)))).collect())
    }

    fn upstream_index(&self, index: &str, upstream: &Upstream) -> Result<Vec<File>> {
        proxy::index(index, upstream)
    }

    fn upstream_file(&self, file: File, upstream: &Upstream) -> Result<File> {
        if file.version.is_empty() { sumdb::locate(file, upstream) } else { sumdb::add_hash(file, upstream) }
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        proxy::time(file, upstream)
    }

    fn verify(&self, file: &File, body: &mut fs::File) -> Result<Option<Listing>> {
        proxy::verify(file, body).map(|()| None)
    }
}

fn read(path: &str) -> Result<Target> {
    let (module, resource) = names::parse(path)?;
    let list = Some(format!("{}/@v/list", names::encode(&module)));
    let Resource::File(version, extension) = resource else {
        let mut lookup = Lookup::new(module, path, list);
        lookup.or_fetched = true;
        return Ok(Target::Index(lookup));
    };
    if let Err(reason) = names::check_version(&module, &version) {
        // A branch or a commit, whose version can change.
        let query = Target::Index(Lookup::new(module, path, Some(path.into())));
        return if extension == "info" { Ok(query) } else { Err(reason) };
    }
    let mut download = Download::new(path, module, Source::Path { index: list });
    (download.version, download.content_type) = (version, content_type(extension).into());
    // A stored time would make a repeated upload conflict.
    download.view = (extension == "info").then(|| path.into());
    Ok(Target::File(download))
}

fn content_type(extension: &str) -> &'static str {
    match extension {
        "zip" => "application/zip",
        "info" => "application/json",
        _ => "text/plain; charset=utf-8",
    }
}

fn retention_group(version: &str) -> &'static str {
    match Stability::of(version) {
        Stability::Pseudo(_) => "pseudo-version",
        Stability::Prerelease => "pre-release",
        // go prefers a lower version that has a go.mod.
        Stability::Release if version.ends_with(names::INCOMPATIBLE) => "incompatible",
        Stability::Release => "",
    }
}

/// A fetch of what each file of a version needs.
fn shared(url: String) -> Fetch {
    let mut fetch = Fetch::from(url);
    fetch.shared = true;
    fetch
}
