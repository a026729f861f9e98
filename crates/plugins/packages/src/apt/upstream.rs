//! Follows an upstream's checksums from Release to its indexes, and from those to packages.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read};

use gossamer_format::{Error, Facts, File, Kind, Listing, Result, Upstream, archive, escape};

use super::layout::{split, suite_of};
use super::paragraph::{BYTES_MAX, Paragraph};

/// Debian's largest index names some 120 000.
const FILES_MAX: usize = 500_000;
/// The algorithm, its field in Release and Packages, and that in Sources. The strongest is first.
const CHECKSUMS: [(&str, &str, &str); 4] = [
    ("sha512", "SHA512", "Checksums-Sha512"),
    ("sha256", "SHA256", "Checksums-Sha256"),
    ("sha1", "SHA1", "Checksums-Sha1"),
    ("md5", "MD5Sum", "Files"),
];

pub(super) fn is_release(path: &str) -> bool {
    matches!(split(path).1, "InRelease" | "Release")
}

/// `Packages` or `Sources`, and the extension.
fn package_index(path: &str) -> Option<(&str, &str)> {
    let (stem, extension) = split(path).1.split_once('.').unwrap_or((split(path).1, ""));
    matches!(stem, "Packages" | "Sources").then_some((stem, extension))
}

/// Whether a client would learn from this of packages that we do not. Without it, apt takes another form of the index.
pub(super) fn is_unreadable(path: &str) -> bool {
    path.contains(".diff/") || matches!(package_index(path), Some((_, "lz4" | "lzma")))
}

/// Finds a file that nothing fetched so far names. A package never passes, since only its index tells which it is.
pub(super) fn locate(mut file: File, upstream: &Upstream) -> Result<File> {
    file.kind = Kind::Mutable;
    let (name, suite) = (file.name.as_str(), suite_of(&file.name));
    let unlisted = Error::new(404, format!("{name} is in no index that was fetched: run apt-get update"));
    let directory = match suite {
        _ if name.ends_with("deb") => return Err(unlisted),
        _ if is_release(name.trim_end_matches(".gpg")) => return Ok(file),
        Some(_) if name.contains("/installer-") && name.contains("images/") => return Ok(file),
        Some(suite) => format!("dists/{suite}/"),
        None if package_index(name).is_some() => split(name).0.to_owned(),
        None => return Err(unlisted),
    };
    for path in ["InRelease", "Release"].map(|release| format!("{directory}{release}")) {
        let Some(found) = upstream.find(escape::path(&path).to_string())? else { continue };
        let files = release(&path, &found.content)?.files;
        return files.into_iter().find(|file| file.name == name).ok_or(unlisted);
    }
    if package_index(name).is_some() { Ok(file) } else { Err(unlisted) }
}

pub(super) fn verify(file: &File, size: u64, content: &mut dyn Read) -> Result<Option<Listing>> {
    let path = file.facts.parse::<Option<String>>()?.unwrap_or_else(|| file.name.clone());
    if let Some((stem, "" | "gz" | "xz" | "bz2" | "zst")) = package_index(&path) {
        let mut listing = Listing::new(format!("{}{stem}", split(&path).0), Vec::new());
        archive::decompress(content, size, &mut |text| packages(text, &mut listing))?;
        return Ok(Some(listing));
    }
    let mut text = Vec::new();
    content.take(if is_release(&path) { BYTES_MAX } else { 64 }).read_to_end(&mut text)?;
    let is_signature = text.starts_with(b"-----BEGIN PGP") || text.first().is_some_and(|tag| tag & 0x80 != 0);
    if split(&path).1 == "Release.gpg" && !is_signature {
        return Err(Error::invalid(format!("{path} is no OpenPGP signature")));
    }
    is_release(&path).then(|| release(&path, &text)).transpose()
}

fn release(path: &str, content: &[u8]) -> Result<Listing> {
    let ((directory, name), text) = (split(path), String::from_utf8_lossy(content).replace("\r\n", "\n"));
    let text = if name == "InRelease" { signed_text(&text).unwrap_or_default() } else { &text };
    let release = Paragraph::read(&mut text.as_bytes())?.unwrap_or_default();
    let mut files = BTreeMap::new();
    for (algorithm, field, _) in CHECKSUMS {
        // apt-ftparchive also lists the Release that it is writing.
        let is_index =
            |File { name, .. }: &File| !is_unreadable(name) && !is_release(name) && !name.ends_with("deb");
        for mut file in table(release.get(field), directory, algorithm).filter(is_index) {
            // `verify` cannot tell from a hash which index it has.
            (file.kind, file.facts) = (Kind::Mutable, Facts::new(&file.name)?);
            files.entry(file.name.clone()).or_insert_with(|| file.clone());
            file.name = format!("{}by-hash/{field}/{}", split(&file.name).0, file.checksum(algorithm));
            files.insert(file.name.clone(), file);
        }
    }
    if files.is_empty() && ["Suite", "Archive", "Component"].iter().all(|name| release.get(name).is_empty()) {
        return Err(Error::invalid(format!("{path} is cut off, or no Release file")));
    }
    let signature = format!("{directory}Release.gpg");
    files.entry(signature.clone()).or_insert(File::new(signature, "", "")).kind = Kind::Mutable;
    Ok(Listing::new(format!("{directory}Release"), files.into_values().collect()))
}

/// The signature is for clients to verify, who choose the keys.
fn signed_text(message: &str) -> Option<&str> {
    let (_, rest) = message.strip_prefix("-----BEGIN PGP SIGNED MESSAGE-----")?.split_once("\n\n")?;
    let (text, signature) = rest.split_once("\n-----BEGIN PGP SIGNATURE-----")?;
    signature.contains("-----END PGP SIGNATURE-----").then_some(text)
}

fn packages(text: &mut dyn Read, Listing { key, files, .. }: &mut Listing) -> Result<()> {
    // Names are relative to the URL in the client's sources, which may or may not include a flat index's directory.
    let root = format!("/{key}").find("/dists/").and_then(|end| key.get(..end));
    let roots = BTreeSet::from(root.map_or(["", split(key).0], |root| [root; 2]));
    let mut text = BufReader::new(text);
    while let Some(entry) = Paragraph::read(&mut text)? {
        let (package, version) = (entry.get("Package").to_ascii_lowercase(), entry.get("Version"));
        if package.is_empty() || package.len() + version.len() > 512 || files.len() > FILES_MAX {
            return Err(Error::invalid(format!("{key} is no package index of at most {FILES_MAX} files")));
        }
        for mut file in roots.iter().filter_map(|root| files_of(&entry, root)).flatten() {
            (file.package, file.version) = (package.clone(), version.into());
            // Advisories name the source package, so cores read this for guards.
            if !entry.get("Source").is_empty() {
                file.description = format!("Source: {:.200}", entry.get("Source"));
            }
            files.push(file);
        }
    }
    Ok(())
}

fn files_of(entry: &Paragraph, root: &str) -> Option<Vec<File>> {
    CHECKSUMS.iter().find_map(|(algorithm, binary, source)| match (entry.get(binary), entry.get(source)) {
        ("", "") => None,
        ("", lines) => Some(table(lines, &format!("{root}{}", entry.get("Directory")), algorithm).collect()),
        (hash, _) => Some(vec![listed(root, entry.get("Filename"), entry.get("Size"), algorithm, hash)?]),
    })
}

/// Lines of a hash, a size and a name.
fn table(lines: &str, directory: &str, algorithm: &str) -> impl Iterator<Item = File> {
    lines.lines().map(str::split_ascii_whitespace).filter_map(move |mut words| {
        let (hash, size) = (words.next()?, words.next()?);
        listed(directory, words.next()?, size, algorithm, hash)
    })
}

/// None for what no request can name.
fn listed(directory: &str, name: &str, size: &str, algorithm: &str, hash: &str) -> Option<File> {
    let is_bounded = !name.is_empty() && directory.len() + name.len() <= 1024 && hash.len() <= 128;
    let parts = directory.split('/').chain(name.split('/')).filter(|part| !matches!(*part, "" | "."));
    let mut file = is_bounded.then(|| File::new(Vec::from_iter(parts).join("/"), "", ""))?;
    (file.size, file.checksums) = (size.parse().ok(), [(algorithm.into(), hash.to_ascii_lowercase())].into());
    Some(file).filter(|file| file.name.split('/').all(|part| part != ".."))
}
