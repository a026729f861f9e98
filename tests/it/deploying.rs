//! Private meshes as operators set them up: with `init`, on schedulers, with names for addresses, in any language.

mod absence;
mod adding;
mod addresses;
mod browser;
mod chart;
mod checking;
mod console;
mod cores;
mod directories;
mod file_calls;
mod findings;
mod first_hour;
mod first_start;
mod installed;
mod jobs;
mod joining;
mod kubernetes;
mod nomad;
mod programs;
mod providers;
mod routes;
mod serving;
pub(crate) mod shared_stores;
mod sso;
mod troubles;
mod unruly;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use gossamer_tests::tool;

use crate::PROGRAMS;

/// The directory of what is shipped.
const CONFIG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config");

/// curl with the administrator's token. It fails unless the answer is a success.
const CURL: &str = "curl -sS --fail-with-body -m 60 -u admin:$(cat admin.token)";

/// Succeeds if `doctor` finds nothing but late timers and refuted suspicions, which are true of a machine that other
/// tests keep busy.
const NO_FINDINGS: &str = r#"gossamer doctor --output json | jq -ne 'input.findings | debug |
    all(.cause == "starved-observer" or .confidence < 80 and any(.evidence[]; test("^it refuted [0-9]|and was refuted$")))'"#;

/// Hosts with `ca.crt`, `ca.key` and `admin.token`, if the machine has `programs`.
fn site(hosts: &[&str], programs: &[&str]) -> Option<Site> {
    for program in ["jq", "openssl"].iter().chain(programs) {
        tool::find(program)?;
    }
    let site = Site::of(PROGRAMS.gossamer, hosts)?;
    site.write_secrets(hosts[0]);
    Some(site)
}

/// Starts a private core with these keys in `<host>.toml`, and logs in to it.
fn core(site: &Site, host: &str, settings: &str) -> Process {
    let data = site.path(format!("{host}-data"));
    let config =
        format!("mesh = 'test'\ndata = {data:?}\naccess.admin_token_file = 'admin.token'\n{settings}\n");
    site.write(format!("{host}.toml"), config);
    let core = site.start(host, &format!("{host}.log"), &format!("exec gossamer core --config {host}.toml"));
    site.until(host, "curl -sf 127.0.0.1:5000/livez && gossamer login --token-file admin.token");
    core
}

/// Applies this TOML at the core of the first host, whoever is logged in. `users` get the password `a-long-password`.
#[track_caller]
fn apply(site: &Site, users: &[&str], resources: &str) {
    // The lowest cost but one, so that logins are quick.
    let hash = "$2b$05$ETHO49AyuefNHWqPnvJzC.1MRttj57cgJuKCz29UUqb4xFt1seTdi";
    let users = users.iter().map(|name| format!("[[users]]\nname = '{name}'\npassword_hash = '{hash}'\n"));
    site.write("resources.toml", format!("{resources}\n{}", users.collect::<String>()));
    site.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer apply -f resources.toml");
}

/// The core at http://registry.example.org, behind nginx's default settings.
fn plain_proxy(site: &Site, host: &str) -> Process {
    site.name(&[("registry.example.org", "127.0.0.1".to_owned())]);
    site.nginx(host, "server { listen 80; location / { proxy_pass http://127.0.0.1:5000; } }")
}

/// For a core whose plugins run on its own host.
const LOOPBACK: &str = "mesh_listen = '127.0.0.1:5001'\ncluster.listen = '127.0.0.1:5002'\n";
