//! The commands that the console offers.

use gossamer_format::Command;

const NPMRC: &str = "registry={url}/{if user}\n//{address}/:_authToken={token}{end}";

const INSTALL: &str = "npm install --registry {url}/ {package}{if version}@{version}{end}";

/// The client does not publish without credentials, and takes an empty certificate for some.
const PUBLISH: &str = "npm publish --registry {url}/{if anonymous} --//{address}/:certfile=/dev/null --//{address}/:keyfile=/dev/null{end}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup(
            "Write the settings and the login",
            "gossamer setup npm/{repository} --address {core}",
        )
        .note("With --scope @NAME, only that scope comes from here."),
        Command::setup("npm, pnpm and yarn 1", NPMRC).file("~/.npmrc"),
        Command::new("Install", INSTALL)
            .note("{if own}Its dependencies come from here too, so public ones need an upstream.{end}"),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
