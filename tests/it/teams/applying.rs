//! What `apply` does about the changes that were made since a file was exported.

use super::*;

fn edit(person: &Person<'_>, from: &str, to: &str) {
    let path = person.mesh.path("registry.toml");
    let text = std::fs::read_to_string(&path).unwrap();
    assert!(text.contains(from), "{from} in {text}");
    std::fs::write(path, text.replace(from, to)).unwrap();
}

fn export(person: &Person<'_>) {
    std::fs::write(person.mesh.path("registry.toml"), person.run("export")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_undoes_the_changes_of_others_only_when_asked_to() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await.plugin("pypi").await;
    let admin = Person::admin(&mesh);
    let olga = admin.add_user("olga");
    admin.run("team create shop --quota 1MB");
    admin.run("team add shop user/olga --role owner");
    olga.run("block add npm left-pad --team shop --reason old");
    olga.run("repo set npm/shop --readers anonymous --reserve first");
    olga.run("repo set pypi/shop --reserve first");
    export(&admin);

    // Its own edits, however many follow each other, undo nothing.
    for (from, to) in [
        ("1000000", "2000000"),
        ("2000000", "4000000"),
        ("\"first\"", "\"second\""),
        ("\"second\"", "\"third\""),
    ] {
        edit(&admin, from, to);
        let applied = admin.output("apply -f registry.toml");
        assert!(applied.status.success() && applied.stderr.is_empty(), "{to}: {applied:?}");
    }

    let robot = olga.token("access-token create builds --robot ci --team shop --rights pull");
    olga.run("block add npm ui@1.0.0 --team shop --reason malware");
    olga.run("repo set npm/shop --readers anonymous --remove");
    olga.run("repo set npm/shop --minimum-age 3d");
    olga.run("repo set pypi/shop --reserve more");
    olga.run("repo keep npm/shop 3");
    edit(&admin, "4000000", "8000000");
    let plan = admin.json("apply -f registry.toml --dry-run");
    let undone: Vec<_> = plan["undone"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    let expected =
        ["robot/shop/ci", "malware", "readers: add anonymous", "minimum_age", "remove more", "keep versions"];
    assert_eq!(undone.len(), expected.len(), "{undone:#?}");
    for part in expected {
        let is_listed = |line: &&str| line.contains(part) && line.contains("changed by user/olga");
        assert!(undone.iter().any(is_listed), "{part} in {undone:#?}");
    }
    let before = without_stamp(&admin.run("export"));
    admin.is_refused("apply -f registry.toml", "robot/shop/ci");

    // The core refuses it too, and takes an agreement only for the lines that it names.
    let stamp = std::fs::read_to_string(mesh.path("registry.toml")).unwrap().parse::<toml::Table>().unwrap();
    let team = json!({ "name": "shop", "members": { "user/olga": "owner" } });
    let call =
        json!({ "resources": { "stamp": stamp["stamp"], "teams": [team] }, "undo": ["something else"] });
    let answer = admin.request(Method::POST, "/api/v1/apply").json(&call).send().await.unwrap();
    assert_eq!(answer.status(), 409);
    assert_eq!(without_stamp(&admin.run("export")), before);
    assert!(robot.may_log_in().await);

    admin.run("apply -f registry.toml --yes");
    assert!(!robot.may_log_in().await);
    edit(&admin, "\"third\"", "\"fourth\"");
    admin.run("apply -f registry.toml");
    assert!(activity(&admin, "--limit 1000").iter().all(|entry| !entry.contains("applied")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_without_a_stamp_asks_before_it_undoes_a_change_and_prunes_no_default() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run("team create shop --quota 1KiB");
    assert!(mesh.api("/api/v1/export").await.get("stamp").is_none());
    std::fs::write(mesh.path("registry.toml"), without_stamp(&admin.run("export"))).unwrap();
    admin.run("apply -f registry.toml");
    admin.run("team add shop robot/shop/ci --role reader");
    edit(&admin, "1024", "2048");

    admin.is_refused("apply -f registry.toml", "robot/shop/ci");
    // Another file that has the member tells this one nothing.
    std::fs::write(mesh.path("other.toml"), admin.run("export").replace("1024", "512")).unwrap();
    admin.run("apply -f other.toml");
    admin.is_refused("apply -f registry.toml", "robot/shop/ci");
    admin.run("apply -f registry.toml --yes");
    admin.run("team add shop robot/shop/ci --role reader");
    edit(&admin, "2048", "4096");

    let applied = admin.output("apply -f registry.toml --prune --yes");
    let said = String::from_utf8_lossy(&applied.stderr);
    assert!(applied.status.success(), "{applied:?}");
    assert!(
        said.contains("has undone") && said.contains("robot/shop/ci") && !said.contains("quota"),
        "{said}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_file_that_could_have_them_takes_away_the_switches_of_a_guard_and_what_is_relisted() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("repo set npm/public --upstream https://mirror.example.org/ --offline --refuse high");
    let before = admin.run("export");
    admin.run("repo set npm/public --only-fixed --hide-refused --relist a@1.0.0");
    for (file, is_kept) in [(without_stamp(&before), true), (before, false)] {
        std::fs::write(mesh.path("registry.toml"), file).unwrap();
        admin.run("apply -f registry.toml --yes");
        let after = admin.run("export");
        assert_eq!(
            ["only_fixed", "hide_refused", "relisted"].map(|key| after.contains(key)),
            [is_kept; 3],
            "{after}"
        );
    }
}

/// A file leaves alone what its release could not export. A new key needs a rule with `Stamp::is_since`, as mirrors have.
#[test]
fn exports_have_the_keys_of_the_release_that_wrote_no_stamp() {
    let released = [
        // `apply` removes no source of advisories.
        ("Resources", "advisories guards plugins repositories rules stamp teams users webhooks"),
        (
            "UserResource",
            "disabled groups has_password name password password_hash password_is_temporary revision source",
        ),
        ("TeamResource", "bindings members name quota_bytes repositories revision source"),
        ("RuleResource", "actions name principals repositories revision source"),
        // A file that is older than a `logins` undoes a change, about which `apply` asks. No file has a `guard`
        // there, and `inherited` is only read.
        ("RepositoryResource", "guard inherited keep logins name readers revision settings source upstream"),
        (
            "WebhookResource",
            // `seal_url` has the rule for `secret_url`.
            "allow authority backfill derived manifest_bytes_max media_types mode name repositories retry revision secret secret_url source timeout_ms unsigned url",
        ),
        (
            "GuardResource",
            // `keep_switches` has the rule for `hide_refused` and `only_fixed`. A file that lacks a needed
            // `only_packages` is refused.
            "also_published blocks ecosystems hide_refused name only_fixed only_packages refuse report report_unsigned revision scanners signers waivers warnings",
        ),
        // The stamp of 0.4.0 tells these.
        ("PluginResource", "name next next_is_canary previous revision settings"),
        ("PluginSettings", "agents archive instances secret_values secrets variables"),
        ("PluginArchive", "digest media_types platform version"),
    ];
    let api = gossamer_server::api::openapi();
    for (name, keys) in released {
        let properties = api["components"]["schemas"][name]["properties"].as_object().expect(name);
        let mut present: Vec<_> = properties.keys().map(String::as_str).collect();
        present.sort_unstable();
        assert_eq!(
            present.join(" "),
            keys,
            "`apply` must keep a new key of {name} for the files of earlier releases"
        );
    }
}
