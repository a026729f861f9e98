//! Small packages of each format, and what their clients send to publish them. A `note` goes into the package, so that
//! a test can make two with one name and version and different content.

use std::io::{Cursor, Write as _};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

/// So many megabytes of zeros are more than any small archive may unpack to.
pub const ENDLESS_MEGABYTES: usize = 200;

pub fn npm_tarball(name: &str, version: &str, note: &str) -> Vec<u8> {
    let manifest = json!({ "name": name, "version": version, "note": note });
    tgz("package/package.json", &manifest.to_string())
}

/// The body of `npm publish`, without a tag.
pub fn npm_publish(name: &str, version: &str, tarball: &[u8]) -> Value {
    json!({
        "versions": { version: { "name": name, "version": version } },
        "_attachments": { "tarball": { "data": BASE64_STANDARD.encode(tarball) } },
    })
}

pub fn crate_archive(name: &str, version: &str, note: &str) -> Vec<u8> {
    let manifest = format!("[package]\nname = '{name}'\nversion = '{version}'\n# {note}\n");
    tgz(&format!("{name}-{version}/Cargo.toml"), &manifest)
}

/// The body of `cargo publish`.
pub fn cargo_publish(name: &str, version: &str, archive: &[u8]) -> Vec<u8> {
    let metadata = json!({ "name": name, "vers": version }).to_string();
    let mut body = Vec::new();
    for part in [metadata.as_bytes(), archive] {
        body.extend(u32::try_from(part.len()).unwrap().to_le_bytes());
        body.extend(part);
    }
    body
}

/// `more` is XML.
pub fn pom(group: &str, artifact: &str, version: &str, more: &str) -> String {
    let coordinates =
        format!("<groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version>");
    format!("<project><modelVersion>4.0.0</modelVersion>{coordinates}{more}</project>")
}

pub fn go_zip(module: &str, version: &str, note: &str) -> Vec<u8> {
    zip(&[
        (&format!("{module}@{version}/go.mod"), format!("module {module}\n").as_bytes()),
        (&format!("{module}@{version}/a.go"), format!("package a // {note}\n").as_bytes()),
    ])
}

pub fn chart(name: &str, version: &str, note: &str) -> Vec<u8> {
    tgz(
        &format!("{name}/Chart.yaml"),
        &format!("apiVersion: v2\nname: {name}\nversion: {version}\ndescription: {note}\n"),
    )
}

/// `more` is XML.
pub fn nupkg(id: &str, version: &str, more: &str) -> Vec<u8> {
    let nuspec =
        format!("<package><metadata><id>{id}</id><version>{version}</version>{more}</metadata></package>");
    zip(&[(&format!("{id}.nuspec"), nuspec.as_bytes())])
}

/// Enough for a server, but not for Ruby.
pub fn gem(name: &str, version: &str, note: &str) -> Vec<u8> {
    let metadata =
        format!("name: {name}\nversion: !ruby/object:Gem::Version\n  version: {version}\nsummary: {note}\n");
    tar(&[("metadata.gz", &gzip(metadata.as_bytes())), ("data.tar.gz", &tgz("README.md", note))])
}

/// A Debian package for all architectures.
pub fn deb(name: &str, version: &str, note: &str) -> Vec<u8> {
    deb_with(name, version, ("data.tar.gz", &tgz("note", note)))
}

/// The same with another last member.
pub fn deb_with(name: &str, version: &str, data: (&str, &[u8])) -> Vec<u8> {
    let control = tgz("control", &format!("Package: {name}\nVersion: {version}\nArchitecture: all\n"));
    let members: [(&str, &[u8]); 3] = [("debian-binary", b"2.0\n"), ("control.tar.gz", &control), data];
    let mut archive = b"!<arch>\n".to_vec();
    for (name, content) in members {
        archive.extend(format!("{name:48}{:<10}`\n", content.len()).bytes());
        archive.extend(content);
        archive.resize(archive.len().next_multiple_of(2), b'\n');
    }
    archive
}

/// A tar archive with one file, compressed with gzip.
pub fn tgz(path: &str, content: &str) -> Vec<u8> {
    gzip(&tar(&[(path, content.as_bytes())]))
}

pub fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, path, *content).unwrap();
    }
    archive.into_inner().unwrap()
}

/// The same archive, which goes on to unpack to zeros beyond every limit.
pub fn endless_tgz(archive: &[u8]) -> Vec<u8> {
    [archive, &gzip(&vec![0; 1 << 20]).repeat(ENDLESS_MEGABYTES)].concat()
}

pub fn zip(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        archive.start_file(name, SimpleFileOptions::default()).unwrap();
        archive.write_all(content).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

/// A zip archive that unpacks to zeros beyond every limit. The names of its files begin with `prefix`.
pub fn endless_zip(prefix: &str) -> Vec<u8> {
    let mut megabyte = ZipArchive::new(Cursor::new(zip(&[("zeros", &vec![0; 1 << 20])]))).unwrap();
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for number in 0..ENDLESS_MEGABYTES {
        archive.raw_copy_file_rename(megabyte.by_index_raw(0).unwrap(), format!("{prefix}{number}")).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}
