//! `gossamer plugin new`: creates the crate of a new plugin from an example of the SDK, or a program for a sidecar.

mod format;
mod sidecar;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use gossamer_sdk::MediaType;
use serde_json::json;

use crate::cli::{Output, PluginNew};
use crate::command::new_crate;
use crate::exit::{Class, Failure};
use crate::{dev, print};

/// What a new plugin is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    General,
    Format,
    Subscriber,
}

/// An example to start from. The SDK builds and tests it unchanged.
struct Template {
    /// The name of the plugin in the example, which is replaced.
    name: &'static str,
    source: &'static str,
}

const WITHOUT_STATE: Template =
    Template { name: "greeter", source: include_str!("../../../../gossamer-sdk/examples/greeter.rs") };
const WITH_STATE: Template =
    Template { name: "ledger", source: include_str!("../../../../gossamer-sdk/examples/ledger.rs") };
const SUBSCRIBER: Template =
    Template { name: "watcher", source: include_str!("../../../../gossamer-sdk/examples/watcher.rs") };

/// The media type that the example with state claims.
const MEDIA_TYPE: &str = "\"application/vnd.ledger.v1+json\"";

/// The library that plugins use.
const SDK: &str = "gossamer-sdk";

/// The library that package formats use, a format called `charts`, and what else that needs.
const FORMAT_LIBRARY: &str = "gossamer-format";
const FORMAT_SOURCE: &str = include_str!("../../../templates/format/main.rs");
const FORMAT_DEPENDENCIES: &str = r#"
semver = "1"
serde = { version = "1", features = ["derive"] }
serde-saphyr = { version = "3.1", default-features = false, features = ["deserialize"] }
serde_json = "1""#;

pub(super) fn run(options: PluginNew, output: Output) -> anyhow::Result<()> {
    let PluginNew { name, media_types, format: is_format, subscriber, language, path, sdk } = options;
    let kind = match (is_format, subscriber) {
        (true, _) => Kind::Format,
        (false, true) => Kind::Subscriber,
        (false, false) => Kind::General,
    };
    let is_name = name.starts_with(|first: char| first.is_ascii_lowercase())
        && !name.ends_with('-')
        && name.chars().all(|one| one.is_ascii_lowercase() || one.is_ascii_digit() || one == '-');
    if !is_name {
        let failure = Failure::new(Class::Failed, format!("{name:?} is not a valid name for a plugin"));
        return Err(failure
            .advise("Use lower-case letters, digits and hyphens, starting with a letter.")
            .into());
    }
    for media_type in &media_types {
        let parsed = media_type.parse::<MediaType>();
        ensure!(
            parsed.is_ok_and(|parsed| parsed.as_str() == media_type),
            "{media_type:?} is not a media type"
        );
    }
    let directory = path.unwrap_or_else(|| PathBuf::from(&name));
    ensure!(!directory.exists(), "{} already exists", directory.display());
    if let Some(template) = sidecar::Template::of(language, kind) {
        ensure!(sdk.is_none(), "--sdk is for plugins in Rust");
        return template.create(&directory, &name, media_types, output);
    }
    let sdk = match sdk {
        Some(sdk) => Some(sdk.canonicalize().with_context(|| format!("cannot find {}", sdk.display()))?),
        None => new_crate::find(SDK),
    };
    let written = match kind {
        Kind::General => write(&directory, &name, &source(&name, &media_types), sdk.as_deref()),
        Kind::Format => write_format(&directory, &name, sdk.as_deref()),
        Kind::Subscriber => write(&directory, &name, &renamed(SUBSCRIBER, &name, &[]), sdk.as_deref()),
    };
    written.with_context(|| format!("cannot write {}", directory.display()))?;
    if output == Output::Json {
        return print::json(&json!({ "plugin": name, "path": directory, "sdk": sdk }));
    }
    match kind {
        Kind::General => print_next_steps(&directory, &name, &media_types),
        Kind::Format => format::print_next_steps(&directory, &name, "src/main.rs"),
        Kind::Subscriber => print_subscriber_steps(&directory, &name, "src/main.rs", "its SUBSCRIBE"),
    }
    Ok(())
}

fn print_next_steps(directory: &Path, name: &str, media_types: &[String]) {
    let place = directory.display();
    let gossamer = dev::this_program();
    println!("Created {place}. The plugin is in src/main.rs.\n");
    println!("Run it:    {gossamer} dev --plugin {place}");
    match media_types.first() {
        Some(media_type) => {
            let push = format!("oras push --plain-http --artifact-type {media_type}");
            println!("Try it:    {push} 127.0.0.1:5000/artifacts/{name}/docs:v1 README.md");
            println!("           curl http://127.0.0.1:5000/artifacts/{name}/docs");
        }
        None => println!("Try it:    curl http://127.0.0.1:5000/artifacts/{name}/world"),
    }
    println!("Test it:   {gossamer} plugin test {place}");
    print_how_to_ship(directory);
}

/// `subscription` names the place at which the author chooses the events.
fn print_subscriber_steps(directory: &Path, name: &str, file: &str, subscription: &str) {
    let place = directory.display();
    let gossamer = dev::this_program();
    println!("Created {place}. The plugin is in {file}, and {subscription} says which events it gets.\n");
    println!("Run it:    {gossamer} dev --instances 1 --plugin {place}");
    println!("Try it:    curl -T README.md http://127.0.0.1:5000/artifacts/static/docs/file/README.md");
    println!("           and read the log that `dev` names for {name}-1");
    println!("Test it:   {gossamer} plugin test {place}");
    print_how_to_ship(directory);
}

/// A path keeps `plugin add` from taking the word for the name of a plugin.
fn print_how_to_ship(directory: &Path) {
    let path = if directory.starts_with(".") { directory.to_owned() } else { Path::new(".").join(directory) };
    println!("Ship it:   {} plugin add {}", dev::this_program(), path.display());
}

fn write(directory: &Path, name: &str, source: &str, sdk: Option<&Path>) -> anyhow::Result<()> {
    write_crate(directory, &manifest(name, &new_crate::depend_on(SDK, sdk, directory)?), source)
}

fn write_format(directory: &Path, name: &str, sdk: Option<&Path>) -> anyhow::Result<()> {
    let library = sdk.map(|sdk| sdk.with_file_name(FORMAT_LIBRARY));
    ensure!(library.as_deref().is_none_or(Path::is_dir), "{FORMAT_LIBRARY} is not beside {SDK}");
    let dependencies =
        new_crate::depend_on(FORMAT_LIBRARY, library.as_deref(), directory)? + FORMAT_DEPENDENCIES;
    format::write_samples(directory)?;
    write_crate(
        directory,
        &manifest(name, &dependencies),
        &FORMAT_SOURCE.replace("\"charts\"", &format!("{name:?}")),
    )
}

fn write_crate(directory: &Path, manifest: &str, source: &str) -> anyhow::Result<()> {
    fs::create_dir_all(directory.join("src"))?;
    fs::write(directory.join("Cargo.toml"), manifest)?;
    fs::write(directory.join("src/main.rs"), source)?;
    fs::write(directory.join(".gitignore"), "/target\n")?;
    Ok(())
}

fn manifest(name: &str, dependencies: &str) -> String {
    format!(
        "[package]\nname = {name:?}\nversion = \"0.1.0\"\nedition = \"2024\"\nrust-version = \"{}\"\n\n\
         [dependencies]\n{dependencies}\n\n# Keeps this crate out of any surrounding workspace.\n[workspace]\nexclude = [\"vendor\"]\n",
        env!("CARGO_PKG_RUST_VERSION")
    )
}

/// The source code. Without media types there are no events, so the plugin needs no state.
fn source(name: &str, media_types: &[String]) -> String {
    let template = if media_types.is_empty() { WITHOUT_STATE } else { WITH_STATE };
    renamed(template, name, media_types)
}

/// The example with this name and these media types in place of its own.
fn renamed(Template { name: template, source }: Template, name: &str, media_types: &[String]) -> String {
    let claimed: Vec<_> = media_types.iter().map(|media_type| format!("{media_type:?}")).collect();
    let (old, mut new) = (type_name(template), type_name(name));
    // The source uses types such as `Event` and `Context`.
    if new != old && source.split(|letter: char| !letter.is_alphanumeric()).any(|word| word == new) {
        new.push_str("Plugin");
    }
    let rename = |text: &str| text.replace(template, name).replace(&old, &new);
    source.split(MEDIA_TYPE).map(rename).collect::<Vec<_>>().join(&claimed.join(", "))
}

/// `my-plugin` as `MyPlugin`.
fn type_name(name: &str) -> String {
    let capital = |word: &str| {
        let mut letters = word.chars();
        letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect::<String>()
    };
    name.split('-').map(capital).collect()
}

#[cfg(test)]
mod tests {
    use super::{SUBSCRIBER, renamed, source};

    #[test]
    fn the_examples_become_plugins_of_any_name() {
        let greeter = source("my-plugin", &[]);
        assert!(greeter.contains("struct MyPlugin;") && greeter.contains("/artifacts/my-plugin/{name}"));
        assert!(!greeter.to_lowercase().contains("greeter"), "{greeter}");
        let event = source("event", &["application/vnd.event".to_owned()]);
        assert!(event.contains("struct EventPlugin {") && event.contains("event: &Event)"), "{event}");
        let types = ["application/vnd.a.v1+json".to_owned(), "application/vnd.ledgers".to_owned()];
        let ledger = source("notes", &types);
        assert!(ledger.contains("&[\"application/vnd.a.v1+json\", \"application/vnd.ledgers\"]"), "{ledger}");
        assert_eq!(ledger.to_lowercase().matches("ledger").count(), 1, "{ledger}");
    }

    #[test]
    fn a_subscriber_of_any_name_keeps_the_types_that_it_uses() {
        let summary = renamed(SUBSCRIBER, "summary", &[]);
        assert!(summary.contains("struct SummaryPlugin;") && summary.contains("let Summary {"), "{summary}");
        assert!(!summary.to_lowercase().contains("watcher"), "{summary}");
    }
}
