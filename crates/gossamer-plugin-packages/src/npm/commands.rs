//! The commands that the console offers.

use gossamer_format::Command;

const LOG_IN: &str = r#"touch ~/.npmrc && chmod 600 ~/.npmrc &&
printf '\n%s\n' "//{address}/:_authToken={token}" >>~/.npmrc"#;

const INSTALL: &str = "npm install --registry {url}/ {package}{if version}@{version}{end}";

/// The client does not publish without credentials. An open core accepts any.
const PUBLISH: &str = "npm publish --registry {url}/{if anonymous} --//{address}/:_auth=Og=={end}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::login("Log in", LOG_IN),
        Command::new("Install", INSTALL),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
