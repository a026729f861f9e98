//! `gossamer plugin add` and its relatives, as the manual has them.

use gossamer_test_stores::Postgres;
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;

use super::serving::serve;
use super::shared_stores::SharedStores;
use super::site;

const HOST: &str = "host";
const INIT: &str = "echo a-long-password >password; gossamer init depot --user ada --password-file password --plugins static";
const LOG_IN: &str = "gossamer login --user ada --password-file password";
const CURL: &str = "curl -sS --fail-with-body -m 60 -u admin:$(cat admin.token)";

/// Has the template print its variable, and its secret backwards, so that no log has that.
const TELLING: &str = r#"
sed -i 's/^Server(/print("started with", os.environ.get("LEVEL"), os.environ.get("API_KEY", "")[::-1], flush=True)\n&/' notes/plugin.py
"#;

/// The commands of the manual's page.
struct Manual {
    add: &'static str,
    settings: &'static str,
    upgrade: &'static str,
    rollback: &'static str,
    canary: &'static str,
    logs: &'static str,
    remove: &'static str,
}

fn manual() -> Manual {
    let blocks = include_str!("../../../docs/extending/shipping-plugins.md").split("```");
    let blocks: Vec<_> = blocks.filter_map(|part| part.strip_prefix("sh")).collect();
    let [add, settings, upgrade, rollback, canary, logs, remove] = blocks.try_into().unwrap();
    Manual { add, settings, upgrade, rollback, canary, logs, remove }
}

fn initialised(programs: &[&str]) -> Option<Site> {
    let site = site(&[HOST], &[programs, &["python3"]].concat())?;
    site.sh(&format!("{INIT}; echo a-secret >key.txt"));
    Some(site)
}

fn serve_and_log_in(site: &Site) -> Process {
    let serving = serve(site);
    site.sh(&format!("{LOG_IN}; cp depot/data/core/admin.token ."));
    site.until_instances(HOST, "static", 1);
    serving
}

fn raise(site: &Site, version: &str) {
    site.sh(&format!(
        "jq '.mesh.version = \"{version}\"' notes/plugin.json >next; mv next notes/plugin.json"
    ));
}

/// Uploads to `notes` at these ports in turn, and ends with the first failure.
fn start_load(site: &Site, ports: &str) -> Process {
    let upload = format!("{CURL} -o /dev/null -T password 127.0.0.1:$port/artifacts/notes/r$((n % 20))/file");
    let script = format!(
        "n=0; until [ -e enough ]; do for port in {ports}; do n=$((n + 1)); {upload}; done; sleep 0.05; done"
    );
    site.start(HOST, "load.log", &script)
}

fn end_load(site: &Site, mut load: Process) {
    site.write("enough", "");
    assert!(load.wait().success(), "{}", load.logged());
}

/// The versions of the instances, and the plan's pin and canary.
#[track_caller]
fn assert_runs(site: &Site, versions: &str, plan: &str) {
    let instances =
        r#"[.plugins[] | select(.name == "notes").instances[].version] | sort | debug | join(" ")"#;
    site.eventually(&format!(
        "gossamer mesh plugins --output json | jq -r '{instances}' | grep -x '{versions}'"
    ));
    let shown = "gossamer policy show notes --output json | jq -c '.plan | [.pin, .canary.percent]'";
    assert_eq!(site.sh(shown), plan);
}

const NO_PLAN: &str = "[null,null]";

fn what_does_not_start_changes_nothing(site: &Site) {
    site.sh("cp -r notes broken; echo 'raise SystemExit(\"out of ink\")' >broken/plugin.py");
    site.refuses_with_all("gossamer plugin add ./broken", &["out of ink", "notes 0.2.0 serves as before"]);
    site.refuses_with_all("gossamer plugin add ./broken --canary 10", &["out of ink", "serves as before"]);
    assert_runs(site, "0.2.0 0.2.0", NO_PLAN);
    site.sh("gossamer plugin new stray --language python; cp broken/plugin.py stray");
    site.sh("gossamer rule set ahead --principals plugin/stray --repositories 'a/**' --rights pull");
    site.refuses_with_all("gossamer plugin add ./stray", &["out of ink", "Nothing was added"]);
    site.sh("gossamer rule list | grep plugin/stray; gossamer rule delete ahead");
    assert!(!site.sh("gossamer export; gossamer mesh agents; gossamer policy list").contains("stray"));
}

#[test]
fn the_manual_takes_a_plugin_from_new_to_removed_without_a_failed_request() {
    let Some(site) = initialised(&[]) else { return };
    let (manual, _serving) = (manual(), serve_and_log_in(&site));
    let files = site.sh("cat depot/*.toml depot/agent.token");
    let said = site.sh(manual.add);
    assert!(
        said.contains("claims application/vnd.notes.v1") && said.contains("write artifacts/notes/**"),
        "{said}"
    );
    site.sh(&format!("{CURL} 127.0.0.1:5000/artifacts/nuget/api/v1/doc/format"));
    let load = start_load(&site, "5000");

    // The command then names no file, and the next upgrade changes nothing but the code.
    site.sh(
        r#"jq '.command = ["python3", "-m", "plugin"]' notes/plugin.json >next; mv next notes/plugin.json"#,
    );
    raise(&site, "0.2.0");
    site.sh(&format!("{}{}", manual.upgrade, manual.settings));
    let following = site.start(HOST, "followed.log", "exec gossamer plugin logs notes --follow");
    site.eventually("grep -F 'notes.1 |' followed.log");
    site.sh(TELLING);
    site.sh(manual.upgrade);
    site.eventually("grep -c 'started with' followed.log | grep -x 2");
    drop(following);
    assert_runs(&site, "0.2.0 0.2.0", NO_PLAN);
    assert_eq!(site.sh(manual.logs).matches("started with debug terces-a").count(), 2);
    assert!(site.sh(manual.upgrade).contains("Nothing was changed"));

    raise(&site, "0.3.0");
    what_does_not_start_changes_nothing(&site);
    site.sh("gossamer plugin add ./notes --canary 50");
    assert_runs(&site, "0.2.0 0.2.0 0.3.0 0.3.0", r#"["0.2.0",50]"#);
    site.sh(manual.rollback);
    assert_runs(&site, "0.2.0 0.2.0", NO_PLAN);
    site.sh(manual.canary);
    assert_runs(&site, "0.3.0 0.3.0", NO_PLAN);
    site.sh(&format!("gossamer gc --grace-seconds 0; {}", manual.rollback));
    assert_runs(&site, "0.2.0 0.2.0", NO_PLAN);
    end_load(&site, load);

    let shown = site.sh("gossamer export; gossamer activity; gossamer mesh processes; cat serve.log");
    assert!(shown.contains("API_KEY") && !shown.contains("a-secret"), "{shown}");
    site.sh(manual.remove);
    site.refuses(&format!("{CURL} 127.0.0.1:5000/artifacts/notes/r1/file"), "no plugin notes is known");
    site.sh("test ! -e depot/data/agent/catalog/notes");
    assert_eq!(site.sh("cat depot/*.toml depot/agent.token"), files);
}

#[test]
fn only_administrators_add_plugins_and_a_restored_registry_runs_them_again() {
    let Some(site) = initialised(&[]) else { return };
    let mut serving = serve_and_log_in(&site);
    site.sh(&format!("gossamer plugin new notes --language python; {TELLING}"));
    site.sh("gossamer user create bob --password-file password
        gossamer rule set all --principals user/bob --repositories '**' --rights observe,pull,push,delete,configure");
    site.refuses(
        "cp key.txt notes; gossamer plugin add ./notes --secret API_KEY=notes/key.txt",
        "be uploaded",
    );
    let with_key = "gossamer plugin add ./notes --variable GOSSAMER_NETRC=$PWD/depot/data/core/admin.token";
    site.refuses(&format!("rm notes/key.txt; {with_key}"), "an added plugin cannot have");
    site.sh("gossamer plugin add ./notes --secret API_KEY=key.txt");
    for words in ["add ./notes", "add npm", "rollback notes", "logs notes", "remove notes"] {
        site.refuses(&format!("GOSSAMER_TOKEN=bob:a-long-password gossamer plugin {words}"), "403");
    }
    let as_bob = "curl -sS --fail-with-body -u bob:a-long-password 127.0.0.1:5000/v2/gossamer.plugins";
    site.refuses(&format!("{as_bob}/blobs/uploads/ -X POST"), "403");
    site.refuses(&format!("{as_bob}/tags/list"), "403");
    site.sh("gossamer access-token create ci --repositories '**' --rights pull,push >ci.token
        gossamer access-token create ship --repositories '**' --rights administer,push >ship.token
        cp -r notes second; echo >>second/plugin.py; GOSSAMER_TOKEN_FILE=ship.token gossamer plugin add ./second");
    site.refuses(
        &format!("{}/tags/list", as_bob.replace("bob:a-long-password", "ci:$(cat ci.token)")),
        "403",
    );
    site.refuses("cp notes/* depot; gossamer plugin add ./depot", "private");
    site.refuses("gossamer repo delete gossamer.plugins --yes", "gossamer plugin");

    site.sh("gossamer export | grep -v ^stamp | sed '/^\\[\\[plugins/,$d' >old.toml; gossamer apply -f old.toml --prune --yes");
    site.sh("gossamer backup backups --config depot/core.toml");
    assert!(serving.stop().success());
    site.sh("mv depot/data/core/backup.key .; rm -r depot/data
        gossamer restore backups --config depot/core.toml --age-key backup.key");
    let _serving = serve(&site);
    site.sh("gossamer token create --agent '*' >depot/agent.token");
    site.eventually("gossamer plugin logs notes | grep 'started with None terces-a'");
    site.eventually(&format!("{CURL} -T password 127.0.0.1:5000/artifacts/notes/docs/file"));
}

fn start_agent(site: &Site, name: &str) -> Process {
    let config =
        format!("data = '{name}'\njoin_file = '{name}.token'\nname = '{name}'\ncatalog_plugins = true\n");
    site.write(format!("{name}.toml"), config);
    site.start(HOST, &format!("{name}.log"), &format!("exec gossamer agent --config {name}.toml"))
}

#[test]
fn two_agents_follow_two_cores_and_go_on_without_them() {
    let (Some(postgres), Some(site)) = (Postgres::shared(), initialised(&["socat"])) else { return };
    let stores = SharedStores::reach(&site, postgres);
    let first = format!("{}{}", stores.settings, site.read("depot/core.toml"));
    let second = first.replace("\"127.0.0.1:500", "\"127.0.0.1:501").replace("data/core", "data/second");
    site.write("depot/core.toml", first);
    site.write("depot/second.toml", second);
    let mut serving = serve_and_log_in(&site);
    site.sh("gossamer token create --core >core.token; gossamer token create --agent 'no*' >edge.token");
    let start_second = || {
        site.start(HOST, "second.log", "exec gossamer core --config depot/second.toml --join-file core.token")
    };
    let (mut second, mut edge) = (start_second(), start_agent(&site, "edge"));
    site.eventually(&format!("{CURL} 127.0.0.1:5010/api/v1/agents | grep -F 'no*'"));

    let at_second = "GOSSAMER_TOKEN_FILE=admin.token gossamer --address 127.0.0.1:5010";
    site.sh(&format!("gossamer plugin new notes --language python; {TELLING}"));
    site.sh(&format!("{at_second} plugin add ./notes --secret API_KEY=key.txt"));
    site.refuses("gossamer plugin add nuget --agents edge", "its join token does not name nuget");
    let load = start_load(&site, "5000 5010");
    raise(&site, "0.2.0");
    site.sh("gossamer plugin add ./notes --canary 10");
    assert_runs(&site, "0.1.0 0.1.0 0.2.0 0.2.0", r#"["0.1.0",10]"#);
    site.sh(&format!("{at_second} plugin promote notes; gossamer plugin add notes --agents edge"));
    assert_runs(&site, "0.2.0", NO_PLAN);
    end_load(&site, load);

    assert!(serving.stop().success() && second.stop().success() && edge.stop().success());
    let mut edge = start_agent(&site, "edge");
    site.eventually("grep -c 'started with None terces-a' edge/logs/notes.1.log | grep -x 3");
    let _second = start_second();
    site.eventually(&format!("{CURL} -T password 127.0.0.1:5010/artifacts/notes/docs/file"));

    assert!(edge.stop().success());
    site.sh(&format!("{at_second} plugin remove notes"));
    let mut edge = start_agent(&site, "edge");
    site.eventually("test ! -e edge/catalog/notes");
    assert!(edge.stop().success());
    assert!(!site.sh(&format!("{at_second} policy list")).contains("notes"));
}
