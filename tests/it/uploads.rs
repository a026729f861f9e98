//! Uploads from the view of clients: they survive their core, belong to one user, expire, and are limited in number.

use gossamer_tests::oci::digest;
use gossamer_tests::standalone::{OPEN, StandaloneCore};
use gossamer_tests::wait;

use crate::PROGRAMS;

fn core(settings: &str) -> StandaloneCore {
    let mut core = StandaloneCore::new(PROGRAMS.gossamer, &format!("{OPEN}{settings}"));
    core.start();
    core
}

fn start(core: &StandaloneCore, headers: &[&str]) -> String {
    let started = core.send("POST", "/v2/team/app/blobs/uploads/", headers, b"");
    assert_eq!(started.status, 202, "{}", started.text());
    started.header("location").to_owned()
}

#[test]
fn an_upload_continues_at_its_exact_offset_after_its_core_died() {
    for announced in ["sha256", "sha512"] {
        let mut core = core("");
        let path = format!("/v2/team/app/blobs/uploads/?digest-algorithm={announced}");
        let location = core.send("POST", &path, &[], b"").header("location").to_owned();
        let content: Vec<u8> = (0..700_000_u32).map(|number| (number % 241) as u8).collect();
        let mut sent = 0;
        for size in [0_usize, 1_000, 300_000, 5] {
            if size > 0 {
                let range = format!("Content-Range: {sent}-{}", sent + size - 1);
                let patched = core.send("PATCH", &location, &[&range], &content[sent..sent + size]);
                assert_eq!(patched.status, 202, "{}", patched.text());
                sent += size;
            }
            core.kill();
            core.start();
            let status = core.send("GET", &location, &[], b"");
            assert_eq!((status.status, status.header("range")), (204, &*format!("0-{}", sent.max(1) - 1)));
            if sent > 0 {
                let gap = format!("Content-Range: {}-{}", sent + 1, sent + 3);
                assert_eq!(core.send("PATCH", &location, &[&gap], b"xyz").status, 416);
            }
        }
        let digest = digest(&content);
        let put = format!("{location}?digest={digest}");
        assert_eq!(core.send("PUT", &put, &[], &content[sent..]).status, 201);
        assert_eq!(core.send("GET", &format!("/v2/team/app/blobs/{digest}"), &[], b"").body, content);
        assert_eq!(core.send("GET", &location, &[], b"").status, 404);
    }
}

#[test]
fn an_upload_belongs_to_the_user_who_started_it_even_after_a_restart() {
    let mut core = core("");
    let token = std::fs::read_to_string(core.data().join("admin.token")).unwrap();
    let admin = format!("Authorization: Bearer {}", token.trim());
    let (mine, nobodys) = (start(&core, &[&admin]), start(&core, &[]));
    assert_eq!(core.send("PATCH", &mine, &[&admin], b"mine").status, 202);
    for restarted in [false, true] {
        if restarted {
            core.kill();
            core.start();
        }
        for (method, body) in [("GET", &b""[..]), ("PATCH", b"not"), ("PUT", b""), ("DELETE", b"")] {
            let path = |location: &str| format!("{location}?digest={}", digest(b"mine"));
            assert_eq!(core.send(method, &path(&mine), &[], body).status, 404, "{method} as nobody");
            assert_eq!(core.send(method, &path(&nobodys), &[&admin], body).status, 404, "{method} as admin");
            let elsewhere = path(&mine).replace("/team/app/", "/team/other/");
            assert_eq!(core.send(method, &elsewhere, &[&admin], body).status, 404, "{method} elsewhere");
        }
        assert_eq!(core.send("GET", &mine, &[&admin], b"").header("range"), "0-3");
    }
    assert_eq!(core.send("DELETE", &nobodys, &[], b"").status, 204);
}

#[test]
fn one_client_cannot_use_up_the_uploads_of_all() {
    let core = core("registry.limits.uploads_per_principal_max = 3\nregistry.limits.uploads_max = 4\n");
    let token = std::fs::read_to_string(core.data().join("admin.token")).unwrap();
    let admin = format!("Authorization: Bearer {}", token.trim());
    for _ in 0..3 {
        start(&core, &[]);
    }
    let refused = core.send("POST", "/v2/team/app/blobs/uploads/", &[], b"");
    assert_eq!((refused.status, refused.header("retry-after")), (429, "30"));
    let last = start(&core, &[&admin]);
    let refused = core.send("POST", "/v2/team/app/blobs/uploads/", &[&admin], b"");
    assert_eq!(refused.status, 429, "all together");
    assert_eq!(core.send("DELETE", &last, &[&admin], b"").status, 204);
    start(&core, &[&admin]);
}

#[test]
fn an_idle_upload_expires_and_makes_room() {
    let core =
        core("registry.limits.uploads_per_principal_max = 1\nregistry.limits.upload_idle_seconds = 3\n");
    let abandoned = start(&core, &[]);
    assert_eq!(core.send("PATCH", &abandoned, &[], b"some").status, 202);
    wait::blocking("the upload ends", || wait::equal(core.send("GET", &abandoned, &[], b"").status, 404));
    start(&core, &[]);
    // The file is removed after the upload has ended.
    let files = || std::fs::read_dir(core.data().join("registry/uploads")).unwrap().count();
    wait::blocking("its bytes are removed", || wait::equal(files(), 0));
}
