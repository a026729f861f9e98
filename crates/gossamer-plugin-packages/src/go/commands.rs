//! The commands that the console offers.

use gossamer_format::Command;

const SET_PROXY: &str = "{if https or anonymous}go env -w GOPROXY={url}{end}";

const LOG_IN: &str = "{if https}{netrc}{end}";

const GET: &str = "{if https or anonymous}GONOSUMDB={package},$(go env GONOSUMDB) go get {package}{if version}@{version}{end}{end}";

const PUBLISH: &str = "gossamer push go --address {core} --repo {repository} --version {ask VERSION} .";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Get all modules from here", SET_PROXY),
        Command::login("Log in", LOG_IN),
        Command::new("Add to a module", GET)
            .note("{if http}{if login}go logs in only over HTTPS, which this address lacks.{end}{end}"),
        Command::publish("Publish this directory", PUBLISH),
    ]
}
