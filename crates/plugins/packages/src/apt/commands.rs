//! The commands that the console offers.

use gossamer_format::Command;

const SET_UP_NOTE: &str = "As root. For a suite of the upstream whose key apt does not know, add --key FILE.";

const SOURCE: &str =
    "deb [signed-by=/etc/apt/keyrings/{id}.asc] {url} {ask SUITE stable} {ask COMPONENT main}";

const LOGIN: &str = "{if login}machine {url}/ login token password {token}{end}";

const PIN: &str = "Package: *\nPin: release o=Gossamer,l={repository}\nPin-Priority: 900";

const INSTALL: &str = "apt-get update && apt-get install {package}{if version}={version}{end}";

const UPLOAD: &str =
    "gossamer push apt --address {core} --repo {repository} --suite stable --component main {ask FILE}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Write the settings and the login", "gossamer setup apt/{repository} --address {core} --suite stable --component main")
            .note(SET_UP_NOTE),
        Command::setup("The source", SOURCE)
            .file("/etc/apt/sources.list.d/{id}.list")
            .note("Save {url}/key.asc as the file that it names."),
        Command::setup("The login", LOGIN).file("/etc/apt/auth.conf.d/{id}.conf"),
        Command::setup("Before public packages", PIN).file("/etc/apt/preferences.d/{id}"),
        Command::new("Install", INSTALL).note("{if own}Set up this version's suite and component first. Its page has them, in pool/SUITE/-/COMPONENT/….{end}"),
        Command::publish("Upload a package", UPLOAD),
    ]
}
