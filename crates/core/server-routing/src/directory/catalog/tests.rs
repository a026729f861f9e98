//! Tests of the records of plugins in a real catalog.

use tempfile::TempDir;

use super::super::cache::tests::kept;
use super::super::record::Existing;
use super::super::roster::Since;
use super::*;
use crate::plans::PlanTable;

async fn registry() -> (Registry, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (gossamer_registry::Config::new(directory.path()).open().await.unwrap(), directory)
}

fn routed(plugins: impl IntoIterator<Item = String>) -> Records {
    let kept: Vec<_> = plugins.into_iter().map(|plugin| kept(&plugin)).collect();
    let mut existing = Existing::default();
    existing.follow(&kept, &PlanTable::default(), Since::default());
    existing.records(&kept, &PlanTable::default())
}

async fn put(registry: &Registry, key: &str, record: &str) {
    let row =
        CredentialRow { key: key.into(), owner: String::new(), record: record.into(), expires: u64::MAX };
    registry.change_credential(CredentialChange::Put(row)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn all_that_is_recorded_is_loaded_and_no_row_of_another_kind() {
    let (registry, _directory) = registry().await;
    let records = routed((0..=PAGE_ROWS).map(|number| format!("p{number}")));
    Recorder::new(registry.clone(), watch::channel(records.clone()).1).record().await.unwrap();
    put(&registry, "token/a", "{}").await;
    assert_eq!(load(&registry).await.unwrap(), records);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_record_names_its_plugin_until_it_is_replaced() {
    let (registry, _directory) = registry().await;
    put(&registry, "plugin/yum", "{").await;
    assert_eq!(load(&registry).await.unwrap(), [("yum".parse().unwrap(), Record::name_only())].into());

    let records = routed(["yum".to_owned()]);
    Recorder::new(registry.clone(), watch::channel(records.clone()).1).record().await.unwrap();
    assert_eq!(load(&registry).await.unwrap(), records);
}
