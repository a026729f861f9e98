//! Each guard on each path to the content that it guards.

use gossamer_oci::files::Naming;
use gossamer_tests::oci::digest;
use serde_json::json;

use super::{CORE, HOST, World};

const ADMINISTRATOR: &str = "-u admin:$(cat admin.token)";
const BOB: &str = "-u bob:a-long-password";

/// Outside of repositories called `free`, nothing with `bad` in its title can be pulled, nor a blob without a manifest,
/// nor the tag `latest`. `picky` refuses a push by its content.
const ADMISSION: &str = r#"package admission
output := {"action": "deny", "reason": "it is bad"} if {
    input.access.action == "pull"
    not contains(input.access.repository, "/free")
    contains(object.get(input.access.artifact.layers[0].annotations, "org.opencontainers.image.title", "bad"), "bad")
    not contains(input.access.artifact.artifact_type, "page")
} else := {"action": "deny"} if {
    input.access.action == "pull"
    input.access.tag == "latest"
} else := {"action": "deny", "reason": "it says so"} if {
    input.access.action == "push"
    contains(input.access.repository, "/picky/")
    oci.blob($"{input.access.repository}@{input.access.artifact.layers[0].digest}") == "good"
} else := {"action": "forward"}"#;

/// Tags that begin with `v` or `sha256-`, and files called `kept` or `app-1.1` stay as they are.
const ACCESS: &str = r#"package authz
output := {"action": "deny", "status": 401} if {
    input.access.principal.kind == "anonymous"
} else := {"action": "deny"} if {
    input.access.action in {"update", "delete"}
    strings.any_prefix_match(input.access.tag, ["v", "sha256-", crypto.md5("kept"), crypto.md5("app-1.1")])
} else := {"action": "forward"}"#;

/// Serves `/blob/DIGEST` from the registry, and forwards all else.
const ROUTER: &str = r#"package router
output := {"found": true, "redirect_url": sprintf("/v2/artifacts/notes/r/files/blobs/%s", [digest])} if {
    [_, digest] := split(input.path, "/blob/")
} else := {"action": "forward", "repository": "artifacts/notes/r"}"#;

/// Passes the rest of its path on to the registry, for its user.
const PROGRAM: &str = r#"read -r method path _; registry=$(sed -n 's/^gossamer-registry: \(.*\).$/\1/p; /^.$/q')
curl -si --raw -H 'Connection: close' -X $method "$registry${path#/artifacts/notes/r}""#;

#[track_caller]
fn assert_statuses(world: &World, table: &[(&str, String, &str)]) {
    let statuses =
        table.iter().map(|(options, path, expected)| (options, path, expected, world.status(options, path)));
    let wrong: Vec<_> = statuses.filter(|(.., expected, status)| *expected != status).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn manifest_digest(world: &World, reference: &str) -> String {
    world.sh(&format!("oras resolve --plain-http -u ada -p a-long-password 127.0.0.1:5000/{reference}"))
}

#[test]
fn a_refused_file_is_served_on_no_path() {
    let Some(world) = World::new(&["oras"]) else { return };
    world.write("admission.rego", ADMISSION);
    let world = world.with_core("admission.policy = 'admission.rego'", &["static"]);
    world.write("notes.rego", ROUTER);
    world.write("program", PROGRAM);
    let manifest = json!({ "name": "notes", "command": ["true"], "mesh": { "version": "1.0.0", "policy": "notes.rego" } });
    world.write("notes.json", manifest.to_string());
    let _program = world.listen("program", 8000, "socat tcp-listen:8000,reuseaddr,fork exec:'sh program'");
    world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer token create --plugin notes >notes.token");
    let sidecar = "exec gossamer sidecar --manifest notes.json --address 127.0.0.1:8000 --data notes --join-file notes.token";
    let _sidecar = world.start(HOST, "notes.log", sidecar);
    world.sh("for name in bad good; do printf $name >$name; oras push --plain-http -u ada -p a-long-password 127.0.0.1:5000/artifacts/notes/r/files:$name,latest $name; done
        cp good bad-twin; gossamer push static --repo r bad good bad-twin");
    world.eventually(&format!("curl -f {CORE}/artifacts/notes/r/files/artifacts/notes/r/files"));

    let part = "artifacts/static/r/files";
    for (name, read, mount) in [("good", "200", "201"), ("bad", "403", "202")] {
        let (tag, blob) = (Naming::Md5.tag(name), digest(name.as_bytes()));
        let manifest = manifest_digest(&world, &format!("{part}:{tag}"));
        let mut table = Vec::new();
        for path in [
            format!("/artifacts/static/r/file/{name}"),
            format!("/v2/{part}/manifests/{tag}"),
            format!("/v2/{part}/manifests/{manifest}"),
            format!("/v2/{part}/blobs/{blob}"),
            format!("/artifacts/notes/r/blob/{blob}"),
            format!("/artifacts/notes/r/v2/artifacts/notes/r/files/blobs/{blob}"),
            format!("/artifacts/notes/r/files/artifacts/notes/r/files?tag={name}&content=true"),
        ] {
            table.extend(["", BOB, ADMINISTRATOR].map(|user| (user, path.clone(), read)));
        }
        for path in [
            format!("/artifacts/static/r/file/{name}"),
            format!("/v2/{part}/manifests/{tag}"),
            format!("/v2/{part}/blobs/{blob}"),
        ] {
            table.extend([("-I", path.clone(), "200"), ("-I -u bob:a-long-password", path, read)]);
        }
        table.push(("-X POST", format!("/v2/a/free/blobs/uploads/?mount={blob}&from={part}"), mount));
        table.push(("-X POST", format!("/v2/b/free/blobs/uploads/?mount={blob}"), mount));
        assert_statuses(&world, &table);
    }

    for command in ["promote", "snapshot"] {
        world.refuses(&format!("gossamer repo {command} static/r static/free"), "it is bad");
    }
    world.refuses("gossamer repo promote static/r static/picky good", "it says so");
    assert!(!world.get("/v2/_catalog").contains("static/free"));
    world.sh("gossamer repo promote static/r static/free good; gossamer repo snapshot static/r static/then");
    let blob = format!("/v2/{part}/blobs/{}", digest(b"bad"));
    assert_statuses(
        &world,
        &[
            ("", "/artifacts/static/then/file/good".to_owned(), "200"),
            ("", "/artifacts/static/then/file/bad".to_owned(), "403"),
            ("", "/artifacts/static/r/file/bad-twin".to_owned(), "403"),
            // Nothing would stop these pulls after their manifest.
            ("-I -A oras/1", "/v2/artifacts/notes/r/files/manifests/latest".to_owned(), "403"),
            ("-A oras/1", format!("/v2/{part}/manifests/{}", Naming::Md5.tag("bad-twin")), "403"),
            ("-X DELETE", "/artifacts/static/r/file/bad".to_owned(), "204"),
            (BOB, blob, "404"),
        ],
    );
}

#[test]
fn an_upstreams_package_is_judged_at_its_first_download() {
    let Some(world) = World::new(&[]).and_then(World::with_python) else { return };
    world.write("admission.rego", ADMISSION);
    for name in ["good", "bad"] {
        world.wheel(&format!("www/simple/{name}"), name, "1.0");
    }
    let world = world.with_web().with_core("admission.policy = 'admission.rego'", &["pypi"]);
    world.sh("gossamer repo set pypi/team --upstream https://mirror.example.org/simple/");
    let download = format!("pip download -d $(mktemp -dp .) --index-url {CORE}/artifacts/pypi/team/simple/");
    for _ in 0..2 {
        world.sh(&format!("{download} good"));
        world.refuses(&format!("{download} bad"), "403");
    }
}

fn a_protected_signature_keeps_its_image(world: &World) {
    let push = "oras push --plain-http -u ada -p a-long-password 127.0.0.1:5000/signed";
    world.sh(&format!("{push}:1 kept"));
    let signed = manifest_digest(world, "signed:1");
    world.sh(&format!("{push}:{}.sig other", signed.replace(':', "-")));
    assert_eq!(
        world.status("-X DELETE", &format!("/v2/signed/manifests/{signed}")),
        "403",
        "its signature is protected"
    );
}

#[test]
fn a_protected_tag_and_a_snapshot_lose_nothing_on_any_path() {
    let Some(world) = World::new(&["oras"]) else { return };
    world.write("access.rego", ACCESS);
    let world = world.with_core("access.policy = 'access.rego'", &["static"]);
    world.sh("printf kept >kept; printf other >other; gossamer push static --repo protected kept; gossamer push static --repo plain other
        gossamer repo snapshot static/plain static/frozen; gossamer push static --repo begun other");
    world.sh("oras push --plain-http -u admin -p $(cat admin.token) 127.0.0.1:5000/artifacts/static/begun/gossamer.snapshot:begun other");
    for (repository, name, status) in
        [("protected", "kept", "403"), ("frozen", "other", "409"), ("begun", "other", "409")]
    {
        let (whole, tag) = (format!("artifacts/static/{repository}"), Naming::Md5.tag(name));
        let manifest = manifest_digest(&world, &format!("{whole}/files:{tag}"));
        let everything = format!("-X DELETE -d '{}'", json!({ "repository": whole, "delete_files": true }));
        let administrator = format!("-X DELETE {ADMINISTRATOR}");
        assert_statuses(
            &world,
            &[
                ("-T env", format!("/{whole}/file/{name}"), status),
                ("-X DELETE", format!("/{whole}/file/{name}"), status),
                ("-X DELETE", format!("/v2/{whole}/files/manifests/{tag}"), status),
                ("-X DELETE", format!("/v2/{whole}/files/manifests/{manifest}"), status),
                ("-X DELETE", format!("/v2/{whole}/files/blobs/{}", digest(name.as_bytes())), status),
                ("-X DELETE", format!("/v2/{whole}/files/blobs/{}", digest(b"")), status),
                (&everything, "/artifacts/static/api/v1/repository".to_owned(), status),
                (&administrator, format!("/api/v1/repositories/{whole}/files"), status),
            ],
        );
        world.sh(&format!(
            "mkdir -p new; echo new >new/{name}; gossamer push static --repo for-{repository} new"
        ));
        world.refuses(
            &format!("gossamer repo promote --force static/for-{repository} static/{repository}"),
            status,
        );
        assert_eq!(world.get(&format!("/{whole}/file/{name}")), name);
    }
    let upload = |name| {
        world.status(
            &format!("-X POST {ADMINISTRATOR}"),
            &format!("/v2/artifacts/static/{name}/files/blobs/uploads/"),
        )
    };
    assert_eq!(["begun", "frozen"].map(upload), ["202", "409"], "an import continues an unfinished one");
    let marks = "/api/v1/repositories/artifacts/static/frozen/gossamer.snapshot";
    assert_eq!(world.status(&format!("-X DELETE {ADMINISTRATOR}"), marks), "409");
    world.sh("gossamer repo delete-snapshot static/frozen; gossamer repo delete-snapshot static/begun");

    a_protected_signature_keeps_its_image(&world);

    world.sh("mkdir versions; for n in $(seq 40); do echo $n >versions/app-1.$n; done; gossamer push static --repo versions versions");
    world.refuses("gossamer repo keep static/versions 1", "user/ada lacks the right `delete`");
    assert_eq!(
        world.sh(&format!("curl {CORE}/v2/artifacts/static/versions/files/tags/list | jq '.tags | length'")),
        "2"
    );

    // An index in an index.
    world.sh("oras login --plain-http -u ada -p a-long-password 127.0.0.1:5000
        oras push --plain-http 127.0.0.1:5000/app:platform kept; oras push --plain-http 127.0.0.1:5000/app:free other
        list() { oras manifest fetch --plain-http --descriptor 127.0.0.1:5000/app:$1 |
            jq '{schemaVersion: 2, mediaType: \"application/vnd.oci.image.index.v1+json\", manifests: [.]}' | oras manifest push --plain-http 127.0.0.1:5000/app:$2 -; }
        list platform inner; list inner v1");
    let by_digest = |tag| format!("/v2/app/manifests/{}", manifest_digest(&world, &format!("app:{tag}")));
    assert_statuses(
        &world,
        &[
            ("-X DELETE", "/v2/app/manifests/inner".to_owned(), "202"),
            ("-X DELETE", by_digest("inner"), "403"),
            ("-X DELETE", by_digest("platform"), "403"),
            ("-X DELETE", format!("/v2/app/blobs/{}", digest(b"kept")), "403"),
            ("-X DELETE", format!("/v2/app/blobs/{}", digest(b"other")), "202"),
            ("-X DELETE", by_digest("free"), "202"),
        ],
    );
}
