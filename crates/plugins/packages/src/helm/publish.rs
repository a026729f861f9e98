//! Reads an upload: a chart, its provenance file, or a form with both.

use std::fs;

use gossamer_format::multipart::{self, Part};
use gossamer_format::{Error, Facts, File, Request, Result, yaml};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::chart::Chart;
use super::names::{self, PROVENANCE};

const PROVENANCE_BYTES_MAX: u64 = 1 << 20;

/// The facts of a provenance file.
#[derive(Serialize, Deserialize)]
struct Provenance {
    /// The chart's SHA-256.
    signs: String,
}

pub(super) fn files(request: &Request, body: &fs::File) -> Result<Vec<File>> {
    let mut files = Vec::new();
    for part in multipart::parts(request, body)? {
        match part.name.as_str() {
            "prov" => files.push(provenance(&part, body)?),
            "" if request.path.trim_end_matches('/').ends_with("prov") => {
                files.push(provenance(&part, body)?)
            }
            "chart" | "" => files.push(chart(&part, body)?),
            other => {
                return Err(Error::invalid(format!(
                    "a form has the fields chart and prov, but not {other:?}"
                )));
            }
        }
        if files.len() > 2 {
            break;
        }
    }
    files.sort_by(|one, other| one.name.cmp(&other.name));
    match files.as_slice() {
        [file] if request.method == "PUT" && request.path.rsplit('/').next() != Some(&file.name) => {
            Err(Error::invalid(format!("by its content, this file is {}", file.name)))
        }
        [_] => Ok(files),
        [chart, other]
            if other.package == chart.package && other.name == names::provenance_of(chart).name =>
        {
            Ok(files)
        }
        _ => Err(Error::invalid("a form has one chart, its provenance file, or both")),
    }
}

pub(super) fn chart(part: &Part, body: &fs::File) -> Result<File> {
    let mut file = Chart::unpack(part, body, |_, _| Ok(()))?.file()?;
    file.content = part.content();
    Ok(file)
}

/// Only clients have the key to verify its signature.
fn provenance(part: &Part, body: &fs::File) -> Result<File> {
    let invalid = || Error::invalid("this is no whole provenance file, as `helm package --sign` makes it");
    let text = String::from_utf8_lossy(&part.beginning(body, PROVENANCE_BYTES_MAX)?).replace("\r\n", "\n");
    let message = signed_message(&text).ok_or_else(invalid)?;
    let (metadata, sums) = message.split_once("\n...\n").ok_or_else(invalid)?;
    let chart = Chart::parse(metadata.as_bytes())?.file()?;
    let sums: Value = serde_json::from_slice(&yaml::to_json(sums.as_bytes())?)?;
    let sum = sums.pointer(&format!("/files/{}", chart.name)).and_then(Value::as_str);
    let signs = sum.and_then(|sum| sum.strip_prefix("sha256:")).ok_or_else(invalid)?;

    let mut file = names::provenance_of(&chart);
    file.facts = Facts::new(&Provenance { signs: signs.into() })?;
    file.content = part.content();
    Ok(file)
}

/// The text of an OpenPGP cleartext signature, which puts `- ` before each line that begins with a dash.
fn signed_message(text: &str) -> Option<String> {
    let armoured = text.trim().strip_prefix("-----BEGIN PGP SIGNED MESSAGE-----")?;
    let (_, rest) = armoured.strip_suffix("-----END PGP SIGNATURE-----")?.split_once("\n\n")?;
    let (message, _) = rest.split_once("\n-----BEGIN PGP SIGNATURE-----")?;
    Some(message.replace("\n- ", "\n"))
}

/// Neither file can be replaced, so `--verify` would fail for ever if they disagreed.
pub(super) fn check_provenance(new: &[File], present: &[File]) -> Result<()> {
    let find = |name: &str| new.iter().chain(present).find(|file| file.name == name);
    for name in new.iter().map(|file| file.name.trim_end_matches(PROVENANCE)) {
        let provenance =
            find(&format!("{name}{PROVENANCE}")).and_then(|file| file.facts.parse::<Provenance>().ok());
        if find(name)
            .zip(provenance)
            .is_some_and(|(chart, provenance)| chart.checksum("sha256") != provenance.signs)
        {
            return Err(Error::conflict(format!(
                "the provenance file of {name} signs another build of that chart"
            )));
        }
    }
    Ok(())
}
