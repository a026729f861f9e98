//! The commands that the console offers.

use gossamer_format::Command;

const INSTALL: &str =
    "helm repo update {id}\nhelm install --generate-name {id}/{package}{if version} --version {version}{end}";

const DOWNLOAD: &str = "helm repo update {id}\nhelm pull {id}/{package}{if version} --version {version}{end}";

const DEPENDENCY: &str = r#"dependencies:
  - name: {package}
    version: "{if version}{version}{else}*{end}"
    repository: {url}"#;

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup(
            "Write the settings and the login",
            "gossamer setup helm/{repository} --address {core}",
        ),
        Command::setup("Or add it by hand", "helm repo add {id} {url}{if login} --username token{end}")
            .note("{if login}The password is an access token.{end}"),
        Command::new("Install", INSTALL),
        Command::new("Download", DOWNLOAD),
        Command::new("As a dependency", DEPENDENCY).file("Chart.yaml"),
        Command::publish(
            "Upload a chart",
            "curl{if login} --netrc{end} --fail-with-body -T {ask FILE} {url}/",
        ),
    ]
}
