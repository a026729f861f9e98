//! Tokens with several uses, tokens that replace others, and what a refused node is told.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;

use super::findings::until_found;
use super::{CURL, LOOPBACK, NO_FINDINGS, core, site};

const HOST: &str = "host";

fn run(plugin: &str, data: &str) -> String {
    format!("exec gossamer plugin run {plugin} --join-file token --data {data}")
}

fn start(site: &Site, plugin: &str, data: &str) -> Process {
    site.start(HOST, &format!("{data}.log"), &run(plugin, data))
}

#[test]
fn a_token_lets_in_as_many_nodes_as_it_says_until_it_is_revoked() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let first = core(&site, HOST, LOOPBACK);
    site.run(HOST, "gossamer token create --plugin yum --uses 2 >token");
    let _one = start(&site, "yum", "one");
    site.until_instances(HOST, "yum", 1);
    drop(first);
    let _core = core(&site, HOST, LOOPBACK);
    let listed = site.json(HOST, "gossamer token list --output json");
    assert_eq!([&listed["tokens"][0]["used"], &listed["tokens"][0]["uses"]], [1, 2]);
    let _two = start(&site, "yum", "two");
    site.until_instances(HOST, "yum", 2);
    assert!(site.fails(HOST, &run("yum", "three")).contains("has been used"));

    let created =
        site.json(HOST, "gossamer token create --plugin pypi --uses unlimited --ttl 300d --output json");
    site.write("token", created["token"].as_str().unwrap());
    let _four = start(&site, "pypi", "four");
    site.until_instances(HOST, "pypi", 1);
    let listed = site.run(HOST, "gossamer token list");
    assert!(
        listed.lines().count() == 2 && listed.contains("unlimited") && !listed.contains("gossamer1."),
        "{listed}"
    );
    site.run(HOST, &format!("gossamer token revoke {}", created["id"]));
    assert!(site.fails(HOST, &run("pypi", "five")).contains("the token was revoked"));
    site.until_instances(HOST, "pypi", 1);
    for (options, says) in [
        ("--uses 0", "1 to 1000"),
        ("--uses many", "unlimited"),
        ("--uses 2 --ttl 400d", "366 days"),
        ("--ttl 8d", "7 days"),
    ] {
        assert!(
            site.fails(HOST, &format!("gossamer token create --plugin yum {options}")).contains(says),
            "{options}"
        );
    }
    assert!(!site.fails(HOST, "gossamer token revoke $(cat token)").contains("gossamer1."));
}

#[test]
fn a_refused_plugin_is_not_ready_until_it_gets_a_better_token_and_an_absent_one_is_reported() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let _core = core(&site, HOST, LOOPBACK);
    let start = || {
        site.start(
            HOST,
            "plugin.log",
            &format!("export GOSSAMER_HEALTH=127.0.0.1:9100; {}", run("static", "plugin")),
        )
    };
    site.run(HOST, "gossamer token create --plugin static --media-types 'application/vnd.typo.*' >token");
    let mut plugin = start();
    site.until(HOST, "curl -s 127.0.0.1:9100/readyz | grep '^.-.*does not grant'");
    assert!(site.fails(HOST, "gossamer doctor").contains("plugin-refused"));
    plugin.stop();
    site.run(HOST, "gossamer token create --plugin static >token; chmod -R g+rw plugin");
    let mut plugin = start();
    site.until(HOST, "curl -sf 127.0.0.1:9100/readyz");
    site.run(
        HOST,
        &format!("{CURL} -X PUT -d text 127.0.0.1:5000/artifacts/static/docs/file/a; {NO_FINDINGS}"),
    );
    plugin.stop();
    until_found(&site, "plugin-absent", "static has no instance");
    site.until(HOST, "gossamer events forget static");
    site.until(HOST, NO_FINDINGS);
}
