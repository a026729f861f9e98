//! The commands that the console offers.

use gossamer_format::Command;

const LOG_IN: &str = r#"touch ~/.npmrc && chmod 600 ~/.npmrc &&
printf '\n%s\n' "//{address}/:_authToken={token}" >>~/.npmrc"#;

const INSTALL: &str = "npm install --registry {url}/ {package}{if version}@{version}{end}";

/// The client does not publish without credentials, and takes an empty certificate for some.
const PUBLISH: &str = "npm publish --registry {url}/{if anonymous} --//{address}/:certfile=/dev/null --//{address}/:keyfile=/dev/null{end}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::login("Log in", LOG_IN),
        Command::new("Install", INSTALL)
            .note("{if own}Its dependencies come from here too, so public ones need an upstream.{end}"),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
