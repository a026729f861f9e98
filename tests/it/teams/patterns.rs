//! Rules for all repositories that match a pattern, and settings that do what they say or are refused.

use super::*;

impl Person<'_> {
    async fn pull(&self, repository: &str) -> u16 {
        self.status(Method::GET, &format!("/v2/{repository}/manifests/v1")).await
    }

    #[track_caller]
    pub(super) fn warnings(&self, command: &str) -> String {
        let output = self.output(command);
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// The rows of `repo show`, with one space between their words.
    fn shown(&self, name: &str) -> Vec<String> {
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        self.run(&format!("repo show {name}")).lines().map(words).collect()
    }
}

/// The owner of the team `platform`, and a robot of the team `shop`.
fn owner_and_robot<'a>(admin: &Person<'a>) -> [Person<'a>; 2] {
    admin.run("team create platform");
    admin.run("team create shop");
    let pia = admin.add_user("pia");
    admin.run("team add platform user/pia --role owner");
    [pia, admin.token("access-token create builds --robot ci --team shop --rights pull,push")]
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_shares_and_guards_the_base_images_of_today_and_tomorrow() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let [pia, robot] = owner_and_robot(&admin);
    for name in ["platform/base/debian", "platform/private"] {
        assert_eq!(pia.push(name, "v1", "").await, 201);
    }
    let said = pia.warnings("repo set platform/base/** --readers authenticated --immutable v*");
    assert!(said.contains("to authenticated, and all later ones: platform/base/debian\n"), "{said}");
    assert_eq!(pia.push("platform/base/jdk", "v1", "").await, 201);
    for (name, status) in
        [("platform/base/debian", 200), ("platform/base/jdk", 200), ("platform/private", 403)]
    {
        assert_eq!(robot.pull(name).await, status, "{name}");
    }
    assert_eq!(robot.push("platform/base/jdk", "v2", "").await, 403);
    pia.is_refused("repo set shop/** --readers authenticated", "name your team, or a pattern within it");
    pia.is_refused("repo set */base/** --readers authenticated", "name your team, or a pattern within it");
    pia.is_refused("repo set platform/** --minimum-age 3d", "a pattern can have only");

    pia.run("repo keep team:platform 5 --yes");
    pia.run("repo set platform/base/jdk --readers team/shop");
    let expected = [
        "SETTING VALUE FROM",
        "immutable v* platform/base/**",
        "keep versions=5 team:platform",
        "readers team/shop platform/base/jdk",
        "readers authenticated platform/base/**",
    ];
    assert_eq!(pia.shown("platform/base/jdk"), expected);
    let inherited = pia.json("repo show platform/private")["resource"]["inherited"].take();
    assert_eq!(inherited, json!([{ "from": "team:platform", "keep": { "versions": 5 } }]));

    pia.run("block add image platform/base/jdk:v1 --repo platform/base/** --reason old");
    assert_eq!(robot.pull("platform/base/jdk").await, 403);
    pia.run("block remove image platform/base/jdk:v1 --repo platform/base/**");
    pia.run("repo set platform/base/** --remove --readers authenticated");
    assert_eq!([robot.pull("platform/base/debian").await, robot.pull("platform/base/jdk").await], [403, 200]);

    pia.run("repo set platform/all --include platform/base");
    for name in ["platform/all/jdk", "platform/all/**"] {
        pia.is_refused(&format!("repo keep {name} 2 --yes"), "give its members a clean-up");
    }
    pia.is_refused("repo delete platform/all --yes", "--remove --include");
    admin.run("repo set artifacts/*/platform-* --readers team/shop");
    assert!(
        admin.warnings("team set platform --disown */platform-*").contains("loses its readers: team/shop")
    );

    // In the catalog of an earlier release, only an administrator can have set such a guard.
    admin.run("block add image platform/private:v1 --repo platform/** --reason old");
    mesh.core().kill();
    let catalog = rusqlite::Connection::open(mesh.path("core/registry/catalog.db")).unwrap();
    catalog.execute_batch("DROP TABLE duplicates; DROP TABLE arrivals").unwrap(); // of a later step
    catalog.pragma_update(None, "user_version", 21).unwrap();
    drop(catalog);
    mesh.start_core();
    let pia = Person::with(&mesh, "pia:pia-password");
    pia.is_refused("block remove image platform/private:v1 --repo platform/**", "may neither see nor change");
    assert_eq!(pia.pull("platform/private").await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setting_of_packages_does_what_it_says_or_is_refused_whole() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    let [pia, robot] = owner_and_robot(&admin);
    for repository in ["platform", "platform-base"] {
        assert_eq!(pia.publish(repository, "ui").await, 201);
    }
    let said = pia.warnings("repo set npm/platform-* --readers robot/shop/ci");
    assert!(said.ends_with("all later ones: npm/platform-base\n"), "{said}");
    for (repository, status) in [("platform-base", 200), ("platform", 403)] {
        let path = format!("/artifacts/npm/{repository}/ui/-/ui-1.0.0.tgz");
        assert_eq!(robot.status(Method::GET, &path).await, status, "{repository}");
    }
    pia.run("repo set npm/platform-base --reserve ui");
    let shown = pia.shown("npm/platform-base");
    for row in ["readers robot/shop/ci npm/platform-*", "reserved ui npm/platform-base", "refresh 5m default"]
    {
        assert!(shown.contains(&row.to_owned()), "{row}: {shown:?}");
    }

    for (reader, warning) in [
        ("user/pai", "there is no user pai"),
        ("robot/shop/ic", "the team shop has no robot ic"),
        ("group/nobody", "no user is in the group nobody"),
    ] {
        assert!(
            pia.warnings(&format!("repo set npm/platform --readers {reader}")).contains(warning),
            "{reader}"
        );
    }
    assert_eq!(pia.warnings("repo set npm/platform --readers user/pia"), "");
    assert!(pia.warnings("repo set platform/typo --readers user/pia").contains("does not exist yet"));

    pia.is_refused("repo set npm/platform --refuse malware --option colour=red", "no option");
    assert_eq!(admin.json("guards")["guards"], json!([]), "the guard was saved alone");
    let saved = pia.json("repo set npm/platform --refuse malware --reserve ui");
    assert_eq!(
        [&saved["guards"][0]["refuse"], &saved["settings"]["reserved"]],
        [&json!(["malware"]), &json!(["ui"])]
    );

    pia.run("repo set npm/platform-all --include npm/platform-base");
    pia.is_refused("repo keep npm/platform-all 1 --yes", "give its members a clean-up");
    assert_eq!(pia.publish("platform-all", "own").await, 201);
    assert!(pia.warnings("repo keep npm/platform-all 1 --yes").contains("only for what it stores itself"));

    // In a new registry, the group of such an export has no packages yet.
    let file = "[[repositories]]\nname = 'artifacts/npm/new'\nkeep = { versions = 1 }\nsettings = { includes = ['npm/platform'] }";
    std::fs::write(mesh.path("group.toml"), file).unwrap();
    admin.run("apply -f group.toml");
    assert_eq!(admin.json("repo keep npm/new")["keep_versions"], 1);
}
