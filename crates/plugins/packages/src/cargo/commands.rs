//! The commands that the console offers.

use gossamer_format::Command;

const REGISTRY: &str = r#"[registries.{id}]
index = "sparse+{url}/index/"
credential-provider = "cargo:token""#;

const LOGIN: &str = r#"{if user}[registries.{id}]
token = "{token}"{end}"#;

/// A package's name is folded, and cargo corrects it only without a version. The directory has the author's spelling.
const ADD: &str = "cargo add --registry {id} {if directory}{directory}@={version}{else}{package}{end}";

/// The client does not publish without credentials. `Og==` is an empty name and password.
const PUBLISH: &str = "cargo publish --registry {id}{if anonymous} --token 'Basic Og=='{end}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup(
            "Write the settings and the login",
            "gossamer setup cargo/{repository} --address {core}",
        ),
        Command::setup("The registry", REGISTRY).file("~/.cargo/config.toml"),
        Command::setup("The login", LOGIN).file("~/.cargo/credentials.toml"),
        Command::new("Add to a project", ADD),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
