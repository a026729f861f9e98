//! The registry with common OCI clients: podman, crane and regctl, on real images and artifacts. skopeo and buildah are
//! covered in `registry`.

use std::path::Path;
use std::process::Command;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::tool;
use reqwest::StatusCode;
use serde_json::{Value, json};

use crate::core;
use crate::registry::image_layout;

/// Checks that every blob of the layout `from` is in the layout `to`, byte for byte.
fn same_blobs(from: &Path, to: &Path) {
    let mut blobs = 0;
    for blob in std::fs::read_dir(from.join("blobs/sha256")).unwrap() {
        let blob = blob.unwrap();
        let copy = std::fs::read(to.join("blobs/sha256").join(blob.file_name()));
        assert!(copy.unwrap() == std::fs::read(blob.path()).unwrap(), "{blob:?} came back changed");
        blobs += 1;
    }
    assert!(blobs > 2, "nothing was compared");
}

#[tokio::test(flavor = "multi_thread")]
async fn podman_pushes_pulls_and_finds_an_image() {
    let Some(podman) = tool::find("podman") else { return };
    let mesh = core().await;
    image_layout(&mesh.path("image"), 3);
    let policy = mesh.path("policy.json");
    std::fs::write(&policy, "{\"default\":[{\"type\":\"insecureAcceptAnything\"}]}").unwrap();
    let policy = format!("--signature-policy={}", policy.display());
    let podman = |arguments: &[&str]| {
        let mut command = Command::new(&podman);
        command.current_dir(mesh.path("")).arg("--root").arg(mesh.path("root"));
        command.arg("--runroot").arg(mesh.path("run")).arg("--tmpdir").arg(mesh.path("tmp"));
        command.args(["--storage-driver", "vfs", "--cgroup-manager", "cgroupfs", "--events-backend", "none"]);
        tool::run(command.args(arguments))
    };
    let remote = format!("{}/team/pods:1", mesh.registry());

    let id = podman(&["pull", "-q", &policy, "oci:image:latest"]);
    let id = id.trim();
    podman(&["push", "-q", &policy, "--tls-verify=false", id, &format!("docker://{remote}")]);
    podman(&["rmi", "-f", id]);
    let pulled = podman(&["pull", "-q", &policy, "--tls-verify=false", &remote]);

    assert_eq!(pulled.trim(), id);
    let tags =
        podman(&["search", "--list-tags", "--tls-verify=false", &format!("{}/team/pods", mesh.registry())]);
    assert!(tags.lines().any(|line| line.ends_with(" 1")), "{tags}");
}

#[tokio::test(flavor = "multi_thread")]
async fn crane_pushes_copies_lists_validates_pulls_and_deletes() {
    let Some(crane) = tool::find("crane") else { return };
    let mesh = core().await;
    image_layout(&mesh.path("in"), 4);
    let crane = |arguments: &[&str]| tool::run(Command::new(&crane).arg("--insecure").args(arguments));
    let remote = |name: &str| format!("{}/{name}", mesh.registry());
    let layout = |name: &str| mesh.path(name).display().to_string();

    crane(&["push", &layout("in"), &remote("team/crane:1")]);
    crane(&["copy", &remote("team/crane:1"), &remote("other/crane:1")]);
    crane(&["tag", &remote("team/crane:1"), "2"]);
    assert_eq!(crane(&["ls", &remote("team/crane")]), "1\n2\n");
    assert_eq!(crane(&["catalog", mesh.registry()]), "other/crane\nteam/crane\n");
    let digest = crane(&["digest", &remote("team/crane:1")]);
    assert_eq!(crane(&["digest", &remote("other/crane:1")]), digest);
    crane(&["validate", "--fast", "--remote", &remote("other/crane:1")]);
    crane(&["pull", "--format=oci", &remote("other/crane:1"), &layout("out")]);
    same_blobs(&mesh.path("in"), &mesh.path("out"));

    crane(&["delete", &remote(&format!("team/crane@{}", digest.trim()))]);
    assert_eq!(crane(&["ls", &remote("team/crane")]), "");
    assert_eq!(mesh.get("/v2/team/crane/manifests/1").await.status(), StatusCode::NOT_FOUND);
}

/// regctl, which uses all of the protocol: chunks, referrers, sha512, deletion of tags.
struct Regctl<'a> {
    mesh: &'a TestMesh,
    program: std::path::PathBuf,
}

impl Regctl<'_> {
    fn run(&self, arguments: &[&str]) -> String {
        let host = format!("reg={},tls=disabled,blobChunk=65536,blobMax=65536", self.mesh.registry());
        let mut command = Command::new(&self.program);
        command.env("REGCTL_CONFIG", self.mesh.path("regctl.json")).args(["--host", &host]);
        tool::run(command.args(arguments))
    }

    fn remote(&self, name: &str) -> String {
        format!("{}/{name}", self.mesh.registry())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn regctl_copies_in_chunks_and_deletes_single_tags() {
    let Some(program) = tool::find("regctl") else { return };
    let mesh = core().await;
    image_layout(&mesh.path("in"), 3);
    let regctl = Regctl { mesh: &mesh, program };
    let (source, target) = (mesh.path("in"), mesh.path("out"));
    let remote = regctl.remote("team/reg:1");

    regctl.run(&["image", "copy", &format!("ocidir://{}:latest", source.display()), &remote]);
    regctl.run(&["image", "copy", &remote, &regctl.remote("team/reg:2")]);
    regctl.run(&["image", "copy", &remote, &regctl.remote("other/reg:1")]);
    assert_eq!(regctl.run(&["tag", "ls", &regctl.remote("team/reg")]), "1\n2\n");
    regctl.run(&[
        "image",
        "copy",
        &regctl.remote("other/reg:1"),
        &format!("ocidir://{}:latest", target.display()),
    ]);
    same_blobs(&source, &target);

    regctl.run(&["tag", "rm", &remote]);
    assert_eq!(regctl.run(&["tag", "ls", &regctl.remote("team/reg")]), "2\n");
    let sha512 = regctl.remote("team/reg:512");
    regctl.run(&[
        "image",
        "mod",
        "--digest-algo",
        "sha512",
        "--create",
        &sha512,
        &regctl.remote("team/reg:2"),
    ]);
    let manifest: Value =
        serde_json::from_str(&regctl.run(&["manifest", "get", "--format", "raw-body", &sha512])).unwrap();
    assert!(manifest["config"]["digest"].as_str().unwrap().starts_with("sha512:"), "{manifest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn regctl_attaches_artifacts_and_discovers_them() {
    let Some(program) = tool::find("regctl") else { return };
    let mesh = core().await;
    image_layout(&mesh.path("in"), 1);
    let regctl = Regctl { mesh: &mesh, program };
    let remote = regctl.remote("team/signed:1");
    regctl.run(&["image", "copy", &format!("ocidir://{}:latest", mesh.path("in").display()), &remote]);
    let bill = mesh.path("bill.json");
    std::fs::write(&bill, "{\"of\":\"materials\"}").unwrap();

    for kind in ["application/vnd.test.sbom", "application/vnd.test.signature"] {
        regctl.run(&[
            "artifact",
            "put",
            "--artifact-type",
            kind,
            "--subject",
            &remote,
            "-f",
            bill.to_str().unwrap(),
        ]);
    }

    let listed = regctl.run(&["artifact", "list", "--format", "raw-body", &remote]);
    let listed: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["manifests"].as_array().unwrap().len(), 2, "{listed}");
    let filter = ["artifact", "list", "--filter-artifact-type", "application/vnd.test.sbom"];
    let filtered = regctl.run(&[&filter[..], &["--format", "raw-body", &remote]].concat());
    let filtered: Value = serde_json::from_str(&filtered).unwrap();
    assert_eq!(filtered["manifests"][0]["artifactType"], json!("application/vnd.test.sbom"));
    assert_eq!(filtered["manifests"].as_array().unwrap().len(), 1);
    let got =
        ["artifact", "get", "--subject", &remote, "--filter-artifact-type", "application/vnd.test.sbom"];
    assert_eq!(regctl.run(&got), "{\"of\":\"materials\"}");
    // It needed no referrers tag, as the registry has the referrers endpoint.
    assert_eq!(regctl.run(&["tag", "ls", &regctl.remote("team/signed")]), "1\n");
}
