//! A Helm chart repository. The host calls these functions, and does all the rest.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt as _;

use gossamer_format::{
    Command, Description, Document, Download, Error, Facts, File, Format, Index, Lookup, Request, Result,
    Route, Source, Target, Upload, archive,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

struct Charts;

/// What the index has of Chart.yaml. One value of another type would make helm reject the whole index.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Chart {
    api_version: Option<String>,
    name: String,
    version: String,
    app_version: Option<String>,
    kube_version: Option<String>,
    description: Option<String>,
    r#type: Option<String>,
    home: Option<String>,
    icon: Option<String>,
    keywords: Option<Vec<String>>,
    sources: Option<Vec<String>>,
    deprecated: Option<bool>,
}

impl Format for Charts {
    fn describe(&self) -> Description {
        let mut format = Description::new("charts", env!("CARGO_PKG_VERSION"), "Helm charts");
        let add = "{if login}echo {token} | {end}helm repo add --force-update {id} {url}{if login} --username token --password-stdin{end}";
        let upload = "{if login}echo Authorization: {token} | {end}curl{if login} -H @-{end} --fail-with-body -T {ask FILE} {url}/";
        let pull = "helm repo update {id} && helm pull {id}/{package}{if version} --version {version}{end}";
        format.commands = vec![
            Command::setup("Add the repository", add),
            Command::publish("Upload a chart", upload),
            Command::new("Download", pull),
        ];
        format.routes =
            vec![Route::file("/{name}.tgz", "{name}.tgz").with("content_type", "application/gzip")];
        format.upload_bytes_max = Some(100 << 20);
        format
    }

    fn route(&self, request: &Request) -> Result<Target> {
        match (request.method.as_str(), request.path.as_str(), request.path.ends_with(".tgz")) {
            ("GET", "index.yaml", _) => Ok(Target::Index(Lookup::default())),
            ("GET", name, true) => Ok(Target::File(Download::new(name, "", Source::Local))),
            ("PUT", _, true) | ("POST", "api/charts", _) => Ok(Target::Write),
            _ => Err(Error::new(404, "a chart repository has index.yaml and NAME-VERSION.tgz")),
        }
    }

    fn inspect(&self, request: &Request, body: &mut std::fs::File) -> Result<Upload> {
        let chart = read_chart(body)?;
        let is_name = chart.name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && chart.name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
        // Helm also takes 1.0 and 2024.01.15.
        let text = chart.version.strip_prefix('v').unwrap_or(&chart.version);
        let (numbers, rest) = text.split_at(text.find(['-', '+']).unwrap_or(text.len()));
        let has_numbers = numbers.splitn(3, '.').all(|number| number.parse::<u64>().is_ok());
        let version = semver::Version::parse(&format!("0.0.0{rest}"));
        let has_type = matches!(chart.r#type.as_deref(), None | Some("" | "application" | "library"));
        let (true, Ok(version)) = (is_name && has_type && has_numbers, version) else {
            return Err(Error::invalid("Chart.yaml needs a valid name and type, and a semantic version"));
        };
        let name = format!("{}-{}.tgz", chart.name, chart.version);
        if request.method == "PUT" && request.path != name {
            return Err(Error::invalid(format!("by its Chart.yaml, this file is {name}")));
        }
        let mut file = File::new(name, &chart.name, &chart.version);
        file.facts = Facts::new(&chart)?;
        file.description = chart.description.unwrap_or_default();
        if !version.pre.is_empty() {
            file.group = "pre-release".to_owned(); // retention counts each group separately
        }
        Ok(Upload::new(vec![file]))
    }

    /// index.yaml, with the highest versions first. JSON is YAML, too.
    fn render(&self, index: &Index) -> Result<Vec<Document>> {
        let mut entries = BTreeMap::<&str, Vec<_>>::new();
        for file in index.files.iter().rev() {
            let mut entry: BTreeMap<&str, Value> = file.facts.parse()?;
            entry.insert("urls", json!([file.name]));
            entry.insert("digest", json!(file.checksum("sha256")));
            entry.insert("created", json!(json!(file).get("published")));
            entry.retain(|_, value| !value.is_null());
            entries.entry(&file.package).or_default().push(entry);
        }
        let content = json!({ "apiVersion": "v1", "entries": entries });
        Ok(vec![Document::new("application/yaml", content.to_string())])
    }
}

fn read_chart(body: &mut std::fs::File) -> Result<Chart> {
    let not_one = || Error::invalid("a chart has one directory with a Chart.yaml");
    let (mut yaml, size, mut magic) = (None, body.metadata()?.len(), [0; 2]);
    if body.read_at(&mut magic, 0)? < 2 || magic != [0x1f, 0x8b] {
        return Err(Error::invalid("this is no tar archive with gzip"));
    }
    archive::tar(body, size, &mut |mut member| {
        let is_chart = member.path.split_once('/').is_some_and(|(_, name)| name == "Chart.yaml");
        if is_chart && yaml.replace(member.bytes()?).is_some() { Err(not_one()) } else { Ok(()) }
    })?;
    serde_saphyr::from_str(&String::from_utf8_lossy(&yaml.ok_or_else(not_one)?))
        .map_err(|error| Error::invalid(format!("Chart.yaml is invalid: {error}")))
}

fn main() -> std::process::ExitCode {
    gossamer_format::main(Charts)
}
