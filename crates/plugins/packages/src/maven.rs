//! Maven repositories, for Maven and Gradle. Metadata and checksums are derived from the files, never stored.

mod about;
mod commands;
mod content;
mod deployment;
mod layout;
mod metadata;
#[cfg(test)]
mod tests;
mod version;

use std::collections::BTreeMap;
use std::fs;

use gossamer_format::{
    About, Changes, Description, Document, Download, Error, Facts, Fetch, File, Format, Index, Listing,
    Lookup, Namespace, Order, Request, Result, Route, Source, Target, Upload, Upstream, escape, xml,
};
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use layout::{Artifact, CHECKSUMS, Directory, METADATA, split_checksum};

/// The format of the plugin `maven`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Maven;

impl Format for Maven {
    fn describe(&self) -> Description {
        let mut description = Description::new("maven", env!("CARGO_PKG_VERSION"), "Maven artifacts");
        description.commands = commands::all();
        description.reusable_indexes = true;
        description.pre_release_groups = vec!["pre-release".into(), "*SNAPSHOT".into()];
        description.hidden_names = vec![r".*/\.last-[^/]*".into()];
        description.routes = vec![Route::file("/{name+}", "{name}")];
        description.checksums = ["md5", "sha1", "sha512"].map(String::from).into();
        description.forgotten_groups = vec!["*SNAPSHOT".into()];
        description.proxy = true;
        description.merges_upstreams = true;
        description
    }

    fn route(&self, request: &Request) -> Result<Target> {
        match (request.method.as_str(), split_checksum(&request.path)) {
            ("GET", None) => target(&request.path),
            ("GET", Some((path, algorithm))) => {
                Ok(Target::Checksum { algorithm: algorithm.into(), of: target(path)?.into() })
            }
            ("PUT", _) => Ok(Target::Write),
            _ => Err(Error::new(405, "deploy with PUT, and delete with `gossamer package delete`")),
        }
    }

    fn inspect(&self, request: &Request, body: &mut fs::File) -> Result<Upload> {
        if Directory::of_metadata(&request.path).is_some() {
            return xml::parse(&xml::decode(body)?, "metadata").map(|_| Upload::default());
        }
        let Some((path, algorithm)) = split_checksum(&request.path) else {
            return content::inspect(&Artifact::parse_upload(&request.path)?, body);
        };
        // It describes the client's copy of something that we derive.
        if path.ends_with(METADATA) || split_checksum(path).is_some() {
            return Ok(Upload::default());
        }
        let edit = json!([path, algorithm, content::checksum(&xml::decode(body)?, algorithm)?]);
        let mut upload = Upload::edit(Artifact::parse(path)?.directory.package(), edit);
        upload.prefix = path.into();
        Ok(upload)
    }

    fn edit(&self, edit: &Value, files: &[File]) -> Result<Changes> {
        let (name, algorithm, stated) = <(&str, &str, &str)>::deserialize(edit)?;
        match files.iter().find(|file| file.name == name).map(|file| file.checksum(algorithm)) {
            Some(actual) if actual == stated => Ok(Changes::default()),
            Some(actual) => Err(Error::invalid(format!("{name} has the {algorithm} {actual}, not {stated}"))),
            // Builds attach these as artifacts, which Maven uploads in parallel with what they describe.
            None if matches!(algorithm, "sha256" | "sha512") => Ok(Changes::default()),
            None => Err(Error::invalid(format!("upload {name} before its checksum"))),
        }
    }

    fn namespace(&self, package: &str) -> Option<Namespace> {
        let (group, _) = package.split_once(':')?;
        Some(Namespace::new(group, format!("{}/", group.replace('.', "/"))))
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[".pom"]
    }

    fn about(&self, _: &File, body: &mut fs::File) -> Result<About> {
        about::read(body)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        let text = metadata::render(index.view.as_str().unwrap_or_default(), &index.files)?;
        Ok(vec![Document::new("application/xml", text)])
    }

    fn sort(&self, mut versions: Vec<String>) -> Result<Vec<String>> {
        versions.sort_by_cached_key(|text| version::key(text));
        Ok(versions)
    }

    fn order(&self, _: Vec<String>) -> Result<Box<Order>> {
        Ok(Box::new(version::compare_with_bound))
    }

    /// Failed deployments. Of a snapshot, pointers keep the last file of each kind.
    fn unusable(&self, files: &[File]) -> Result<Vec<String>> {
        let is_whole = |files: &[File]| {
            let mut needs =
                files.iter().filter_map(|pom| pom.facts.parse::<Value>().ok()?.get("main_file").cloned());
            needs.any(|name| files.iter().any(|file| name == file.name))
        };
        let partial =
            files.chunk_by(|one, next| one.version == next.version).filter(|it| !is_whole(it)).flatten();
        Ok(partial.filter(|it| !it.group.ends_with(version::SNAPSHOT)).map(|it| it.version.clone()).collect())
    }

    fn incomplete(&self, files: &[File]) -> BTreeMap<String, String> {
        deployment::incomplete(files)
    }

    fn upstream_index(&self, path: &str, upstream: &Upstream) -> Result<Vec<File>> {
        let directory = Directory::of_metadata(path).ok_or_else(|| Error::not_found(path))?;
        // The host has checked the directory as an artifact's. It may also be a group's, or a release's.
        let mut names = vec![format!("{}:*", directory.path.replace('/', "."))];
        let parent = Directory::new(directory.group_path, None).map(|parent| parent.package());
        names.extend(parent.filter(|_| directory.artifact_id.starts_with(char::is_numeric)));
        if names.len() > upstream.public(names)?.len() {
            return Err(Error::not_found(path));
        }
        let text = xml::decode(&*upstream.get(escape::path(path).to_string())?.content)?;
        metadata::read(directory, &xml::parse(&text, "metadata")?)
    }

    fn upstream_file(&self, mut file: File, upstream: &Upstream) -> Result<File> {
        file.kind = Artifact::parse(&file.name)?.file().kind;
        // The host downloads it for this, so a file that is missing costs one request.
        upstream.get(head(&file.name))?;
        for (algorithm, _) in CHECKSUMS {
            if let Some(found) = upstream.find(format!("{}.{algorithm}", escape::path(&file.name)))? {
                let checksum = content::checksum(&xml::decode(&*found.content)?, algorithm)?;
                file.checksums.insert(algorithm.into(), checksum);
                return Ok(file);
            }
        }
        file.facts = Facts::new(&json!({ "unverified": true }))?;
        Ok(file)
    }

    fn upstream_time(&self, file: &File, upstream: &Upstream) -> Result<Option<OffsetDateTime>> {
        Ok(upstream.find(head(&file.name))?.and_then(|found| found.last_modified))
    }

    fn is_substitute(&self, file: &File, beginning: &[u8]) -> bool {
        content::is_substitute(&file.name, beginning)
    }

    /// What has its checksum passes as it is: builds depend on old files that we would refuse as uploads.
    fn verify(&self, file: &File, body: &mut fs::File) -> Result<Option<Listing>> {
        if file.facts.parse::<Value>()?.get("unverified").is_some()
            && let Ok(artifact) = Artifact::parse_upload(&file.name)
        {
            content::inspect(&artifact, body)?;
        }
        Ok(None)
    }
}

fn target(path: &str) -> Result<Target> {
    if let Some(directory) = Directory::of_metadata(path) {
        let mut lookup = Lookup::new(directory.package(), path, Some(path.into()));
        lookup.also = directory.version.is_none().then(|| layout::plugins(directory.path));
        lookup.is_of_one_version = directory.version.is_some();
        return Ok(Target::Index(lookup));
    }
    let artifact = Artifact::parse(path).map_err(|_| Error::not_found(path))?;
    let (file, directory) = (artifact.file(), artifact.directory);
    let snapshot = directory.version.filter(|it| it.ends_with(version::SNAPSHOT)).map(|it| format!("/{it}"));
    let index = Some([directory.path, &snapshot.unwrap_or_default(), METADATA].concat());
    let mut download = Download::new(path, file.package, Source::Path { index });
    download.version = file.version;
    download.package_index = Some([directory.path, METADATA].concat());
    Ok(Target::File(download))
}

fn head(name: &str) -> Fetch {
    let mut fetch = Fetch::from(escape::path(name).to_string());
    fetch.head = true;
    fetch
}
