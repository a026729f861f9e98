//! What the chart renders and refuses, without a cluster.

use gossamer_tests::site::Site;
use serde_json::json;

use super::{CONFIG, CURL, LOOPBACK, core, site};
use crate::manual::{blocks, page, sample};

const HOST: &str = "host";

/// Values with every feature of the chart.
pub(super) const EVERYTHING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/chart-values.yaml");

#[test]
fn numbers_stay_as_written_and_settings_appear_only_when_set() {
    let Some(site) = site(&[HOST], &["helm"]) else { return };
    let helm = template("");
    let plain = site.run(HOST, &helm);
    let full = site.run(HOST, &format!("{helm} -f {EVERYTHING}"));
    for text in [
        "public_url",
        "trusted_proxies",
        "metrics_listen",
        "Ingress",
        "CronJob",
        "nodeSelector",
        "depot-apply",
    ] {
        assert!(!plain.contains(text) && full.contains(text), "{text}");
    }
    for text in [
        "public_url = \"https://registry.example.org\"",
        "seconds = 600 ",
        "owner_id = 137438953472,",
        "ratio = 0.25",
        "= \"10000000\"",
        r#"{"name":"LIMIT","value":"20000000"}"#,
        r#"{"pool":"1000000"}"#,
        r#"proxy-body-size":"0""#,
        r#"proxy-request-buffering":"off""#,
        r#"[backup, "/backup/gossamer", --config, /run/gossamer/config/core.toml, --keep, "14"]"#,
        "[plugin, run, jobs]",
    ] {
        assert!(full.contains(text), "{text}: {full}");
    }
    site.write("size.yaml", "core: { storage: { size: 53687091200 } }");
    assert!(site.run(HOST, &format!("{helm} -f size.yaml")).contains("storage: \"53687091200\""));
    for (values, says) in [
        ("--set backup.schedule=@daily,backup.claim=a", "core.postgres.url and core.objects.url"),
        ("--set backup.claim=a", "backup.schedule"),
        ("--set ingress.tlsSecret=a", "ingress.host"),
        (&format!("-f {EVERYTHING} --set backup.url=s3://a"), "either backup.claim or backup.url"),
        ("--set 'apply.rule[0].name=a'", "rule"),
        ("--set 'apply.users[0].name=a,apply.users[0].password=b'", "password_hash"),
        ("--set 'apply.webhooks[0].name=a,apply.webhooks[0].secret=b'", "`gossamer webhook set`"),
        (
            "--set 'apply.repositories[0].name=a,apply.repositories[0].upstream.secret=b'",
            "`gossamer repo set`",
        ),
        (
            "--set 'apply.repositories[0].name=a,apply.repositories[0].logins[0].client_key=b'",
            "`gossamer repo set`",
        ),
    ] {
        let said = site.fails(HOST, &format!("{helm} {values}"));
        assert!(said.contains(says), "{values}: {said}");
    }
}

fn template(values: &str) -> String {
    format!("helm template depot {CONFIG}/helm --kube-version 1.31.0 {values}")
}

#[test]
fn the_defaults_of_0_4_0_change_nothing_and_its_other_values_name_the_upgrade() {
    let Some(site) = site(&[HOST], &["helm"]) else { return };
    // `--reuse-values` also takes the defaults of this chart away.
    site.write(
        "old.yaml",
        "{ core: { accountsSecret: '', access: { anonymous_pull: false, rules: [] } }, apply: null, applyJob: null }",
    );
    assert_eq!(site.sh(&template("-f old.yaml")), site.sh(&template("")));
    for (values, says) in [
        ("core.accountsSecret=users", "core.accountsSecret"),
        ("core.access.anonymous_pull=true", "core.access.anonymous_pull"),
        ("core.access.update_includes_configure=true", "core.access.update_includes_configure"),
        ("core.access.rules[0].actions={pull}", "core.access.rules"),
        ("core.config=grace_ms = 1\n[[webhooks]]", "webhooks in core.config"),
        ("core.config=[[access.rules]]", "access.rules in core.config"),
        ("core.config=caches = [\n{ prefix = 1 }]", "caches in core.config"),
        ("core.config=[[registry.collection.rules]]", "collection.rules in core.config"),
        ("core.config=safe_defaults = false", "safe_defaults in core.config"),
        ("plugins.yum.env[0].name=GOSSAMER_YUM_NETRC", "GOSSAMER_YUM_NETRC in plugins.yum.env"),
    ] {
        site.refuses_with_all(&template(&format!("--set '{values}'")), &[says, "`gossamer upgrade`"]);
    }
    site.sh(&template("--set 'core.config=# caches = [{}]\n[[join.rules]]'"));
}

/// Applies the file that the chart renders for these values.
fn apply_rendered(site: &Site, values: &str) {
    site.sh(&format!(
        r#"{} >rendered; grep post-install,post-upgrade rendered
        sed -n 's/^  resources.json: //p' rendered | jq -r @base64d >resources.json; gossamer apply -f resources.json"#,
        template(values)
    ));
}

#[test]
fn gossamer_apply_takes_what_the_value_apply_becomes() {
    let Some(site) = site(&[HOST], &["helm"]) else { return };
    let _core = core(&site, HOST, LOOPBACK);
    apply_rendered(&site, &format!("-f {EVERYTHING}"));
    let export = || site.json(HOST, &format!("{CURL} 127.0.0.1:5000/api/v1/export"));
    let set = export();
    for (pointer, value) in [
        ("/teams/0/quota_bytes", json!(53_687_091_200_u64)),
        ("/rules/0/repositories", json!(["users/${user}/**"])),
        ("/repositories/0/settings/tag_seconds", json!(2_592_000)),
        ("/webhooks/0/url", json!("http://127.0.0.1:9/ci?a&b")),
    ] {
        assert_eq!(set.pointer(pointer), Some(&value), "{set}");
    }
    site.sh("GOSSAMER_TOKEN=ada:a-long-password gossamer whoami --output json | jq -e .roles.shop");

    site.sh("gossamer export --output json | jq '{ apply: . }' >exported.json");
    apply_rendered(&site, "-f exported.json");
    assert_eq!(export(), set);

    let page = page("operating/kubernetes");
    let of_manual = page.split("```yaml\napply:").nth(1).unwrap().split("```").next().unwrap();
    let local =
        of_manual.replace(r#""https://ci.example.org/hooks""#, "'http://127.0.0.1:9', allow: [127.0.0.1]");
    site.write("manual.yaml", format!("apply:{local}"));
    apply_rendered(&site, "-f manual.yaml");
    assert_eq!(site.curl("127.0.0.1:5000/v2/app/tags/list").0, 404);
}

/// `kubernetes` installs the chart into a cluster.
#[test]
fn the_commands_and_values_of_the_manual_are_rendered() {
    let Some(site) = site(&[HOST], &["helm"]) else { return };
    let [install, back_up, upgrade, _, _] = blocks("operating/kubernetes");
    site.sh(&format!("ln -s {CONFIG} config; gossamer plugin new notes --language python"));
    let template = "helm template --kube-version 1.30.0";
    let install = install.trim().replace("helm install", template);
    let rendered = site.sh(&install);
    assert!(rendered.contains("registry.example.org/gossamer:"), "{rendered}");
    let config = back_up.split(' ').find(|word| word.contains("core.toml")).unwrap();
    assert!(rendered.contains(config) && rendered.contains("name: depot-core,"), "{rendered}");

    site.write("production.yaml", sample("operating/kubernetes", "yaml"));
    let rendered = site.sh(&format!("{install} --values production.yaml"));
    for text in ["kind: Ingress", "kind: CronJob", "s3://backups/gossamer", "/run/keys/yum.asc"] {
        assert!(rendered.contains(text), "{text}: {rendered}");
    }

    site.write(
        "notes.yaml",
        "sidecars: { notes: { image: notes, mesh: { version: 1.0.0, media_types: [text/notes] } } }",
    );
    let rendered = site.sh(&upgrade.replace("helm upgrade", template).replace(" --reuse-values", ""));
    assert!(
        rendered.contains("name: depot-plugin-notes,") && rendered.contains("package router"),
        "{rendered}"
    );
}
