//! `doctor` tells when cores do not have in force what their files say, or not the same.

use gossamer_tests::mesh::TestMesh;
use rustix::process::Signal;

use crate::PROGRAMS;

/// The findings about configurations. A busy machine causes others, which last for a minute.
const CAUSES: [&str; 5] =
    ["file-unusable", "reload-needed", "reload-failed", "restart-needed", "cores-differ"];

/// Waits until the first core has exactly these of the [`CAUSES`], and returns its findings as text.
async fn until_found(mesh: &TestMesh, causes: &[&str]) -> String {
    mesh.until(&format!("doctor finds {causes:?}"), async || {
        let diagnosis = mesh.api("/api/v1/doctor").await;
        let text = diagnosis["findings"].to_string();
        let found = CAUSES.into_iter().filter(|cause| text.contains(*cause));
        let is_complete = diagnosis["heard"] == 2 && found.eq(causes.iter().copied());
        if is_complete { Ok(text) } else { Err(text) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_follows_a_change_on_another_core_from_its_file_into_force() {
    let mut mesh = TestMesh::start(PROGRAMS).await;
    mesh.start_further_core("second").await;
    until_found(&mesh, &[]).await;
    let config = mesh.path("second.toml");
    let first = std::fs::read_to_string(&config).unwrap();

    std::fs::write(&config, format!("{first}policy = 'absent.rego'\n")).unwrap();
    until_found(&mesh, &["reload-needed"]).await;
    mesh.further_core("second").process.signal(Signal::HUP);
    assert!(until_found(&mesh, &["reload-failed"]).await.contains("absent.rego"));

    std::fs::write(&config, format!("grace_ms = 9000\n{first}token_days_max = 30\n")).unwrap();
    mesh.further_core("second").process.signal(Signal::HUP);
    let found = until_found(&mesh, &["restart-needed", "cores-differ"]).await;
    assert!(
        found.contains("grace_ms was added") && found.contains("access.token_days_max differs"),
        "{found}"
    );
    assert_eq!(mesh.get("/api/v1/shared-settings").await.status(), 404);
}
