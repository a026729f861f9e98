//! What the console shows of a distribution. Pure.

use gossamer_format::{About, Readme};
use gossamer_sdk::files::facts::{list, text};
use serde_json::json;

/// One list and three texts stay below the cores' limit.
const LIST_BYTES_MAX: usize = 40 * 1024;

/// The facts in a distribution's metadata, as JSON.
pub(super) fn of(metadata: &str, requires_python: Option<&str>) -> String {
    let all = |name| values(metadata, name);
    let license = license(metadata);
    json!({
        "description": all("Summary").next().as_deref().map(text),
        "license": license.as_deref().map(text),
        "requires_dist": list(all("Requires-Dist"), LIST_BYTES_MAX),
        "requires_python": requires_python.map(text),
    })
    .to_string()
}

/// All that the page of its version shows.
pub(super) fn about(metadata: &str) -> gossamer_format::Result<About> {
    let metadata = metadata.replace("\r\n", "\n");
    let all = |name| values(&metadata, name);
    let first = |name| all(name).next().unwrap_or_default();
    let keywords = first("Keywords");
    let keywords = keywords.split_terminator(if keywords.contains(',') { ',' } else { ' ' });
    let mut about = About {
        description: first("Summary"),
        license: license(&metadata).unwrap_or_default(),
        keywords: keywords.map(|word| word.trim().to_owned()).collect(),
        ..About::default()
    };
    about.link("Homepage", &first("Home-page"));
    for link in all("Project-URL") {
        link.split_once(',').inspect(|(title, url)| about.link(title, url));
    }
    all("Requires-Python").for_each(|range| about.depend("Dependencies", &format!("Python {range}")));
    for dependency in all("Requires-Dist") {
        about
            .depend(if dependency.contains("extra ==") { "For extras" } else { "Dependencies" }, &dependency);
    }
    let body = metadata
        .split_once("\n\n")
        .map(|(_, body)| body.to_owned())
        .filter(|body| !["", "UNKNOWN"].contains(&body.trim()));
    let is_markdown = first("Description-Content-Type").to_lowercase().starts_with("text/markdown");
    about.readme = Some(Readme::read(body.unwrap_or_else(|| first("Description")).as_bytes(), is_markdown)?);
    Ok(about)
}

fn license(metadata: &str) -> Option<String> {
    let all = |name| values(metadata, name);
    let classified = || {
        let name = |one: String| Some(one.strip_prefix("License ::")?.rsplit("::").next()?.trim().to_owned());
        all("Classifier").filter_map(name).reduce(|names, name| names + ", " + name.as_str())
    };
    all("License-Expression").chain(all("License")).next().or_else(classified)
}

/// The values of a header, each with the lines that continue it.
fn values(metadata: &str, name: &str) -> impl Iterator<Item = String> {
    let mut lines = metadata.lines().take_while(|line| !line.is_empty()).peekable();
    let values = std::iter::from_fn(move || {
        let mut fields = lines.by_ref().filter_map(|line| line.split_once(':'));
        let (_, first) = fields.find(|(field, _)| field.trim_end().eq_ignore_ascii_case(name))?;
        let mut value = first.to_owned();
        while let Some(line) = lines.next_if(|line| line.starts_with([' ', '\t'])) {
            value.extend(["\n", line.trim()]);
        }
        Some(value.trim().to_owned())
    });
    // Old versions of setuptools write UNKNOWN for what is missing.
    values.filter(|value| !["", "UNKNOWN"].contains(&value.as_str()))
}
