//! The shipped jobs under a real Nomad, with the manual's commands.

use std::collections::BTreeSet;

use gossamer_tests::oci;
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;

use super::{CONFIG, CURL, NO_FINDINGS, site};
use crate::manual::{blocks, lines};

pub(super) const HOST: &str = "host";

/// The fingerprints on the list would call the metadata addresses of clouds. The settings for collection are Nomad's
/// defaults, which `-dev` would raise.
const AGENT: &str = r#"
bind_addr = "127.0.0.1"
disable_update_check = true
log_level = "warn"
server { oidc_issuer = "http://127.0.0.1:4646" }
acl { enabled = true }
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
client {
  network_interface = "eth0"
  cpu_total_compute = 8000
  memory_total_mb = 16000
  gc_disk_usage_threshold = 80
  gc_inode_usage_threshold = 70
  gc_interval = "1m"
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.denylist" = "docker,java,qemu,exec"
  }
}
plugin "raw_exec" {
  config { enabled = true }
}
"#;

const VARIABLES: &str = "-detach -var gossamer=$PWD/gossamer -var user=nobody";

/// Gives a command the management token.
pub(super) const TOKEN: &str = "NOMAD_TOKEN=$(jq -r .SecretID acl.json)";

/// Starts an agent with ACLs. The site's `nomad` command then has the management token.
pub(super) fn start(site: &Site) -> Process {
    site.write("agent.hcl", AGENT);
    // On a file system of its own, since what Nomad collects depends on how full that is. In a namespace of processes,
    // so that the tasks end with the agent.
    let agent = "mkdir nomad; mount -t tmpfs -o size=32g,mode=755 tmpfs nomad
        DOCKER_HOST=unix://$PWD/none exec unshare --pid --fork --mount-proc --kill-child nomad agent -dev -config agent.hcl -data-dir $PWD/nomad";
    let agent = site.start(HOST, "nomad.log", agent);
    site.until(HOST, "nomad acl bootstrap -json >acl.json");
    let wrapper = format!("#!/bin/sh\n{TOKEN} exec $(command -v nomad) \\\"\\$@\\\"");
    site.run(HOST, &format!("echo \"{wrapper}\" >bin/nomad; chmod +x bin/nomad"));
    agent
}

/// Brings the agent's disk above the threshold at which it collects an allocation as soon as that has ended.
pub(super) fn fill_disk(site: &Site, agent: &Process) {
    let fill = "fallocate -l 56m $0/ballast; mount -o remount,size=64m $0";
    site.run(
        HOST,
        &format!(
            "nsenter --mount --pid=/proc/{0}/ns/pid_for_children --target {0} sh -ec '{fill}' $PWD/nomad",
            agent.id()
        ),
    );
}

/// Uploads and downloads files of many repositories, one after the other, until there is a file `enough`.
fn load(site: &Site, client: u8) -> Process {
    let script = format!(
        "n=0; until [ -e enough ]; do n=$((n + 1)); text={client}-$n; url=127.0.0.1:5000/artifacts/notes/r$((n % 23))/$text
           {CURL} -o /dev/null -X PUT -d $text $url && [ \"$({CURL} $url)\" = $text ] && echo $text >>stored || echo $text >>failed
           sleep 0.1; done"
    );
    site.start(HOST, &format!("load-{client}.log"), &script)
}

/// Runs a `nomad job run` of the manual, with the site's program and user, and with further options.
fn run_job(site: &Site, command: &str, options: &str) {
    let command = command.replace("job run", &format!("job run {VARIABLES} {options}"));
    site.run(HOST, &command.replace(" config/", &format!(" {CONFIG}/")));
}

/// Waits until Nomad has finished its deployment, and the core routes to these instances and no others.
fn settle(site: &Site, count: usize) {
    site.until(
        HOST,
        "nomad job deployments -latest -json gossamer-notes | jq -ne 'input | .Status == \"successful\"'",
    );
    site.until_instances(HOST, "notes", count);
}

fn nodes(site: &Site) -> BTreeSet<String> {
    let nodes = "gossamer mesh members --output json | jq -r '.members[] | select(.role == \"plugin/notes\") | .node'";
    site.run(HOST, nodes).lines().map(str::to_owned).collect()
}

#[test]
fn under_nomad_a_python_sidecar_scales_moves_and_is_upgraded_without_a_token_a_failure_or_a_lost_event() {
    let Some(site) = site(&[HOST], &["nomad", "python3", "unshare"]) else { return };
    site.name(&[("cores.example.org", site.net.address(HOST).to_string())]);
    // Tasks run as nobody, who may not be able to reach the program where it was built.
    site.run(HOST, "ln -L bin/gossamer gossamer || cp -L bin/gossamer gossamer; install -d -o nobody core");
    let agent = start(&site);
    let [cores, plugins] = blocks("operating/nomad");
    let (put_secrets, run_core) = cores.split_once('\n').unwrap();
    let [run_static, run_notes, scale] = lines(&plugins);
    site.until(HOST, put_secrets);
    run_job(&site, &run_core.replace("https://nomad.example.org", "http://127.0.0.1"), "-var data=$PWD/core");
    site.until(HOST, "gossamer login --token-file admin.token");
    run_job(&site, run_static, "-var count=1");
    site.run(HOST, "gossamer plugin new notes --language python");
    run_job(&site, run_notes, "-var count=1");
    site.until_instances(HOST, "static", 1);
    settle(&site, 1);

    let mut clients = [load(&site, 1), load(&site, 2)];
    for count in [10, 2] {
        site.run(HOST, &scale.replace("scale", "scale -detach").replace("10", &count.to_string()));
        site.until_instances(HOST, "notes", count);
        settle(&site, count);
    }
    let before = nodes(&site);
    let running =
        "nomad job allocs -json gossamer-notes | jq -r '.[] | select(.DesiredStatus == \"run\") | .ID'";
    for allocation in site.run(HOST, running).lines() {
        site.run(HOST, &format!("nomad alloc stop -detach {allocation}"));
        site.until(
            HOST,
            &format!(
                "nomad alloc status -json {allocation} | jq -ne 'input | .ClientStatus == \"complete\"'"
            ),
        );
        settle(&site, 2);
    }
    assert!(nodes(&site).is_disjoint(&before), "an instance has kept its disk");
    site.write("notes/plugin.json", site.read("notes/plugin.json").replace("0.1.0", "0.2.0"));
    run_job(&site, run_notes, "-preserve-counts");
    site.until(HOST, "gossamer mesh members --output json | jq -ne 'input | [.members[] | select(.role == \"plugin/notes\") | .version] == [\"0.2.0\", \"0.2.0\"]'");
    settle(&site, 2);
    site.write("enough", "");
    clients.iter_mut().for_each(|client| assert!(client.wait().success()));

    assert!(
        !site.path("failed").exists(),
        "{}{}{}",
        site.read("failed"),
        clients[0].logged(),
        clients[1].logged()
    );
    let stored = site.read("stored");
    let digests: String = stored.lines().map(|text| oci::digest(text.as_bytes()) + "\n").collect();
    assert!(stored.lines().count() > 50, "{stored}");
    site.write("digests", digests);
    let logs = format!("/proc/{}/cwd/nomad/alloc/*/alloc/logs/plugin.stdout.*", agent.id());
    site.until(
        HOST,
        &format!("cat {logs} | grep -o 'sha256:[0-9a-f]*' >handled; ! grep -vxFf handled digests"),
    );
    assert_eq!(site.json(HOST, "gossamer token list --output json")["tokens"], serde_json::json!([]));
    assert_eq!(site.run(HOST, "gossamer mesh members --output json | jq '.members | length'"), "4");
    site.until(HOST, NO_FINDINGS);
}
