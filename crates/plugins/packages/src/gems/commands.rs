//! The commands that the console offers.

use gossamer_format::Command;

const GEMFILE: &str = r#"source "{url}/" do
  gem "{package}"{if version}, "{version}"{end}
end"#;

const GEMRC: &str = ":sources:\n- {scheme}://{if user}token:{token}@{end}{address}/";

/// The client does not publish without a key. `Og==` is an empty name and password.
const PUBLISH: &str = "{if anonymous}GEM_HOST_API_KEY='Basic Og==' {end}gem push {ask FILE} --host {url}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Write the settings and the login", "gossamer setup gems/{repository} --address {core}"),
        Command::setup("The source for gem install", GEMRC).file("~/.gemrc"),
        Command::setup("The key for gem push", "{if user}{url}: {token}{end}").file("~/.gem/credentials")
            .note("{if user}The file needs the mode 600. For Bundler, run: bundle config set --global {hostname} token:YOUR_TOKEN{end}"),
        Command::new("With Bundler", GEMFILE).file("Gemfile"),
        Command::new("Install", "gem install {package}{if version} --version {version}{end}"),
        Command::publish("Publish", PUBLISH),
    ]
}
