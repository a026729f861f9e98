//! Storage that is full or read-only: clear errors, continued reads, and recovery without a restart.

use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use gossamer_tests::oci::digest;
use gossamer_tests::raw::Answer;
use gossamer_tests::standalone::{OPEN, StandaloneCore};
use gossamer_tests::{tool, wait};
use serde_json::{Value, json};

use super::pushers::{IMAGE, REPOSITORY};
use crate::PROGRAMS;

/// A core on a filesystem of 24 MiB that only it sees and that is unmounted when it exits.
struct Small {
    core: StandaloneCore,
    mount: PathBuf,
}

impl Small {
    /// Without permission to mount, reports that the calling test is skipped.
    fn start() -> Option<Self> {
        Self::start_with(OPEN)
    }

    fn start_with(settings: &str) -> Option<Self> {
        tool::find("unshare")?;
        let mount = tempfile::tempdir().unwrap().keep();
        std::fs::set_permissions(&mount, PermissionsExt::from_mode(0o700)).unwrap();
        let own = ["unshare", "--mount", "--propagation", "private"];
        let script = "mount -t tmpfs -o size=24m tmpfs \"$0\" && exec \"$@\"";
        let place = mount.display().to_string();
        let tried =
            tool::output(Command::new(own[0]).args(&own[1..]).args(["sh", "-c", script, &place, "true"]));
        if !tried.status.success() {
            return gossamer_tests::tool::skip(&format!(
                "mounting is not permitted: {}",
                String::from_utf8_lossy(&tried.stderr)
            ));
        }
        let enter = own.into_iter().chain(["sh", "-c", script, &place]).map(str::to_owned).collect();
        let mut core = StandaloneCore::at(PROGRAMS.gossamer, settings, &mount, enter);
        core.start();
        Some(Self { core, mount })
    }

    /// Kills the core and starts another on the same filesystem.
    fn restart(mut self) -> Self {
        let namespace = std::fs::File::open(format!("/proc/{}/ns/mnt", self.core.id())).unwrap();
        self.core.kill();
        let held = format!("--mount=/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd());
        self.core =
            StandaloneCore::at(PROGRAMS.gossamer, OPEN, &self.mount, vec!["nsenter".to_owned(), held]);
        self.core.start();
        self
    }

    fn send(&self, method: &str, path: &str, headers: &[&str], body: &[u8]) -> Answer {
        self.core.send(method, path, headers, body)
    }

    fn push(&self, content: &[u8]) -> Answer {
        let path = format!("/v2/{REPOSITORY}/blobs/uploads/?digest={}", digest(content));
        self.send("POST", &path, &[], content)
    }

    fn put_manifest(&self, tag: &str, annotation: &str) -> Answer {
        let config = digest(b"{}");
        let content = format!(
            r#"{{"schemaVersion":2,"mediaType":"{IMAGE}","config":{{"mediaType":"application/vnd.test","digest":"{config}","size":2}},"layers":[],"annotations":{{"x":"{annotation}"}}}}"#
        );
        let path = format!("/v2/{REPOSITORY}/manifests/{tag}");
        self.send("PUT", &path, &[&format!("Content-Type: {IMAGE}")], content.as_bytes())
    }

    /// Checks that existing content can still be read.
    fn reads_go_on(&self) {
        for path in
            ["/v2/", &format!("/v2/{REPOSITORY}/tags/list"), &format!("/v2/{REPOSITORY}/manifests/good")]
        {
            assert_eq!(self.send("GET", path, &[], b"").status, 200, "{path}");
        }
        let blob = self.send("GET", &format!("/v2/{REPOSITORY}/blobs/{}", digest(b"{}")), &[], b"");
        assert_eq!(blob.body, b"{}");
    }

    /// Runs a command in the mount namespace of the core.
    fn inside(&self, command: &[&str]) {
        tool::run(
            Command::new("nsenter").args(["--target", &self.core.id().to_string(), "--mount"]).args(command),
        );
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        self.core.kill();
        drop(std::fs::remove_dir(&self.mount));
    }
}

fn has_a_clear_body(answer: &Answer, words: &str) {
    let body: Value = serde_json::from_slice(&answer.body).unwrap();
    let message = body["errors"][0]["message"].as_str().unwrap_or_default();
    assert!(message.contains(words), "{body}");
}

#[test]
fn a_full_disk_is_507_until_there_is_room_again() {
    let Some(small) = Small::start() else { return };
    assert_eq!(small.push(b"{}").status, 201);
    assert_eq!(small.put_manifest("good", "").status, 201);
    let filler = small.mount.join("filler");
    let filler = filler.to_str().unwrap();
    // Leaves about 2 MiB, so that a push fills the disk.
    small.inside(&[
        "sh",
        "-c",
        &format!("dd if=/dev/zero of={filler} bs=1M count=64 2>/dev/null; truncate -s -2M {filler}"),
    ]);

    let blob = vec![b'x'; 8 << 20];
    for _ in 0..3 {
        let refused = small.push(&blob);
        assert_eq!(refused.status, 507, "{}", refused.text());
        has_a_clear_body(&refused, "full");
        small.reads_go_on();
    }
    // The refused data has been removed, so a small blob fits.
    assert_eq!(small.push(b"small").status, 201);
    small.inside(&["sh", "-c", &format!("dd if=/dev/zero bs=4096 >> {filler} 2>/dev/null || true")]);
    let mut refused = 0;
    for number in 0..40 {
        let answer = small.put_manifest(&format!("full-{number}"), &"y".repeat(200_000));
        assert!([201, 507].contains(&answer.status), "{} {}", answer.status, answer.text());
        refused += u32::from(answer.status == 507);
    }
    assert!(refused > 0, "the disk never was full");
    small.reads_go_on();

    small.inside(&["rm", filler]);
    assert_eq!(small.push(&blob).status, 201, "without a restart");
    assert_eq!(small.put_manifest("after", "").status, 201);
    let tags = small.send("GET", &format!("/v2/{REPOSITORY}/tags/list"), &[], b"");
    let tags: Value = serde_json::from_slice(&tags.body).unwrap();
    for tag in tags["tags"].as_array().unwrap() {
        let path = format!("/v2/{REPOSITORY}/manifests/{}", tag.as_str().unwrap());
        assert_eq!(small.send("GET", &path, &[], b"").status, 200, "{path}");
    }
}

#[test]
fn a_full_disk_leaves_deletes_collection_and_a_restart_working() {
    let Some(small) = Small::start() else { return };
    let collect = |small: &Small| {
        let answer =
            small.send("POST", "/api/v1/gc", &["Content-Type: application/json"], br#"{"grace_seconds":0}"#);
        assert_eq!(answer.status, 200, "{}", answer.text());
    };
    let delete = |small: &Small, path: &str| {
        let answer = small.send("DELETE", &format!("/v2/{REPOSITORY}/{path}"), &[], b"");
        assert_eq!(answer.status, 202, "{}", answer.text());
    };
    let blob = vec![7; 6 << 20];
    assert_eq!((small.push(b"{}").status, small.push(&blob).status), (201, 201));
    assert_eq!(small.put_manifest("good", "").status, 201);

    // A chunk that does not fit takes no room afterwards.
    let started = small.send("POST", &format!("/v2/{REPOSITORY}/blobs/uploads/"), &[], b"");
    assert_eq!(small.send("PATCH", started.header("location"), &[], &vec![0; 20 << 20]).status, 507);
    // Many pushes fill the catalog, and another program takes what they leave.
    let push =
        |number: &u32| small.put_manifest(&format!("t{number}"), &format!("{number:4}").repeat(50_000));
    let pushed = (0..200).take_while(|number| push(number).status == 201).count();
    assert!((10..200).contains(&pushed), "{pushed}");
    let fill = format!("cat /dev/zero >> {}/filler 2>/dev/null || true", small.mount.display());
    for number in 0..pushed {
        small.inside(&["sh", "-c", &fill]);
        delete(&small, &format!("manifests/t{number}"));
    }
    small.inside(&["sh", "-c", &fill]);
    let small = small.restart();
    assert_eq!((small.push(b"small").status, small.send("GET", "/readyz", &[], b"").status), (507, 503));
    small.reads_go_on();
    delete(&small, &format!("blobs/{}", digest(&blob)));
    collect(&small);
    assert_eq!(small.push(b"small").status, 201);

    // An upload whose client has given up.
    let started = small.send("POST", &format!("/v2/{REPOSITORY}/blobs/uploads/"), &[], b"");
    let upload = started.header("location");
    while small.send("PATCH", upload, &[], &blob[..1 << 20]).status == 202 {}
    assert_eq!(small.push(&blob[..2 << 20]).status, 507);
    wait::blocking("a collection ends the upload", || {
        let status = small.send("GET", upload, &[], b"").status;
        if status != 404 {
            collect(&small);
        }
        wait::equal(status, 404)
    });
    assert_eq!(small.push(&blob[..2 << 20]).status, 201);
}

#[test]
fn a_push_gets_the_room_of_the_oldest_deletion() {
    let Some(small) = Small::start_with(OPEN) else { return };
    assert_eq!(small.push(b"{}").status, 201);
    for (tag, fill) in [("first", 1), ("second", 2), ("third", 3)] {
        let layer = vec![fill; 7 << 20];
        assert_eq!(small.push(&layer).status, 201, "{tag}");
        let described =
            |content: &[u8]| json!({ "mediaType": "a/b", "digest": digest(content), "size": content.len() });
        let image = json!({ "schemaVersion": 2, "mediaType": IMAGE, "config": described(b"{}"), "layers": [described(&layer)] });
        let image = image.to_string().into_bytes();
        let path = |reference: &str| format!("/v2/{REPOSITORY}/manifests/{reference}");
        assert_eq!(small.send("PUT", &path(tag), &[&format!("Content-Type: {IMAGE}")], &image).status, 201);
        assert_eq!(small.send("DELETE", &path(&digest(&image)), &[], b"").status, 202);
    }
    let listed = small.send("GET", &format!("/api/v1/deletions?repository={REPOSITORY}"), &[], b"").text();
    assert_eq!(["first", "second", "third"].map(|tag| listed.contains(tag)), [false, true, true], "{listed}");
}

#[test]
fn read_only_storage_is_503_until_it_can_be_written_again() {
    let Some(small) = Small::start() else { return };
    assert_eq!(small.push(b"{}").status, 201);
    assert_eq!(small.put_manifest("good", "").status, 201);
    // A filesystem with files open for writing, such as the catalog, cannot be made read-only here. That case is tested
    // below.
    let folders = ["uploads", "blobs"].map(|name| small.mount.join("registry").join(name));
    for folder in folders.iter().map(|folder| folder.to_str().unwrap()) {
        small.inside(&["mount", "--bind", folder, folder]);
        small.inside(&["mount", "-o", "remount,bind,ro", folder]);
    }
    for _ in 0..3 {
        let refused = small.push(b"some content");
        assert_eq!(refused.status, 503, "{}", refused.text());
        has_a_clear_body(&refused, "read-only");
        let started = small.send("POST", &format!("/v2/{REPOSITORY}/blobs/uploads/"), &[], b"");
        let chunk = small.send("PATCH", started.header("location"), &[], b"chunk");
        assert_eq!(chunk.status, 503, "{}", chunk.text());
        small.reads_go_on();
    }
    for folder in &folders {
        small.inside(&["umount", folder.to_str().unwrap()]);
    }
    assert_eq!(small.push(b"some content").status, 201, "without a restart");
    assert_eq!(small.put_manifest("after", "").status, 201);
}

/// The same with failpoints, at every step of a push. A step that fails results in an error and has no other effect.
#[test]
fn a_push_that_fails_at_any_step_leaves_nothing_and_can_be_repeated() {
    let mut core = StandaloneCore::new(PROGRAMS.gossamer, OPEN);
    let steps = [
        "upload.open",
        "upload.write",
        "upload.sync",
        "publish.rename",
        "publish.folder",
        "publish.sync-folder",
        "publish.link",
        "commit.begin",
        "commit.change",
        "commit.commit",
    ];
    for (step, (act, status)) in steps
        .iter()
        .flat_map(|step| [("full", 507), ("read-only", 503), ("broken", 500)].map(|act| (step, act)))
    {
        assert!(core.start_with_failpoint(Some(&format!("{step}:1:{act}"))));
        let content = format!("{step} {act}").into_bytes();
        let path = format!("/v2/{REPOSITORY}/blobs/uploads/?digest={}", digest(&content));
        let push = || core.send("POST", &path, &[], &content);
        let blob = format!("/v2/{REPOSITORY}/blobs/{}", digest(&content));
        let first = push();
        // Some steps are needed only once: an existing folder is not created again.
        if *step != "publish.folder" || first.status != 201 {
            assert_eq!(first.status, status, "{step} {act}: {}", first.text());
            let visible = core.send("GET", &blob, &[], b"");
            assert_eq!(visible.status, 404, "{step} {act}");
        }
        assert_eq!(push().status, 201, "{step} {act}, again");
        assert_eq!(core.send("GET", &blob, &[], b"").body, content);
        assert_eq!(
            std::fs::read_dir(core.data().join("registry/uploads")).unwrap().count(),
            0,
            "{step} {act}"
        );
        core.kill();
    }
}
