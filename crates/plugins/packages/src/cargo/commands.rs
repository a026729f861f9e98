//! The commands that the console offers.

use gossamer_format::Command;

const ADD_REGISTRY: &str = r#"(directory="${CARGO_HOME:-$HOME/.cargo}"; mkdir -p "$directory"
grep -qsF '[registries.{id}]' "$directory/config.toml" || printf '%s\n' '' \
  '[registries.{id}]' \
  'index = "sparse+{url}/index/"' \
  'credential-provider = "cargo:token"' >>"$directory/config.toml")"#;

const LOG_IN: &str = r#"echo "{token}" | cargo login --registry {id}"#;

/// A package's name is folded, and cargo corrects it only without a version. The directory has the author's spelling.
const ADD: &str = "cargo add --registry {id} {if directory}{directory}@={version}{else}{package}{end}";

/// The client does not publish without credentials. `Og==` is an empty name and password.
const PUBLISH: &str = "cargo publish --registry {id}{if anonymous} --token 'Basic Og=='{end}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Add the registry", ADD_REGISTRY),
        Command::login("Log in", LOG_IN),
        Command::new("Add to a project", ADD),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
