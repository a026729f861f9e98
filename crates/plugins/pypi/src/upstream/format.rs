//! The simple API as the proxy needs it: reads an upstream's pages, and renders ours. Pure.

use std::borrow::Borrow;
use std::collections::HashSet;
use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom};

use gossamer_format::{
    Description, Document, Error, Facts, Fetch, File, Format, Index, Listing, Order, Request, Result, Target,
    Upload, Upstream,
};
use pep440_rs::Version;
use serde::Deserialize as _;
use url::Url;

use super::{METADATA, foreign, version};
use crate::filename::FileName;
use crate::page::{Entry, FlagOr, ProjectPage};
use crate::page_format::PageFormat;

/// What pip asks for.
const ACCEPTED: &str =
    "application/vnd.pypi.simple.v1+json, application/vnd.pypi.simple.v1+html; q=0.1, text/html; q=0.01";

/// The signature of the last record of a zip archive, and the size of that with the longest comment.
const ZIP_END: &[u8] = b"PK\x05\x06";
const ZIP_END_BYTES_MAX: u64 = 22 + 0xffff;

/// A file's facts are its entry on the page. Its metadata is a file of its own, without facts.
pub(crate) struct Simple;

impl Format for Simple {
    fn describe(&self) -> Description {
        let mut description = Description::new("pypi", env!("CARGO_PKG_VERSION"), "Python packages");
        description.proxy = true;
        description
    }

    /// Only for an import or a clean-up, which have the name of a distribution or of its metadata.
    fn route(&self, request: &Request) -> Result<Target> {
        let name = request.path.strip_suffix(METADATA).unwrap_or(&request.path);
        let file = name.parse::<FileName>().map_err(|error| Error::invalid(error.to_string()))?;
        let project = file.project.to_string();
        Ok(Target::File(super::download(&project, &request.path)))
    }

    fn inspect(&self, _: &Request, _: &mut fs::File) -> Result<Upload> {
        Err(Error::unsupported("inspect"))
    }

    fn sort(&self, mut versions: Vec<String>) -> Result<Vec<String>> {
        versions.sort_by_cached_key(|text| text.parse::<Version>().ok());
        Ok(versions)
    }

    fn order(&self, _: Vec<String>) -> Result<Box<Order>> {
        Ok(Box::new(super::compare_with_bound))
    }

    fn is_same_version(&self, one: &str, other: &str) -> bool {
        super::is_same_version(one, other)
    }

    fn describing_files(&self) -> &'static [&'static str] {
        &[METADATA, ".whl", ".tar.gz", ".zip"]
    }

    fn about(&self, file: &File, body: &mut fs::File) -> Result<gossamer_format::About> {
        crate::inspect::about(&file.name, body)
    }

    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        let (project, format) = <(String, PageFormat)>::deserialize(&index.view)?;
        let names: HashSet<_> = index.files.iter().map(|file| &file.name).collect();
        let mut entries = Vec::new();
        for file in &index.files {
            let Some(mut entry) = file.facts.parse::<Option<Entry>>()? else { continue };
            if !names.contains(&format!("{}{METADATA}", file.name)) {
                entry.core_metadata = FlagOr::default();
            }
            entries.push(entry);
        }
        let page = ProjectPage::new(&project.parse().map_err(Error::invalid)?, entries);
        Ok(vec![format.document(&page.relative(), ProjectPage::html)?])
    }

    fn upstream_index(&self, project: &str, upstream: &Upstream) -> Result<Vec<File>> {
        let mut fetch = Fetch::from(format!("{project}/"));
        fetch.accept = Some(ACCEPTED.into());
        let answer = upstream.get(fetch)?;
        let has = |mark: &str| {
            answer.content.windows(mark.len()).any(|part| part.eq_ignore_ascii_case(mark.as_bytes()))
        };
        if answer.is_unframed && has("<html") && !has("</html") && !has("</body") {
            return Err(Error::invalid("its page is cut off"));
        }
        let base = answer.url.parse().map_err(Error::invalid)?;
        let page = foreign::parse(&answer.content, &base, &project.parse().map_err(Error::invalid)?)?;
        if page.files().iter().any(|entry| is_of_project(&entry.filename, project)) {
            return files(project, page.into_files());
        }
        // Such as the page of a proxy that wants a login, or one about maintenance.
        let marks = ["\"files\"", "pypi:repository-version", "Links for", "Index of"];
        if !marks.into_iter().any(has) {
            return Err(Error::invalid("its page does not list any file"));
        }
        Ok(Vec::new())
    }

    /// Installers show the reason to whoever pins the version.
    fn yanked(&self, file: &File, refusal: Option<&str>) -> Result<Option<File>> {
        let mut file = file.clone();
        if let Some(entry) = file.facts.parse::<Option<Entry>>()? {
            let reason = refusal.unwrap_or("the upstream has withdrawn it");
            file.facts = Facts::new(&Entry { yanked: FlagOr::More(reason.to_owned()), ..entry })?;
        }
        Ok(Some(file))
    }

    fn container<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_suffix(METADATA)
    }

    fn extract(&self, container: &File, content: &mut fs::File) -> Result<Vec<u8>> {
        crate::inspect::metadata_of(&container.name, content)
    }

    /// What is stored is served for good, so without a hash there are at least these checks.
    fn verify(&self, file: &File, content: &mut fs::File) -> Result<Option<Listing>> {
        if file.facts.parse::<Option<Entry>>()?.is_none_or(|entry| entry.hashes.first().is_some()) {
            return Ok(None);
        }
        let mut beginning = Vec::new();
        content.take(256).read_to_end(&mut beginning)?;
        if beginning.trim_ascii_start().starts_with(b"<") {
            return Err(Error::invalid(format!("it has sent a web page for {}", file.name)));
        }
        let mut end = Vec::new();
        content.seek(SeekFrom::Start(file.size.unwrap_or(0).saturating_sub(ZIP_END_BYTES_MAX)))?;
        content.read_to_end(&mut end)?;
        if end.is_empty()
            || (beginning.starts_with(b"PK") && !end.windows(ZIP_END.len()).any(|part| part == ZIP_END))
        {
            return Err(Error::invalid(format!("{} is cut off", file.name)));
        }
        Ok(None)
    }
}

/// Installers skip a link unless it has the name of the project, in any spelling, and then a version.
fn is_of_project(filename: &str, project: &str) -> bool {
    let filename = filename.to_ascii_lowercase();
    let mut words = filename.split(['-', '_', '.']).filter(|word| !word.is_empty());
    let has_name = project.split('-').all(|word| words.next() == Some(word));
    has_name && words.next().is_some_and(|word| word.trim_start_matches('v').starts_with(char::is_numeric))
}

/// If the name tells no version, it stands for one, so that a minimum age holds for it too.
pub(super) fn named(project: &str, name: &str) -> File {
    File::new(name, project, version(name).map_or_else(|| name.to_owned(), |version| version.to_string()))
}

/// A file that is about to be published.
pub(crate) fn arriving(name: &crate::filename::FileName, content: &gossamer_sdk::Digest) -> File {
    let mut file = File::new(name.as_str(), name.project.as_str(), name.version.to_string());
    file.checksums.insert(content.algorithm().as_str().to_owned(), content.hex());
    file
}

pub(super) fn files(project: &str, entries: impl IntoIterator<Item: Borrow<Entry>>) -> Result<Vec<File>> {
    let mut files = Vec::new();
    for entry in entries {
        let entry: &Entry = entry.borrow();
        let mut file = named(project, &entry.filename);
        file.published = entry.published();
        if let Some(hashes) = entry.core_metadata.more() {
            let mut metadata = file.clone();
            metadata.name.push_str(METADATA);
            metadata.checksums = hashes.clone().into();
            metadata.url = metadata_url(&entry.url);
            files.push(metadata);
        }
        file.url = Some(entry.url.clone());
        file.size = entry.size;
        file.checksums = entry.hashes.clone().into();
        file.facts = Facts::new(&Entry { url: String::new(), ..entry.clone() })?;
        files.push(file);
    }
    Ok(files)
}

fn metadata_url(of: &str) -> Option<String> {
    let mut url: Url = of.parse().ok()?;
    url.set_path(&format!("{}{METADATA}", url.path()));
    Some(url.into())
}
