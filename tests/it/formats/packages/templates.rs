//! The chart repository that `gossamer plugin new --format` writes, with helm and with `gossamer plugin test`.

mod calls;
mod contract;

use gossamer_tests::process::Process;
use serde_json::Value;

use super::{HOST, World, blocks};

const CURL: &str = "curl -sS --fail-with-body -u ada:$TOKEN";
const CHARTS: &str = "https://registry.example.org/artifacts/charts";
const IN_RUST: &str = env!("CARGO_BIN_EXE_charts-format");

impl World {
    /// Runs a command as an instance of a format, with an empty disk.
    fn instance(&self, plugin: &str, name: &str, command: &str) -> Process {
        self.sh(&format!("GOSSAMER_TOKEN_FILE=admin.token gossamer token create --plugin {plugin} --media-types 'application/vnd.gossamer.{plugin}.*' >{name}.token"));
        let run = format!(
            ". ./env\nexport GOSSAMER_DATA={name}-data GOSSAMER_JOIN_FILE={name}.token\nexec {command}"
        );
        self.start(HOST, &format!("{name}.log"), &run)
    }

    pub(super) fn sidecar(&self, plugin: &str, directory: &str) -> Process {
        self.instance(plugin, directory, &format!("gossamer sidecar --manifest {directory}/plugin.json"))
    }

    pub(super) fn until_admitted(&self, plugin: &str, count: usize) {
        let check = format!(
            "[.plugins[] | select(.name == \"{plugin}\") | .instances[].state] | length == {count} and all(. == \"admitted\")"
        );
        self.eventually(&format!(
            "GOSSAMER_TOKEN_FILE=admin.token gossamer mesh plugins --output json | jq -ne 'input | {check}'"
        ));
    }

    /// Packs a chart by hand, since helm would tidy its Chart.yaml.
    fn chart(&self, name: &str, version: &str, more: &str) {
        self.write(
            format!("{name}/Chart.yaml"),
            format!("apiVersion: v2\nname: {name}\nversion: {version}\n{more}"),
        );
        self.sh(&format!("tar czf {name}-{version}.tgz {name}"));
    }
}

#[test]
fn helm_uses_the_template_of_each_language_on_a_private_core_with_two_replicas() {
    let Some(world) = World::new(&["helm", "nginx", "go", "node"]) else { return };
    let world = world.with_packages("", &[]);
    for (language, file) in
        [("python", "plugin.py"), ("go", "plugin.go"), ("node", "plugin.mjs"), ("rust", "src/main.rs")]
    {
        world.sh(&format!("gossamer plugin new charts --format --language {language} --path {language}"));
        let program = world.read(format!("{language}/{file}"));
        // Go needs nine lines more to listen at either a socket or a port.
        let lines_max = if language == "go" { 129 } else { 120 };
        assert!(program.lines().count() < lines_max, "{language}");
        assert!(language == "rust" || program.contains("SOCKET"), "{language}");
    }
    world.sh("gossamer manifest check go/plugin.json; GOTOOLCHAIN=local GOTELEMETRY=off go -C go build -buildvcs=false; cp -r python replica");
    make_charts(&world);

    let mut running = world.sidecar("charts", "python");
    let mut replica = world.sidecar("charts", "replica");
    world.until_admitted("charts", 2);
    let index = publish(&world, "team");
    helm_finds_and_fetches(&world);
    a_group_has_the_charts_that_it_includes(&world);
    charts_are_promoted_frozen_and_retired(&world);
    assert!(replica.stop().success());
    for language in ["go", "node", "rust"] {
        assert!(running.stop().success());
        world.sh(&format!("{CURL} {CHARTS}/stable/web-1.9.0.tgz | cmp web-1.9.0.tgz"));
        running = if language == "rust" {
            world.instance("charts", language, IN_RUST)
        } else {
            world.sidecar("charts", language)
        };
        world.until_admitted("charts", 1);
        assert_eq!(publish(&world, language), index, "{language}");
        world.sh(&format!("helm pull --repo {CHARTS}/{language} --username ada --password $TOKEN -d {language} web; cmp web-1.10.0.tgz {language}/web-1.10.0.tgz"));
    }
}

fn make_charts(world: &World) {
    world.sh("helm create web; helm package web --version 1.9.0 --app-version 1234e567");
    world.chart(
        "web",
        "1.10.0",
        "appVersion: 1.10\r\ndescription: 'Café \"<b>\" 🙂'\r\nkeywords: [http, 2]\r\nhome:\r\n",
    );
    world.chart("web", "2.0.0-rc.1+b7", "appVersion: 1.0");
    world.chart("constructor", "v1.01", "deprecated: true");
    world.sh("mkdir good; cp *.tgz good");
    world.chart("typed", "1.0.0", "keywords: [[a]]");
    world.chart("broken", "1.0.0", "home: [");
    world.chart("padded", "1.0.0-01", "");
    world.chart("odd", "1.0.0", "type: foo");
    world.chart("unversioned", "latest", "");
    world.chart("constructor", "v1.01", "description: changed");
    world.sh("head -c -1 web-1.9.0.tgz >cut.tgz; cp web-1.9.0.tgz liar-1.9.0.tgz; tar czf two.tgz web typed; tar czf none.tgz env
        tar czf twice.tgz web web; tar cf plain.tgz web; tar czPf out.tgz web/../env
        head -c 1M /dev/zero | gzip >zeros; cat web-1.9.0.tgz $(yes zeros | head -200) >endless.tgz");
}

/// Uploads the good charts at once, and then the bad ones. Returns the index without its times.
fn publish(world: &World, repository: &str) -> String {
    let url = format!("{CHARTS}/{repository}");
    world.sh(&format!("ls good/web* | xargs -P3 -I% {CURL} -T % {url}/; {CURL} --data-binary @good/constructor-v1.01.tgz {url}/api/charts"));
    for (file, cause) in [
        ("cut", "cut off"),
        ("endless", "inflates too much"),
        ("out", "leads out"),
        ("plain", "gzip"),
        ("liar-1.9.0", "this file is web-1.9.0.tgz"),
        ("two", "one directory"),
        ("none", "one directory"),
        ("twice", "Chart.yaml"),
        ("odd-1.0.0", "name and type"),
        ("padded-1.0.0-01", "semantic version"),
        ("typed-1.0.0", "Chart.yaml"),
        ("broken-1.0.0", "invalid"),
        ("unversioned-latest", "semantic version"),
        ("constructor-v1.01", "409"),
    ] {
        world.refuses(&format!("{CURL} -T {file}.tgz {url}/"), cause);
    }
    world.sh(&format!("{CURL} {url}/index.yaml | jq -S 'del(.entries[][].created)'"))
}

/// The charts that helm finds in a repository.
fn found(world: &World, repository: &str) -> String {
    world.sh(&format!("echo $TOKEN | helm repo add --force-update {repository} {CHARTS}/{repository} --username ada --password-stdin >&2
        helm search repo {repository}/ --versions --devel -o json | jq -r 'map(.version + \"/\" + .app_version) | join(\" \")'"))
}

fn helm_finds_and_fetches(world: &World) {
    world.refuses(&format!("helm repo add team {CHARTS}/team"), "401");
    world.refuses(&format!("curl -fsS -u bob:a-long-password -T web-1.9.0.tgz {CHARTS}/other/"), "403");
    assert_eq!(found(world, "team"), "v1.01/ 2.0.0-rc.1+b7/1.0 1.10.0/1.10 1.9.0/1234e567");
    world.sh("mkdir got; helm pull team/web --devel -d got; cmp got/* web-2.0.0-rc.1+b7.tgz");
    world.chart(
        "shop",
        "1.0.0",
        &format!("dependencies: [{{name: web, version: ~1.9, repository: '{CHARTS}/team'}}]"),
    );
    world.sh("helm dependency update shop; cmp shop/charts/web-1.9.0.tgz web-1.9.0.tgz; helm package shop");
    world.sh(&format!("{CURL} -T shop-1.0.0.tgz {CHARTS}/shops/"));

    let entry = "jq -S '.entries.web[] | select(.version == \"1.9.0\") | del(.created)'";
    let ours = world.sh(&format!("{CURL} {CHARTS}/team/index.yaml | {entry}"));
    assert_eq!(
        ours,
        world.sh(&format!("helm repo index --json shop/charts; {entry} shop/charts/index.yaml"))
    );
}

fn a_group_has_the_charts_that_it_includes(world: &World) {
    world.sh("gossamer repo set charts/all --include charts/team=web");
    assert_eq!(world.sh(&format!("{CURL} {CHARTS}/all/index.yaml | jq -c '.entries | keys'")), r#"["web"]"#);
    let file = world
        .sh(&format!("{CURL} {CHARTS}/all/index.yaml | jq -r '.entries.web[0].urls[0]' | xargs basename"));
    world.sh(&format!(
        "{CURL} {CHARTS}/all/{file} | tar -tz web/Chart.yaml; gossamer repo delete charts/all --yes"
    ));
}

fn charts_are_promoted_frozen_and_retired(world: &World) {
    let listed = world.sh("gossamer package search charts/team web");
    assert!(listed.contains("web") && !listed.contains("constructor"), "{listed}");
    world.sh("gossamer repo promote charts/team charts/stable web@1.9.0; gossamer repo snapshot charts/stable charts/frozen
        gossamer repo promote charts/team charts/stable web@1.10.0; gossamer repo keep charts/team 1");
    world.refuses(&format!("{CURL} -T web-1.10.0.tgz {CHARTS}/frozen/"), "snapshot");
    assert_eq!(found(world, "frozen"), "1.9.0/1234e567");
    assert_eq!(found(world, "team"), "v1.01/ 2.0.0-rc.1+b7/1.0 1.10.0/1.10");
    world.chart("web", "1.11.0", "");
    world.sh(&format!("{CURL} -T web-1.11.0.tgz {CHARTS}/team/"));
    world.eventually(&format!(
        "{CURL} {CHARTS}/team/index.yaml | jq -ne 'input.entries.web[-1].version == \"1.11.0\"'"
    ));
}

#[test]
fn plugin_test_passes_a_format_in_rust_and_finds_the_faults_of_a_broken_one() {
    let Some(world) = World::new(&[]) else { return };
    world.sh("gossamer plugin new charts --format --language python");
    let report = world.sh(&format!("gossamer plugin test {IN_RUST} --samples charts/samples/uploads.json"));
    assert!(report.ends_with("22 checks, 0 failed"), "{report}");

    // It trusts the path, sorts versions as text, and renders more than its arguments.
    let faults = r#"
FUNCTIONS["/inspect"] = lambda request, body: {"files": [{"name": request["path"], "package": "hello", "version": request["path"][6:-4], "facts": {}}]}
FUNCTIONS["/sort"] = lambda versions: sorted(versions)
FUNCTIONS["/render"] = lambda index: [{"content": f"{index} {os.getpid()}"}]
FUNCTIONS["/route"] = lambda request: request["path"][0] and route(request)
class Calls"#;
    world.write("charts/plugin.py", world.read("charts/plugin.py").replace("class Calls", faults));
    world.sh("jq 'del(.mesh.format.unpack)' charts/plugin.json >charts/broken.json");
    world.refuses("gossamer --output json plugin test charts/broken.json >report", "End of the plugin's log");
    let report: Value = serde_json::from_str(&world.read("report")).unwrap();
    let failed = report["checks"].as_array().unwrap().iter().filter(|check| check["verdict"] == "failed");
    let failed: Vec<_> = failed.map(|check| check["check"].as_str().unwrap()).collect();
    assert_eq!(
        failed,
        ["odd requests", "odd paths", "cut off", "refusals", "order", "empty disk"],
        "{report:#}"
    );
}
