//! What the chart renders and refuses, without a cluster.

use super::{CONFIG, site};
use crate::manual::{blocks, sample};

const HOST: &str = "host";

/// Values with every feature of the chart.
pub(super) const EVERYTHING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/chart-values.yaml");

#[test]
fn numbers_stay_as_written_and_settings_appear_only_when_set() {
    let Some(site) = site(&[HOST], &["helm"]) else { return };
    let helm = format!("helm template depot {CONFIG}/helm --kube-version 1.31.0");
    let plain = site.run(HOST, &helm);
    let full = site.run(HOST, &format!("{helm} -f {EVERYTHING}"));
    for text in ["public_url", "trusted_proxies", "metrics_listen", "Ingress", "CronJob", "nodeSelector"] {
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
    ] {
        let said = site.fails(HOST, &format!("{helm} {values}"));
        assert!(said.contains(says), "{values}: {said}");
    }
}

/// `kubernetes` installs the chart into a cluster.
#[test]
fn the_commands_and_values_of_the_manual_are_rendered() {
    let Some(site) = site(&[HOST], &["helm"]) else { return };
    let [install, back_up, upgrade] = blocks("operating/kubernetes");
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
