//! Relays the one checksum database that a repository names. Only its files have no version.

use gossamer_format::{Download, Error, Facts, File, Kind, Result, Source, Upstream};

use super::{content::require, names, shared};

/// The database, and the path below it.
fn split(name: &str) -> (&str, &str) {
    name.strip_prefix("sumdb/").and_then(|rest| rest.split_once('/')).unwrap_or_default()
}

/// The module and the version of a lookup.
fn subject(path: &str) -> Option<(String, String)> {
    let subject = names::decode(path.strip_prefix("lookup/")?).ok()?;
    let (module, version) = subject.split_once('@')?;
    names::check_module(module).and(names::check_version(module, version)).ok()?;
    Some((module.into(), version.into()))
}

/// The size of `tile/HEIGHT/LEVEL/INDEX[.p/WIDTH]`, which consists of SHA-256 hashes.
fn tile_bytes(path: &str) -> Option<usize> {
    let (height, rest) = path.strip_prefix("tile/")?.split_once('/')?;
    let full = 1_usize.checked_shl(height.parse().ok()?);
    let (index, width) = rest.split_once(".p/").map_or((rest, full), |(index, n)| (index, n.parse().ok()));
    width?.checked_mul(32).filter(|_| names::is_number(&index.replace(['/', 'x'], "")))
}

/// A lookup has its module as the package, so that the host keeps local and reserved names back.
pub(super) fn download(name: &str) -> Result<Download> {
    let (_, path) = split(name);
    let is_general = matches!(path, "supported" | "latest") || tile_bytes(path).is_some();
    let module = subject(path).map(|(module, _)| module).or(is_general.then(String::new));
    Ok(Download::new(name, module.ok_or_else(|| Error::not_found(name))?, Source::Path { index: None }))
}

/// The repository's database, and the URL of a path in it.
fn address<'a>(path: &str, upstream: &'a Upstream) -> Option<(&'a str, String)> {
    let option = |key: &str| upstream.options.get(key).map_or("", |value| value.trim().trim_end_matches('/'));
    match (option("sumdb"), option("sumdb_url")) {
        ("off", _) => None,
        (database, "") => Some((database, format!("sumdb/{database}/{}", names::url(path)))),
        // Only a proxy has `supported`, and go ignores its content.
        (database, base) if path == "supported" => Some((database, format!("{base}/latest"))),
        (database, base) => Some((database, format!("{base}/{}", names::url(path)))),
    }
}

pub(super) fn locate(mut file: File, upstream: &Upstream) -> Result<File> {
    let (asked, path) = split(&file.name);
    let found = address(path, upstream).filter(|(database, _)| *database == asked);
    file.url = Some(found.ok_or_else(|| Error::new(404, "the option sumdb does not name this database"))?.1);
    file.kind = Kind::Mutable; // only go can tell a wrong answer, so none is kept for good
    Ok(file)
}

/// Makes the database's hash of a `.zip` or `.mod` its facts.
pub(super) fn add_hash(mut file: File, upstream: &Upstream) -> Result<File> {
    let lookup = names::encode(&format!("lookup/{}@{}", file.package, file.version));
    if let Some((_, url)) = address(&lookup, upstream).filter(|_| !file.name.ends_with(".info"))
        && let Some(answer) = upstream.find(shared(url))?
    {
        let suffix = if file.name.ends_with(".mod") { "/go.mod" } else { "" };
        let start = format!("{} {}{suffix} h1:", file.package, file.version);
        let record = String::from_utf8_lossy(&answer.content);
        let hash = record.lines().find_map(|line| line.strip_prefix(&start));
        let hash = hash.ok_or_else(|| Error::new(502, format!("the answer to {lookup} has no hash")))?;
        file.facts = Facts::new(&format!("h1:{hash:.64}"))?;
    }
    Ok(file)
}

pub(super) fn verify(name: &str, content: &[u8]) -> Result<()> {
    let ((_, path), text) = (split(name), String::from_utf8_lossy(content));
    let is_signed = text.contains("database tree\n") && text.contains("\n\n— ") && text.ends_with('\n');
    let is_valid = match (subject(path), tile_bytes(path)) {
        (Some((module, version)), _) => is_signed && text.contains(&format!("\n{module} {version} ")),
        (None, Some(size)) => content.len() == size,
        (None, None) => is_signed || (path == "supported" && !text.contains('<')),
    };
    require(is_valid, name, "is no answer of a checksum database")
}
