//! The settings of every kind of repository are one record, which changes in one transaction and needs no plugin to be read.

use super::*;

const SECRET_URL: &str = "https://up.example/secret-token/";

fn without_revision(mut shown: Value) -> Value {
    shown["resource"].as_object_mut().unwrap().remove("revision");
    shown["resource"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_read_and_readers_are_changed_while_every_plugin_is_away() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    for plugin in ["npm", "pypi", "yum"] {
        mesh = mesh.plugin(plugin).await;
    }
    let admin = Person::admin(&mesh);
    for repository in ["npm/proxy", "pypi/proxy"] {
        admin.run(&format!("repo set {repository} --upstream {SECRET_URL} --offline --reserve ours"));
        admin.run(&format!("repo keep {repository} 3 --yes"));
    }
    admin.run("repo set yum/shop --option compression=zstd");
    let exported = without_stamp(&admin.run("export"));
    assert_eq!(exported.matches(SECRET_URL).count(), 2, "{exported}");
    let shown = without_revision(admin.json("repo show npm/proxy"));

    for instance in ["npm-1", "pypi-2", "yum-3"] {
        mesh.process(instance).kill();
    }
    let admin = Person::admin(&mesh);
    assert_eq!(without_stamp(&admin.run("export")), exported);
    assert_eq!(without_revision(admin.json("repo show npm/proxy")), shown);
    std::fs::write(mesh.path("registry.toml"), admin.run("export")).unwrap();
    assert_eq!(admin.json("apply -f registry.toml --prune")["changes"], json!([]));

    // Nothing of a change is stored unless its format has checked it.
    assert!(
        !admin
            .output("repo set npm/proxy --reserve more --readers anonymous --refuse malware")
            .status
            .success()
    );
    assert_eq!(without_stamp(&admin.run("export")), exported);
    admin.run("repo set npm/proxy --readers anonymous");
    assert_eq!(admin.json("repo show npm/proxy")["resource"]["settings"], shown["settings"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_changes_all_its_repositories_or_none_and_writers_at_once_lose_nothing() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    assert_eq!(admin.publish("shop", "ui").await, 201);
    admin.run("repo snapshot npm/shop npm/frozen");
    let before = without_stamp(&admin.run("export"));
    let repository = |name: &str| {
        format!(
            "[[repositories]]\nname = 'artifacts/npm/{name}'\nreaders = ['anonymous']\nsettings = {{ reserved = ['a'] }}\n"
        )
    };
    std::fs::write(mesh.path("both.toml"), repository("shop") + &repository("frozen")).unwrap();
    admin.is_refused("apply -f both.toml", "is a snapshot");
    assert_eq!(without_stamp(&admin.run("export")), before);

    let group = |name, member| {
        format!(
            "[[repositories]]\nname = 'artifacts/npm/{name}'\nsettings = {{ includes = ['npm/{member}'] }}\n"
        )
    };
    std::fs::write(mesh.path("circle.toml"), group("a", "b") + &group("b", "a")).unwrap();
    admin.is_refused("apply -f circle.toml", "circle");

    std::thread::scope(|scope| {
        for number in 0..4 {
            let admin = &admin;
            scope.spawn(move || {
                admin.run(&format!("repo set npm/shop --reserve name{number} --readers group/g{number}"))
            });
        }
        scope.spawn(|| admin.run("repo keep npm/shop 7 --yes"));
    });
    let resource = admin.json("repo show npm/shop")["resource"].take();
    let count = |list: &Value| list.as_array().unwrap().len();
    assert_eq!([count(&resource["readers"]), count(&resource["settings"]["reserved"])], [4, 4], "{resource}");
    assert_eq!(resource["keep"], json!({ "versions": 7 }));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_has_only_a_stub_of_settings_which_come_back_with_it() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run(&format!("repo set npm/proxy --upstream {SECRET_URL} --offline"));
    admin.run("repo keep npm/proxy 3 --yes");
    let shown = without_revision(admin.json("repo show npm/proxy"));
    let path = |name: &str| {
        format!("/v2/artifacts/npm/{name}/settings/manifests/{}", gossamer_settings::Form::TAGS[0])
    };
    let stub = admin.request(Method::GET, &path("proxy")).send().await.unwrap().text().await.unwrap();
    assert!(stub.contains("dev.gossamer.record") && !stub.contains("up.example"), "{stub}");
    assert!(!admin.run("events list --output json").contains("secret-token"));

    let observer = admin.add_user("olga");
    admin.run("rule set watching --principals user/olga --rights observe");
    for command in ["export", "activity --output json"] {
        let seen = observer.run(command);
        assert!(seen.contains("up.example") && !seen.contains("secret-token"), "{seen}");
    }

    let pushed = admin
        .request(Method::PUT, &path("copy"))
        .header("content-type", gossamer_settings::Encoded::MEDIA_TYPE)
        .body(stub)
        .send()
        .await
        .unwrap();
    assert_eq!(pushed.status(), 400, "a copy of the stub would have no settings");

    admin.run("backup backups --config core.toml");
    admin.run("block add npm late --repo npm/proxy --reason later");
    for command in ["repo undo npm/proxy *", "restore backups --repository npm/proxy"] {
        admin.run("repo delete npm/proxy --yes");
        assert!(!admin.run("export").contains("npm/proxy"));
        admin.run(command);
        assert_eq!(without_revision(admin.json("repo show npm/proxy")), shown, "{command}");
        assert!(admin.run("block list").contains("late"), "{command}");
    }
    assert_eq!(admin.json("restore backups --repository npm/proxy")["restored"], 0);
}

/// As a core leaves them that is killed between two transactions.
#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_starts_finishes_what_a_deletion_has_left() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("repo set npm/shop --reserve ours --readers anonymous");
    let catalog = || rusqlite::Connection::open(mesh.path("core/registry/catalog.db")).unwrap();
    let select = "SELECT record FROM resources WHERE kind = 'repository'";
    let record: String = catalog().query_row(select, [], |row| row.get(0)).unwrap();
    admin.run("repo delete npm/shop --yes");
    let connection = catalog();
    mesh.core().kill();
    for (kind, record) in [("repository", record.as_str()), ("ending", "artifacts/npm/shop/settings")] {
        let insert = "INSERT INTO resources (kind, name, revision, record)
            SELECT ?1, 'artifacts/npm/shop', max(revision) + 1, ?2 FROM resources";
        connection.execute(insert, [kind, record]).unwrap();
    }
    mesh.start_core();
    let resource =
        Person::admin(&mesh).request(Method::GET, "/api/v1/repository-settings/artifacts/npm/shop");
    let resource: Value = resource.send().await.unwrap().json().await.unwrap();
    assert_eq!(resource["revision"], "0", "{resource}");
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_that_cannot_be_read_are_kept_and_named_until_a_file_replaces_them() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    let reader = admin.add_user("rita");
    admin.run(&format!("repo set npm/proxy --upstream {SECRET_URL} --offline --readers user/rita"));
    std::fs::write(mesh.path("registry.toml"), without_stamp(&admin.run("export"))).unwrap();
    let path = format!("/v2/artifacts/npm/proxy/settings/manifests/{}", gossamer_settings::Form::TAGS[0]);
    let pull = async |person: &Person<'_>| {
        person.request(Method::GET, &path).header("gossamer-document", "1").send().await.unwrap()
    };
    let mut document: Value = pull(&admin).await.json().await.unwrap();
    document["annotations"]["dev.gossamer.settings"] = json!(r#"{"later_protection":true}"#);
    let push =
        admin.request(Method::PUT, &path).header("content-type", gossamer_settings::Encoded::MEDIA_TYPE);
    assert_eq!(push.body(document.to_string()).send().await.unwrap().status(), 201);

    assert!(pull(&admin).await.text().await.unwrap().contains("later_protection"));
    assert_eq!(pull(&reader).await.status(), 403);
    assert_eq!(admin.publish("proxy", "ui").await, 500, "defaults would reserve nothing");
    admin.is_refused("export", "npm/proxy: its settings cannot be read");
    let findings = || String::from_utf8(admin.output("doctor --output json").stdout).unwrap();
    assert!(findings().contains("settings-unreadable"), "{}", findings());

    admin.run("apply -f registry.toml --yes");
    assert!(admin.run("export").contains(SECRET_URL) && !findings().contains("settings-unreadable"));
}

#[tokio::test(flavor = "multi_thread")]
async fn work_in_the_background_leaves_nothing_of_a_deleted_group() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    for member in ["first", "second"] {
        assert_eq!(admin.publish(member, "ui").await, 201);
    }
    // The group would refuse `ui` if it still had the record of the member before.
    for member in ["first", "second"].repeat(4) {
        admin.run(&format!("repo set npm/all --include npm/{member}"));
        assert_eq!(admin.request(Method::GET, "/artifacts/npm/all/ui").send().await.unwrap().status(), 200);
        admin.run("repo delete npm/all --yes");
    }
}
