//! Reads a binary package, and refuses what would break the index of its suite.

use std::collections::BTreeSet;
use std::io::Read;

use gossamer_format::{Error, Result, archive};

use super::layout::{is_architecture, is_name};
use super::{paragraph::Paragraph, version::Version};

/// apt gives up on a whole index if one paragraph has about 1 MiB.
const CONTROL_BYTES_MAX: u64 = 256 << 10;
/// Only the repository or dpkg may state these.
const DERIVED: [&str; 7] = ["filename", "size", "md5sum", "sha1", "sha256", "sha512", "status"];
const RELATIONS: &str = "depends pre-depends recommends suggests enhances breaks conflicts replaces provides";

/// The control file of a package, which is read to its end.
pub(super) fn control(deb: &mut dyn Read) -> Result<Paragraph> {
    let (mut expected, mut control) = (["debian-binary", "control.tar", "data.tar"].into_iter(), Vec::new());
    let mut keep_control = |mut file: archive::Member<'_>| match file.path {
        "control" if file.size > CONTROL_BYTES_MAX => Err(invalid("has more than 256 KiB")),
        "control" if !control.is_empty() => Err(invalid("is in the package twice")),
        "control" => file.bytes().map(|bytes| control = bytes),
        _ => Ok(()),
    };
    archive::ar(deb, |name, size, body| {
        // dpkg skips members with an underscore, such as signatures, and all after the data.
        let Some(part) = (if name.starts_with('_') { None } else { expected.next() }) else { return Ok(()) };
        match (part, name.strip_prefix(part).unwrap_or("?")) {
            ("debian-binary", "") if std::io::read_to_string(body.take(2))? == "2." => Ok(()),
            ("control.tar", "" | ".gz" | ".xz" | ".zst") => archive::tar(body, size, &mut keep_control),
            ("data.tar", "" | ".gz" | ".xz" | ".zst" | ".bz2") => archive::tar(body, size, &mut |_| Ok(())),
            _ => Err(Error::invalid(format!("the member {name:?} is no supported {part}"))),
        }
    })?;
    let mut text = control.as_slice();
    match (expected.next(), Paragraph::read(&mut text)?, Paragraph::read(&mut text)?) {
        (None, Some(paragraph), None) => Ok(paragraph),
        (None, ..) => Err(invalid("must exist and have exactly one paragraph")),
        (Some(part), ..) => Err(Error::invalid(format!("the package is cut off before {part}"))),
    }
}

/// The fields as Packages has them: `Package` first, and without a blank line.
pub(super) fn normalise(control: &Paragraph) -> Result<String> {
    let (mut text, mut seen) = (format!("Package: {}\n", control.get("Package")), BTreeSet::new());
    for (name, value) in &control.fields {
        let (key, value) = (name.to_ascii_lowercase(), value.trim_ascii_end());
        if !is_valid(&key, value) || !seen.insert(key.clone()) {
            return Err(invalid(&format!("has an invalid or repeated field: {name:.80}: {value:.200}")));
        }
        if key != "package" && !value.is_empty() && !DERIVED.contains(&key.as_str()) {
            for line in format!("{name}: {value}").lines() {
                text.extend([if line.is_empty() { " ." } else { line }, "\n"]);
            }
        }
    }
    let missing = ["Package", "Version", "Architecture"].iter().find(|name| control.get(name).is_empty());
    missing.map_or(Ok(text), |name| Err(invalid(&format!("lacks the field {name}"))))
}

fn is_valid(key: &str, value: &str) -> bool {
    match key {
        _ if value.contains(['\0', '\r']) => false,
        "package" => is_name(value, "+-.") && value == value.to_ascii_lowercase(),
        "version" => Version::new(value).is_valid(),
        "description-md5" => value.len() == 32 && value.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "section" | "source" => value.len() <= 1024, // apt crashes on a very long one
        "architecture" => is_architecture(value),
        _ if RELATIONS.split(' ').any(|relation| relation == key) => {
            value.is_empty() || (!value.contains("\n\n") && value.split([',', '|']).all(is_relation))
        }
        _ => !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_graphic()),
    }
}

/// `name[:architecture] [(operator version)]`. One that apt cannot parse stops it for all packages.
fn is_relation(text: &str) -> bool {
    let (name, bound) = text.trim_ascii_end().split_once('(').unwrap_or((text, "0)"));
    let version = bound.trim_ascii_start().trim_start_matches(['<', '=', '>']).strip_suffix(')');
    is_name(name.trim_ascii(), "+-._:") && is_name(version.unwrap_or_default().trim_ascii(), "+-.~:")
}

fn invalid(fault: &str) -> Error {
    Error::invalid(format!("the control file {fault}"))
}
