//! What a tarball says of its version.

use std::fs;

use gossamer_format::{About, Result, archive, xml};
use serde_json::Value;

const KINDS: [(&str, &str); 4] = [
    ("dependencies", "Dependencies"),
    ("peerDependencies", "Peer dependencies"),
    ("optionalDependencies", "Optional dependencies"),
    ("devDependencies", "For development"),
];

pub(super) fn read(body: &mut fs::File) -> Result<About> {
    let mut about = About::default();
    let mut manifest = Value::Null;
    let size = body.metadata()?.len();
    archive::tar(body, size, &mut |member| {
        match member.path.split_once('/').filter(|_| member.is_file) {
            Some((_, "package.json")) => {
                manifest = serde_json::from_str(&xml::decode(member.content)?).unwrap_or_default()
            }
            Some((_, name)) => about.consider_readme(name, member.content)?,
            None => {}
        }
        Ok(())
    })?;
    let text = |places: &[&str]| {
        places.iter().find_map(|place| manifest.pointer(place)?.as_str()).unwrap_or_default()
    };
    about.description = text(&["/description"]).to_owned();
    about.license = text(&["/license", "/license/type", "/licenses/0/type"]).to_owned();
    about.link("Homepage", text(&["/homepage"]));
    about.link("Source", &web_address(text(&["/repository", "/repository/url"])));
    about.link("Issues", text(&["/bugs", "/bugs/url"]));
    let keywords = manifest.get("keywords").and_then(Value::as_array).into_iter().flatten();
    about.keywords = keywords.filter_map(Value::as_str).map(str::to_owned).collect();
    for (key, kind) in KINDS {
        for (name, range) in manifest.get(key).and_then(Value::as_object).into_iter().flatten() {
            about.depend(kind, &format!("{name} {}", range.as_str().unwrap_or_default()));
        }
    }
    Ok(about)
}

/// A repository is named by a URL of Git, or by a shorthand such as `gitlab:team/app`, which defaults to GitHub.
fn web_address(repository: &str) -> String {
    let repository = repository.trim_start_matches("git+").trim_end_matches(".git");
    match repository.split_once(':') {
        Some(("git" | "ssh", rest)) => format!("https:{}", rest.replacen("git@", "", 1)),
        Some((site @ ("github" | "gitlab"), path)) => format!("https://{site}.com/{path}"),
        None if repository.split('/').count() == 2 => format!("https://github.com/{repository}"),
        Some(_) | None => repository.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_spelling_of_a_repository_is_a_link() {
        for written in ["a/b", "github:a/b", "git://github.com/a/b.git", "git+ssh://git@github.com/a/b"] {
            assert_eq!(super::web_address(written), "https://github.com/a/b");
        }
    }
}
