//! Seeded histories of commits, pushes, an older core, collections, restarts, restores and kills. After each, the table
//! equals the manifests.

#[path = "../../../../../../tests/seeds.rs"]
mod seeds;

use std::collections::{BTreeMap, HashMap};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

use super::*;
use crate::backup::{Attachments, Snapshot};
use crate::testing::{is_shared, share};
use crate::{Page, ProgressCallback, blocking};

/// Tells the process that is killed where to write.
const STORES: &str = "GOSSAMER_TEST_FILES_STORES";

const REPOSITORIES: [&str; 2] = ["team/a", "b"];

/// The content of each file, by repository and name.
type Model = BTreeMap<(&'static str, String), String>;

#[derive(Clone, Debug)]
enum Step {
    /// Each file with its content, or none to delete it.
    Commit(BTreeMap<String, Option<String>>),
    Push(String, String),
    OlderCore(String, String),
    DeleteTag(String),
    DeleteManifest(String),
    DeleteRepository,
    ListSlice,
    Check,
    Collect,
    Restart,
    BackUp,
    Restore,
}

fn steps(seed: u8, count: usize) -> Vec<(&'static str, Step)> {
    let (file, content) = ("[pq]/[123]", "[xyz]");
    let step = prop_oneof![
        8 => prop::collection::btree_map(file, prop::option::weighted(0.7, content), 1..4).prop_map(Step::Commit),
        3 => (file, content).prop_map(|(file, content)| Step::Push(file, content)),
        5 => (file, content).prop_map(|(file, content)| Step::OlderCore(file, content)),
        2 => file.prop_map(Step::DeleteTag),
        2 => file.prop_map(Step::DeleteManifest),
        1 => Just(Step::DeleteRepository),
        1 => Just(Step::ListSlice),
        6 => Just(Step::Check),
        1 => Just(Step::Collect),
        1 => Just(Step::Restart),
        1 => Just(Step::BackUp),
        1 => Just(Step::Restore),
    ];
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
    let mut runner = TestRunner::new_with_rng(ProptestConfig::default(), random);
    prop::collection::vec((prop::sample::select(&REPOSITORIES[..]), step), count)
        .new_tree(&mut runner)
        .unwrap()
        .current()
}

fn configure(config: &mut Config) {
    at_once(config);
    let quota = |below: Option<&str>| Quota {
        below: below.map(name),
        bytes: Some(1 << 30),
        manifests: None,
        tags: None,
    };
    config.quotas = vec![quota(None), quota(Some("team"))];
    config.limits.index_bytes_max = 0; // it would not see what the older core writes to SQLite
}

/// Carries out a step that needs nothing but the registry.
async fn change(fixture: &Fixture, model: &mut Model, repository: &'static str, step: Step) {
    let registry = &fixture.registry;
    match step {
        Step::Commit(files) => {
            let mut writes = Vec::new();
            for (file, content) in files {
                model.remove(&(repository, file.clone()));
                writes.push(content.as_ref().map_or_else(|| delete(&file), |content| put(&file, content)));
                if let Some(content) = content {
                    fixture.blob(repository, content.as_bytes()).await;
                    model.insert((repository, file), content);
                }
            }
            fixture.commit(repository, writes).await.unwrap();
        }
        Step::Push(file, content) => {
            fixture.blob(repository, b"").await;
            fixture.blob(repository, content.as_bytes()).await;
            let manifest =
                serde_json::from_slice(&put(&file, &content).put.unwrap().manifest.content).unwrap();
            fixture.put(repository, tag(&file).as_str(), IMAGE, &manifest).await.unwrap();
            model.insert((repository, file), content);
        }
        Step::OlderCore(file, content) => {
            fixture.put_as_older_core(repository, &file, &content).await;
            model.insert((repository, file), content);
        }
        Step::DeleteTag(file) => {
            let deleted = registry.delete_tag(&name(repository), &tag(&file), author()).await;
            assert_eq!(deleted.is_ok(), model.remove(&(repository, file)).is_some());
        }
        Step::DeleteManifest(file) => {
            let Some(content) = model.remove(&(repository, file.clone())) else { return };
            let digest = put(&file, &content).manifest().unwrap();
            registry.delete_manifest(&name(repository), &digest, author()).await.unwrap();
        }
        Step::DeleteRepository => {
            let deleted = registry.delete_repository(&name(repository), author()).await;
            assert!(matches!(deleted, Ok(_) | Err(Error::NameUnknown(_))), "{deleted:?}");
            model.retain(|(other, _), _| *other != repository);
        }
        Step::ListSlice => drop(registry.list_slice(&name(repository)).await.unwrap()),
        Step::Collect => drop(registry.collect(false).await.unwrap()),
        Step::Check | Step::Restart | Step::BackUp | Step::Restore => {}
    }
}

/// Compares the lists with the model, and checks that no revision has stood for two states.
async fn check(fixture: &Fixture, model: &Model, revisions: &mut HashMap<String, Vec<(String, Digest)>>) {
    assert!(file_rows::mismatches(&*fixture.database()).unwrap().is_empty());
    for repository in REPOSITORIES {
        for (prefix, query) in [("", Query::default()), ("p/", of_package("p"))] {
            let list = fixture.registry.files(&name(repository), &query).await.unwrap();
            let listed: Vec<_> = list.files.iter().map(|file| (file.name.to_string(), file.digest)).collect();
            let expected =
                model.iter().filter(|((other, file), _)| *other == repository && file.starts_with(prefix));
            let expected =
                expected.map(|((_, file), content)| (file.clone(), Digest::sha256(content.as_bytes())));
            assert_eq!(listed, expected.collect::<Vec<_>>(), "{repository} {prefix}");
            let state =
                revisions.entry(format!("{repository} {prefix} {}", list.revision)).or_insert(listed.clone());
            assert_eq!(*state, listed);
            for file in list.files {
                fixture.registry.blob(&name(repository), &file.digest).await.unwrap();
            }
        }
    }
    check_totals(fixture);
}

fn check_totals(fixture: &Fixture) {
    let sum = |column| {
        format!(
            "{column} <> (SELECT coalesce(sum({column}), 0) FROM repositories WHERE name || '/' LIKE prefix || '%')"
        )
    };
    let sql =
        format!("SELECT count(*) FROM totals WHERE {}", ["bytes", "manifests", "tags"].map(sum).join(" OR "));
    assert_eq!(fixture.database().integer(&sql).unwrap(), 0);
}

async fn restore(backups: &std::path::Path) -> Fixture {
    let directory = tempfile::tempdir().unwrap();
    let mut config = Config::new(directory.path());
    if is_shared() {
        share(&mut config);
    }
    configure(&mut config);
    let snapshot = || Snapshot::open(backups, None).unwrap();
    blocking::in_place(|| snapshot().restore(&config, false, Arc::new(|_| {}), || Ok(())).unwrap());
    Fixture::over(config, directory).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_any_history_the_table_equals_the_manifests() {
    let quiet: ProgressCallback = Arc::new(|_| {});
    for seed in seeds::seeds(if is_shared() { 2 } else { 12 }) {
        println!("seed {seed}");
        let mut fixture = Fixture::with(configure).await;
        let mut model = Model::new();
        let mut revisions = HashMap::new();
        let mut backup = None;
        for (repository, step) in steps(seed.try_into().unwrap(), 80) {
            if let Step::Check = step {
                check(&fixture, &model, &mut revisions).await;
            } else if let Step::Restart = step {
                fixture = fixture.reopen().await;
            } else if let Step::BackUp = step {
                let backups = tempfile::tempdir().unwrap();
                let back_up =
                    || fixture.config().back_up(backups.path(), ("core", &Attachments::new()), None, &quiet);
                blocking::in_place(back_up).unwrap();
                backup = Some((backups, model.clone()));
            } else if let (Step::Restore, Some((backups, then))) = (&step, &backup) {
                fixture.close().await;
                fixture = restore(backups.path()).await;
                model.clone_from(then);
                // The stand-in for an older core appends no event, so this one begins the timeline.
                change(&fixture, &mut model, repository, Step::Push("q/restored".into(), "x".into())).await;
            } else {
                change(&fixture, &mut model, repository, step).await;
            }
        }
        check(&fixture, &model, &mut revisions).await;
        let verified = blocking::in_place(|| fixture.config().verify(&quiet)).unwrap();
        assert_eq!((verified.files, verified.wrong_file_lists), (model.len() as u64, Vec::new()));
    }
}

#[test]
fn after_a_kill_the_table_equals_the_manifests() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = Config::new(directory.path());
    if is_shared() {
        share(&mut config);
    }
    let stores = json!({
        "directory": config.directory,
        "postgres": config.postgres.as_ref().map(|postgres| json!({ "url": postgres.url })),
        "objects": config.objects.as_ref().map(|objects| json!({ "url": objects.url, "options": objects.options })),
    });
    for steps in [3, 11, 17, 29] {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["files::tests::model::change_until_killed", "--exact", "--ignored", "--nocapture"])
            .env(STORES, stores.to_string())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let mut done = lines.filter(|line| line.ends_with("done"));
        assert!(done.nth(steps).is_some(), "the process has ended by itself");
        child.kill().unwrap();
        child.wait().unwrap();
    }
    check_against_tags(config, directory);
}

#[tokio::main(flavor = "current_thread")]
async fn check_against_tags(config: Config, directory: tempfile::TempDir) {
    let fixture = Fixture::over(config, directory).await;
    assert!(file_rows::mismatches(&*fixture.database()).unwrap().is_empty());
    let mut files = 0;
    for repository in REPOSITORIES {
        let listed = fixture.listed(repository, Query::default()).await;
        let mut listed: Vec<_> = listed.into_iter().map(|file| (file.tag, file.manifest)).collect();
        listed.sort();
        assert_eq!(listed, fixture.registry.tag_digests(&name(repository), &Page::default()).await.unwrap());
        files += listed.len();
    }
    assert!(files > 0);
    check_totals(&fixture);
}

/// Writes for ever to the stores given in the environment; not a test of its own.
#[tokio::test]
#[ignore = "started and killed by another test"]
async fn change_until_killed() {
    let Ok(stores) = std::env::var(STORES) else { return };
    let mut config: Config = serde_json::from_str(&stores).unwrap();
    let directory = config.directory.clone();
    configure(&mut config);
    let fixture = Fixture::over(config, tempfile::tempdir_in(&directory).unwrap()).await;
    for (repository, step) in steps(0, 200).into_iter().cycle() {
        // What the last process has left is not known here.
        if !matches!(step, Step::DeleteTag(_) | Step::DeleteManifest(_) | Step::DeleteRepository) {
            change(&fixture, &mut Model::new(), repository, step).await;
            println!("done");
        }
    }
}
