//! What a new package format has in every language: the description of a Helm chart repository, and sample uploads.

use std::path::Path;
use std::{fs, io};

use flate2::write::GzEncoder;
use serde_json::{Value, json};

use crate::contract::SAMPLES;
use crate::dev;

/// `mesh.format` of its manifest.
pub(super) fn description() -> Value {
    json!({
        "contract": 2,
        "label": "Helm charts",
        "commands": [
            { "title": "Add the repository", "step": "setup", "text": "{if login}echo {token} | {end}helm repo add --force-update {id} {url}{if login} --username token --password-stdin{end}" },
            { "title": "Upload a chart", "step": "publish", "text": "{if login}echo Authorization: {token} | {end}curl{if login} -H @-{end} --fail-with-body -T {ask FILE} {url}/" },
            { "title": "Download", "text": "helm repo update {id} && helm pull {id}/{package}{if version} --version {version}{end}" },
        ],
        "routes": [{ "path": "/{name}.tgz", "action": "file", "name": "{name}.tgz", "content_type": "application/gzip" }],
        "unpack": [{ "paths": ["**.tgz", "api/charts"], "archive": "tgz", "members": ["*/Chart.yaml"] }],
        "upload_bytes_max": 100 << 20,
    })
}

/// Two versions that are in another order as text, and an archive that lies about its name.
pub(super) fn write_samples(directory: &Path) -> io::Result<()> {
    let (list, mut samples) = (directory.join(SAMPLES), Vec::new());
    fs::create_dir_all(list.with_file_name(""))?;
    for version in ["0.9.0", "0.10.0"] {
        let file = format!("hello-{version}.tgz");
        fs::write(list.with_file_name(&file), chart(version)?)?;
        samples.push(
            json!({ "file": file, "path": file, "download": file, "index": "index.yaml", "shows": file }),
        );
    }
    samples.push(json!({ "file": "hello-0.9.0.tgz", "path": "other-1.0.0.tgz", "refused": "this file is hello-0.9.0.tgz" }));
    fs::write(list, format!("{:#}\n", Value::from(samples)))
}

fn chart(version: &str) -> io::Result<Vec<u8>> {
    let yaml = format!("apiVersion: v2\nname: hello\nversion: {version}\ndescription: A sample chart\n");
    let mut header = tar::Header::new_gnu();
    header.set_size(yaml.len() as u64);
    header.set_mode(0o644);
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), flate2::Compression::default()));
    archive.append_data(&mut header, "hello/Chart.yaml", yaml.as_bytes())?;
    archive.into_inner()?.finish()
}

pub(super) fn print_next_steps(directory: &Path, name: &str, file: &str) {
    let (place, gossamer) = (directory.display(), dev::this_program());
    let url = format!("http://127.0.0.1:5000/artifacts/{name}/team");
    println!("Created {place}, a Helm chart repository. The format is in {file}.\n");
    println!("Run it:    {gossamer} dev --plugin {place}");
    println!("Try it:    curl -T {place}/samples/hello-0.9.0.tgz {url}/");
    println!("           helm pull --repo {url} hello");
    println!("Test it:   {gossamer} plugin test {place}");
    super::print_how_to_ship(directory);
}
