//! Reads a version's `.zip`, `.mod` and `.info`, and hashes them as go.sum does.

use std::collections::{BTreeMap, HashMap};
use std::{fs, io::Read as _, sync::LazyLock};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::{Error, Facts, Result, archive};
use regex::Regex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;

use super::names;

pub(super) const MODULE_BYTES_MAX: u64 = 500 << 20;
pub(super) const SMALL_BYTES_MAX: u64 = 16 << 20;
/// No directive that is read here has more than two arguments.
const ARGUMENTS_MAX: usize = 8;
/// The lines of `retract`, which every index of the module loads. Real modules have a few.
const RETRACTIONS_MAX: usize = 10_000;
static PATH: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"^[\pL0-9 !#-&()+-/=@\[\]^_{}~]+$").ok());

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Info {
    pub(super) version: String,
    #[serde(default, with = "time::serde::rfc3339::option", skip_serializing_if = "Option::is_none")]
    pub(super) time: Option<OffsetDateTime>,
}

/// The hash and the go.mod of an archive, if go would unpack it.
pub(super) fn read_zip(module: &str, version: &str, zip: &mut fs::File) -> Result<(String, Option<Vec<u8>>)> {
    let (prefix, entries) = (format!("{module}@{version}/"), archive::zip_names(zip)?);
    check_entries(&prefix, &entries)?;
    // go hashes the entry of a directory as an empty file.
    let mut digests: BTreeMap<_, _> = entries.into_iter().map(|name| (name, Sha256::new())).collect();
    let (mut go_mod, mut total) = (None, 0_u64);
    archive::zip(zip, &mut |mut member| {
        let name = member.path.strip_prefix(&prefix).unwrap_or_default();
        total = total.saturating_add(member.size);
        require(member.is_file, name, "is a symbolic link")?;
        require(total <= MODULE_BYTES_MAX, name, "makes the module larger than 500 MiB")?;
        require(name != "LICENSE" || member.size <= SMALL_BYTES_MAX, name, "has more than 16 MiB")?;
        let (digest, mut size) = (digests.entry(member.path.into()).or_default(), 0);
        let mut chunk = if name == "go.mod" { go_mod.insert(member.bytes()?).clone() } else { Vec::new() };
        while size <= member.size && member.content.take(1 << 16).read_to_end(&mut chunk)? + chunk.len() > 0 {
            size += chunk.len() as u64;
            digest.update(chunk.drain(..));
        }
        require(size == member.size, name, "has another size than the archive states")
    })?;
    Ok((hash(digests), go_mod))
}

pub(super) fn require(holds: bool, name: &str, otherwise: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::invalid(format!("{name:?} {otherwise}"))) }
}

/// The rules of `golang.org/x/mod/zip` for names.
pub(super) fn check_entries(prefix: &str, entries: &[String]) -> Result<()> {
    require(entries.iter().any(|entry| !entry.ends_with('/')), prefix, "has no files")?;
    // By the number of the directory and the folded element, so that deep paths cost no more than their length.
    let mut seen = HashMap::new();
    for entry in entries.iter().filter(|entry| *entry != prefix) {
        let name = entry.strip_prefix(prefix).unwrap_or_default();
        require(!name.is_empty(), entry, &format!("is not below {prefix}"))?;
        require(PATH.as_ref().is_some_and(|path| path.is_match(name)), name, "has a forbidden character")?;
        let mut directory = 0;
        for element in name.split_inclusive('/') {
            let is_misplaced = element.eq_ignore_ascii_case("go.mod") && name != "go.mod";
            require(!is_misplaced, name, "is a go.mod outside the root or with capitals")?;
            let (base, next) = (element.trim_end_matches('/'), seen.len() + 1);
            require(names::is_portable(base), name, "is no file name that go allows")?;
            require(next <= 1_000_000, prefix, "has more than a million files and directories")?;
            let (number, other) = *seen.entry((directory, fold(base))).or_insert((next, element));
            require(other == element, name, &format!("collides with {other:?} where case is ignored"))?;
            directory = number;
        }
    }
    Ok(())
}

/// Unicode's simple case folding, in which the Turkish letters have no partner.
fn fold(name: &str) -> String {
    let upper = |c: char| c.to_uppercase().find(|_| c.to_uppercase().len() == 1).unwrap_or(c);
    name.chars().map(|c| upper(c).to_lowercase().find(|_| !"ıİ".contains(c)).unwrap_or(c)).collect()
}

fn hash(digests: BTreeMap<String, Sha256>) -> String {
    let lines = digests.into_iter().map(|(name, sum)| format!("{}  {name}\n", hex::encode(sum.finalize())));
    format!("h1:{}", BASE64_STANDARD.encode(lines.fold(Sha256::new(), Sha256::chain_update).finalize()))
}

pub(super) fn go_mod_hash(go_mod: &[u8]) -> String {
    hash([("go.mod".to_owned(), Sha256::new_with_prefix(go_mod))].into())
}

/// The `.mod` of an upload. An upstream's may name another module: forks do, for use in `replace`.
pub(super) fn own_go_mod(module: &str, version: &str, go_mod: Option<Vec<u8>>) -> Result<Vec<u8>> {
    let Some(go_mod) = go_mod else { return Ok(format!("module {module}\n").into()) };
    require(!version.ends_with(names::INCOMPATIBLE), version, "is only for a module without go.mod")?;
    let text = String::from_utf8_lossy(&go_mod);
    require(!text.starts_with('\u{feff}'), "go.mod", "begins with a byte order mark, which go cannot read")?;
    let named = directive(&text, "module").unwrap_or_default();
    require(named == module, "go.mod", &format!("names the module \"{named:.200}\", not {module}"))?;
    Ok(go_mod)
}

pub(super) fn directive<'a>(go_mod: &'a str, name: &str) -> Option<&'a str> {
    let word = directives(go_mod, name).find(|words| words.len() == 1)?.pop()?;
    word.strip_prefix('"').map_or(Some(word), |rest| rest.strip_suffix('"'))
}

/// What the format itself reads of [`facts`].
#[derive(Default, Deserialize)]
pub(super) struct Retracted {
    pub(super) retract: Vec<Vec<String>>,
}

pub(super) fn facts(go_mod: &str) -> Result<Facts> {
    let retract: Vec<_> = directives(go_mod, "retract").take(RETRACTIONS_MAX + 1).collect();
    require(retract.len() <= RETRACTIONS_MAX, "go.mod", "has more than 10 000 lines of retractions")?;
    let require = Facts::shortened(directives(go_mod, "require").map(|words| words.join(" ")));
    Facts::new(&serde_json::json!({ "require": require, "retract": retract }))
}

/// The arguments of each directive with this name.
pub(super) fn directives<'a>(go_mod: &'a str, name: &str) -> impl Iterator<Item = Vec<&'a str>> {
    let mut block = None;
    go_mod.trim_start_matches('\u{feff}').lines().filter_map(move |line| {
        let line = line.split("//").next().unwrap_or_default().trim();
        if line.ends_with(['(', ')']) {
            block = line.strip_suffix('(').map(str::trim);
            return None;
        }
        let mut words = block.into_iter().chain(line.split(['[', ',', ']']).flat_map(str::split_whitespace));
        (words.next() == Some(name)).then(|| words.take(ARGUMENTS_MAX).collect())
    })
}
