//! The rows of the table `files`: how they are derived from tags, written and read.

use std::error::Error as StdError;
use std::str::FromStr;

use gossamer_oci::files::{Cursor, File, Naming, Source};
use gossamer_oci::{Descriptor, Digest, Manifest, Tag};

use super::column::{limit, microseconds, parsed, signed, time, unsigned};
use super::sql::{self, Connection, Row, ToValue, Value, params};

pub(super) const COLUMNS: [&str; 15] = [
    "repository",
    "tag",
    "layer",
    "sequence",
    "time",
    "name",
    "naming",
    "manifest",
    "artifact_type",
    "media_type",
    "digest",
    "size",
    "package",
    "version",
    "facts",
];

/// Tags in one slice: other writes wait for it, on the order of ten milliseconds.
const SLICE_TAGS_MAX: usize = 256;

/// A slice ends early once its manifests have this many bytes.
const SLICE_BYTES_MAX: usize = 1 << 20;

/// A tag and the files that its manifest gives.
pub(super) struct Derived {
    pub(super) tag: Tag,
    pub(super) sequence: u64,
    pub(super) files: Vec<File>,
}

/// The files of the next few tags that have at least the sequence `first`, in the order of their sequences. Empty if
/// there is no such tag.
pub(super) fn derive_slice(
    connection: &Connection,
    repository: i64,
    first: u64,
) -> sql::Result<Vec<Derived>> {
    // The sizes come first, because PostgreSQL sends all rows of a result even if the reader stops early.
    let sizes =
        "SELECT t.sequence, (SELECT length(c.bytes) FROM contents c WHERE c.digest = t.digest) AS size
        FROM tags t WHERE t.repository = ?1 AND t.sequence >= ?2 ORDER BY t.sequence LIMIT ?3";
    let mut last = None;
    let mut bytes = 0;
    connection.prepare_cached(sizes)?.each([repository, signed(first), limit(SLICE_TAGS_MAX)], |row| {
        last = Some(row.get::<i64>("sequence")?);
        bytes += unsigned(row, "size")?;
        Ok(bytes < SLICE_BYTES_MAX as u64)
    })?;
    let Some(last) = last else { return Ok(Vec::new()) };
    let tags = "SELECT t.name, t.sequence, t.moved AS time, t.digest, m.media_type, c.bytes FROM tags t
        JOIN manifests m ON m.repository = t.repository AND m.digest = t.digest
        JOIN contents c ON c.digest = t.digest
        WHERE t.repository = ?1 AND t.sequence >= ?2 AND t.sequence <= ?3 ORDER BY t.sequence";
    let derived = |row: &Row<'_>| {
        let tag = parsed(row, "name")?;
        let files = with_source(row, &tag, |source| source.files())?.unwrap_or_default();
        Ok(Derived { tag, sequence: unsigned(row, "sequence")?, files })
    };
    connection.prepare_cached(tags)?.query_map([repository, signed(first), last], derived)?.collect()
}

/// Passes on the manifest in the columns `digest`, `media_type`, `bytes` and `time`. One that cannot be parsed is
/// damaged, which `verify` reports; it must not keep the other files from being listed.
pub(super) fn with_source<T>(
    row: &Row<'_>,
    tag: &Tag,
    derive: impl FnOnce(Source<'_>) -> T,
) -> sql::Result<Option<T>> {
    let digest: Digest = parsed(row, "digest")?;
    let time = time(row, "time")?;
    let manifest = Manifest::parse(&row.get::<Vec<u8>>("bytes")?, Some(&parsed(row, "media_type")?));
    Ok(manifest.ok().map(|manifest| derive(Source { tag, digest, manifest: &manifest, time })))
}

/// The values of [`COLUMNS`].
pub(super) fn values(repository: i64, sequence: u64, file: &File) -> Vec<Value> {
    let naming = file.naming.map(|naming| if naming == Naming::Md5 { "md5" } else { "sha256" });
    let manifest = file.manifest.to_string();
    let digest = file.digest.to_string();
    let owned = |value: &dyn ToValue| Value::from(value.to_value());
    params![
        repository,
        file.tag.as_str(),
        file.layer,
        signed(sequence),
        microseconds(file.time),
        file.name.as_str().as_bytes(),
        naming,
        manifest,
        file.artifact_type.as_str(),
        file.media_type.as_str(),
        digest,
        signed(file.size),
        file.package.as_ref().map(|package| package.as_str().as_bytes()),
        file.version.as_ref().map(|version| version.as_str().as_bytes()),
        file.facts.as_ref().map(|facts| facts.as_str().as_bytes()),
    ]
    .map(owned)
    .into()
}

pub(super) fn file(row: &Row<'_>) -> sql::Result<File> {
    let name = text(row, "name")?.ok_or_else(|| sql::Error::invalid("a file has no name"))?;
    let cursor = Cursor::new(name, parsed(row, "tag")?, row.get("layer")?);
    let layer = Descriptor {
        media_type: parsed(row, "media_type")?,
        digest: parsed(row, "digest")?,
        size: unsigned(row, "size")?,
        artifact_type: Some(parsed(row, "artifact_type")?),
        annotations: Default::default(),
    };
    let mut file = File::new(cursor, layer, parsed(row, "manifest")?, time(row, "time")?);
    file.naming = match row.get_ref("naming")?.as_str_or_null()? {
        Some("md5") => Some(Naming::Md5),
        Some("sha256") => Some(Naming::Sha256),
        Some(_) | None => None,
    };
    file.package = text(row, "package")?;
    file.version = text(row, "version")?;
    file.facts = text(row, "facts")?;
    Ok(file)
}

/// Parses a column of UTF-8 bytes.
pub(super) fn text<T>(row: &Row<'_>, column: &str) -> sql::Result<Option<T>>
where
    T: FromStr<Err: StdError + Send + Sync + 'static>,
{
    let Some(bytes) = row.get::<Option<Vec<u8>>>(column)? else { return Ok(None) };
    let text = std::str::from_utf8(&bytes).map_err(sql::Error::invalid)?;
    text.parse().map(Some).map_err(sql::Error::invalid)
}

/// The repositories in which the rows are not those that the tags give. Tags that are not listed yet do not count.
pub(crate) fn mismatches(connection: &Connection) -> sql::Result<Vec<String>> {
    let lists = "SELECT r.id, r.name, l.unlisted FROM repositories r JOIN file_lists l ON l.repository = r.id
        WHERE r.name <> '' ORDER BY r.name";
    let list = |row: &Row<'_>| Ok((row.get("id")?, row.get::<String>("name")?, unsigned(row, "unlisted")?));
    let mut names = Vec::new();
    for list in connection.prepare_cached(lists)?.query_map(params![], list)? {
        let (id, name, unlisted) = list?;
        if !matches_tags(connection, id, unlisted)? {
            names.push(name);
        }
    }
    Ok(names)
}

fn matches_tags(connection: &Connection, repository: i64, unlisted: u64) -> sql::Result<bool> {
    let select =
        format!("SELECT {} FROM files WHERE repository = ?1 AND tag = ?2 ORDER BY layer", COLUMNS.join(", "));
    let select = connection.prepare_cached(&select)?;
    let mut first = 0;
    loop {
        let slice = derive_slice(connection, repository, first)?;
        let Some(last) = slice.last() else { return Ok(true) };
        first = last.sequence + 1;
        for Derived { tag, sequence, files } in slice {
            if sequence >= unlisted {
                return Ok(true);
            }
            let stored =
                |row: &Row<'_>| (0..COLUMNS.len()).map(|column| row.at(column).map(Value::from)).collect();
            let stored = select.query_map(params![repository, tag.as_str()], stored)?;
            let stored: Vec<Vec<Value>> = stored.collect::<sql::Result<_>>()?;
            let derived = files.iter().map(|file| without_time(values(repository, sequence, file)));
            if !stored.into_iter().map(without_time).eq(derived) {
                return Ok(false);
            }
        }
    }
}

/// Pushing the same manifest again renews the time of the tag, but not that of its files.
fn without_time(row: Vec<Value>) -> Vec<Value> {
    COLUMNS.iter().zip(row).filter(|(column, _)| **column != "time").map(|(_, value)| value).collect()
}
