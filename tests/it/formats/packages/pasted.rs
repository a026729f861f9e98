//! The commands that the console offers, as its own code renders them, with their real clients.

use std::path::Path;
use std::process::Command;

use gossamer_tests::tool;

use super::World;
use crate::registry::image_layout;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/it/formats/packages/pasted");

/// The functions of `clients.sh`, by the scheme with which they run unless `GOSSAMER_BOTH_SCHEMES` is set.
const WITH_TLS: &[&str] =
    &["static", "mirror", "yum", "ostree", "npm", "apt", "cargo", "go", "charts", "gems", "helm"];
const WITHOUT_TLS: &[&str] = &["pypi", "maven", "nuget", "podman", "oras", "helm_oci"];

/// Pastes all commands of a private core that clients reach at `url`. With `GOSSAMER_ANONYMOUS`, anybody may pull and
/// push, and the commands are those for a visitor.
fn paste_at(url: &str, chosen: &[&str]) -> Option<()> {
    let all = [WITH_TLS, WITHOUT_TLS].concat();
    let chosen = if std::env::var_os("GOSSAMER_BOTH_SCHEMES").is_some() { all.as_slice() } else { chosen };
    let mut plugins = chosen.to_vec();
    plugins.retain(|name| !["charts", "podman", "oras", "helm_oci"].contains(name));
    let is_signed = url.starts_with("https:");
    let maven =
        std::env::var("GOSSAMER_MAVEN_TOOLS").ok().or_else(|| tool::skip("Maven is not installed"))?;
    let npm = std::env::var("GOSSAMER_NPM_TOOLS").ok().or_else(|| tool::skip("npm is not installed"))?;
    let node = tool::find_node("typescript")?.join("bin/node");
    let clients =
        ["script", "wget", "dnf", "ostree", "apt-get", "gpg", "go", "podman", "oras", "helm", "bundle"];
    let world = World::new(&clients)?.with_python()?.with_web();
    super::nuget::add_client(&world)?;
    world.write("env", world.read("env") + include_str!("apt/functions.sh"));
    world.sh(&format!("prepare; ln -s {node:?} {npm}/node_modules/.bin/npm {maven}/bin/mvn bin"));
    world.sh(if is_signed {
        "gpg --batch --passphrase '' --quick-generate-key apt@example.org ed25519 sign never
        (umask 077; gpg --armor --export-secret-keys >apt.asc); gpgconf --kill gpg-agent"
    } else {
        "echo unset GOSSAMER_APT_SIGNING_KEY >>env"
    });
    if chosen.contains(&"yum") {
        tool::find("rpmsign")?;
        world.sh("for name in packager index; do
                gpg --batch --passphrase '' --quick-generate-key $name@example.org rsa2048 sign never
                gpg --armor --export $name@example.org >$name.asc
            done
            (umask 077; mkdir -p keys/team; gpg --armor --export-secret-keys index@example.org >keys/team/9.asc)
            gpgconf --kill gpg-agent; echo export GOSSAMER_YUM_SIGNING_KEY=$HOME/keys >>env");
    }
    let world = world.with_core(&format!("public_url = '{url}'"), &plugins);
    if std::env::var_os("GOSSAMER_ANONYMOUS").is_some() {
        world.sh("echo export ANONYMOUS=1 >>env
            GOSSAMER_TOKEN_FILE=admin.token gossamer rule set visitors --principals anonymous --repositories '**' --rights pull,push");
    }
    let tls = "socat openssl-listen:8443,reuseaddr,fork,backlog=64,cert=server.crt,key=server.key,verify=0 tcp:127.0.0.1:5000";
    let _proxy = world.listen("proxy", 8443, tls);
    world.sh("gossamer plugin new charts --format --language python");
    let _charts = chosen
        .contains(&"charts")
        .then(|| world.sidecar("charts", "charts"))
        .inspect(|_| world.until_admitted("charts", 1));
    world.rpm(".", "hello-world", "1.0");
    world.wheel("dist", "demo", "1.0");
    image_layout(&world.path("image"), 1);
    // rustup's proxies would look for a toolchain in the world's home.
    let toolchain = Path::new(env!("CARGO")).parent().unwrap().display();
    let said = world.sh(&format!(
        "PATH={toolchain}:$PATH MAVEN_TOOLS={maven} bash {SCRIPTS}/clients.sh {url} {}",
        chosen.join(" ")
    ));
    assert!(said.ends_with("All commands work."), "{said}");
    Some(())
}

#[test]
fn every_command_of_the_console_works_on_a_private_core_with_tls() {
    paste_at("https://registry.example.org:8443", WITH_TLS);
}

#[test]
fn every_command_of_the_console_works_on_a_private_core_without_tls() {
    paste_at("http://registry.example.org:5000", WITHOUT_TLS);
}

#[test]
fn names_stay_one_word_in_commands_and_logins_are_offered_where_needed() {
    let Some(tools) = tool::find_node("typescript") else { return };
    let said = tool::run(Command::new(tools.join("bin/node")).arg(format!("{SCRIPTS}/templates.mjs")));
    assert_eq!(said.trim(), "ok");
}
