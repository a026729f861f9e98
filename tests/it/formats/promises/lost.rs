//! Content that the store has lost comes back: by an upload, from an upstream, and from a backup.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::{oci, tool};
use reqwest::Method;
use serde_json::json;

use super::repository::{Answer, Repository};
use super::{Difference, start_instance};

pub(super) async fn content_comes_back(repository: Repository<'_>) {
    an_upload_brings_it_back(repository).await;
    repair_names_it_and_copies_it_from_a_backup(repository).await;
    if ["apt", "pypi"].contains(&repository.format.name) {
        a_stored_index_is_made_anew(repository).await;
    }
    if repository.format.name == "yum" {
        rpm_metadata_is_made_anew(repository).await;
    }
    if !repository.differs(Difference::HasBeskarsApi) {
        a_fetched_file_is_fetched_again(repository.beside("lost-cache")).await;
    }
}

async fn an_upload_brings_it_back(repository: Repository<'_>) {
    repository.upload(1, "lost").await.ok();
    std::fs::remove_file(blob(repository.mesh, &repository.content(1, "lost"))).unwrap();
    assert!(!repository.download(1).await.status.is_success());
    repository.upload(1, "lost").await.ok();
    assert!(repository.serves(1, "lost").await);
}

async fn repair_names_it_and_copies_it_from_a_backup(repository: Repository<'_>) {
    let mesh = repository.mesh;
    let run = |words: &str, code| {
        let output = tool::output(mesh.command().args(words.split(' ')).current_dir(mesh.path("")));
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    repository.upload(2, "lost").await.ok();
    run("backup saved --config core.toml", 0);
    let content = repository.content(2, "lost");
    std::fs::write(blob(mesh, &content), vec![0; content.len()]).unwrap();
    let said = run("repair", 6);
    assert!(
        said.contains(&format!("  {}/lost ", repository.format.name)) && said.contains("1.2.0"),
        "{said}"
    );
    assert!(run("doctor", 6).contains("blobs-lost"));
    assert!(run("repair --from saved", 0).contains(&format!("repaired: {}", oci::digest(&content))));
    assert!(repository.serves(2, "lost").await);
    run("repair --dry-run", 0);

    // No download has met this loss.
    std::fs::remove_file(blob(mesh, &content)).unwrap();
    assert!(run("repair --from saved", 0).contains(&format!("repaired: {}", oci::digest(&content))));
}

async fn a_stored_index_is_made_anew(repository: Repository<'_>) {
    let index = Answer::to(repository.request(Method::GET, repository.format.index)).await;
    std::fs::remove_file(blob(repository.mesh, index.ok())).unwrap();
    repository.upload(1, "lost").await.ok();
    assert_eq!(repository.listed().await, [1, 2]);
}

async fn rpm_metadata_is_made_anew(repository: Repository<'_>) {
    let get = async |path: &str| Answer::to(repository.request(Method::GET, path)).await;
    let lose = async |path: &str| {
        std::fs::remove_file(blob(repository.mesh, get(path).await.ok())).unwrap();
        let arguments = ["repair", "--config", "core.toml"];
        tool::output(repository.mesh.command().args(arguments).current_dir(repository.mesh.path("")));
    };
    let index = repository.format.index;
    let list = (repository.format.list_in_index)(&String::from_utf8_lossy(get(index).await.ok())).unwrap();
    lose(&list).await;
    repository.upload(3, "lost").await.ok();
    lose(index).await;
    repository.mesh.until("the index is back", async || get(index).await.status.is_success()).await;
    assert_eq!(repository.listed().await, [1, 2, 3]);
}

/// The upstream has a core of its own, or it would lose the same blob.
async fn a_fetched_file_is_fetched_again(cache: Repository<'_>) {
    let mut other = crate::core().await;
    start_instance(&mut other, cache.format, "first").await;
    let upstream = Repository { mesh: &other, ..cache };
    upstream.upload(3, "lost").await.ok();
    cache.follow(upstream, json!({})).await.ok();
    assert_eq!(cache.listed().await, [3]);
    assert!(cache.serves(3, "lost").await);
    let file = blob(cache.mesh, &cache.content(3, "lost"));
    cache.mesh.until("it is stored", async || cache.announced("fetched").await == [3]).await;
    std::fs::remove_file(&file).unwrap();
    assert!(cache.serves(3, "lost").await);
    cache.mesh.until("it is stored again", async || file.exists()).await;

    std::fs::remove_file(&file).unwrap();
    let repair = ["repair", "--config", "core.toml"];
    tool::output(cache.mesh.command().args(repair).current_dir(cache.mesh.path("")));
    cache.mesh.until("the command has had it fetched", async || file.exists()).await;
}

fn blob(mesh: &TestMesh, content: &[u8]) -> std::path::PathBuf {
    let digest = oci::digest(content);
    let hex = digest.trim_start_matches("sha256:");
    mesh.path(format!("core/registry/blobs/sha256/{}/{hex}", &hex[..2]))
}
