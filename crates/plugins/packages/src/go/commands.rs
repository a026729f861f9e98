//! The commands that the console offers.

use gossamer_format::Command;

const SET_UP: &str = "{if https or anonymous}gossamer setup go/{repository} --address {core}{end}";

const SET_PROXY: &str = "{if https or anonymous}go env -w GOPROXY={url}{end}";

const LOG_IN: &str = "{if https}{if login}machine {host} login token password {token}{end}{end}";

/// Only go checks a fetched module against the checksum database, so that must stay on for it.
const GET: &str = "{if version}{if https or anonymous}{if own}GONOSUMDB={package},$(go env GONOSUMDB) {end}go get {package}@{version}{end}{end}";

const PROXY_NOTE: &str = "{if https or anonymous}This holds for all your projects, so public modules need an upstream here. \
                          To undo it: go env -u GOPROXY{end}";

const GET_NOTE: &str = "{if https or anonymous}{if version}{if own}If it needs further modules that were published here, \
                         name their prefix first: go env -w GONOSUMDB=PREFIX{end}{else}Open a module for its command.{end}\
                         {else}go logs in only over HTTPS, which this address lacks.{end}";

const PUBLISH: &str = "gossamer push go --address {core} --repo {repository} --version {ask VERSION} .";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Write the settings and the login", SET_UP),
        Command::setup("Get all modules from here", SET_PROXY).note(PROXY_NOTE),
        Command::setup("The login", LOG_IN).file("~/.netrc"),
        Command::new("Add to a module", GET).note(GET_NOTE),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
