//! Comparisons are shared by all who wait for them, and remain valid only if they proved something.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, State};
use axum::http::Request;
use axum::routing::get;
use futures::future::join_all;
use gossamer_oci::{Digest, RepositoryName, Tag};
use rusqlite::Connection;
use tower::ServiceExt as _;

use super::{Difference, Knowledge, LOOKS_MAX, Reconciler};
use crate::testing::{InProcess, Registry};
use crate::{Context, Plugin, PluginError};

/// Learns nothing, and finds something to correct in `restless` however often it is compared.
#[derive(Clone, Debug, Default)]
struct Forgetful(Arc<AtomicUsize>);

impl Knowledge for Forgetful {
    fn tags(
        _: &Connection,
        _: &RepositoryName,
        _: Option<&Tag>,
        _: Option<&Tag>,
    ) -> rusqlite::Result<BTreeMap<Tag, Digest>> {
        Ok(BTreeMap::new())
    }

    async fn correct(&self, name: &RepositoryName, _: Vec<Difference>) -> Result<usize, PluginError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(usize::from(name.as_str().contains("restless")))
    }
}

#[derive(Debug)]
struct Asked {
    in_step: Reconciler<Forgetful>,
    looks: Forgetful,
}

impl Plugin for Asked {
    const NAME: &'static str = "asked";
    const VERSION: &'static str = "0.1.0";

    async fn start(context: Context) -> Result<Self, PluginError> {
        let looks = Forgetful::default();
        Ok(Self { in_step: Reconciler::new(context, looks.clone()), looks })
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new().route("/{repository}", get(reach)).with_state(self)
    }
}

/// Whether the repository is in step, and how often it has been compared so far.
async fn reach(State(plugin): State<Arc<Asked>>, Path(repository): Path<String>) -> String {
    let name = format!("artifacts/asked/{repository}/files").parse().unwrap();
    let reached = plugin.in_step.reach(&[&name]).await.unwrap();
    format!("{reached} {}", plugin.looks.0.load(Ordering::Relaxed))
}

async fn ask(process: &InProcess, repository: &str) -> String {
    let request = Request::get(format!("/{repository}")).body(Body::empty()).unwrap();
    let answer = process.service().oneshot(request).await.unwrap();
    String::from_utf8(to_bytes(answer.into_body(), 100).await.unwrap().to_vec()).unwrap()
}

#[tokio::test]
async fn who_asks_meanwhile_waits_for_the_comparison_that_runs() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::default());
    registry.keep_untold("artifacts/asked/still/files", "t", manifest());
    let process = InProcess::start::<Asked>(directory.path(), registry.router()).await.unwrap();
    let answers = join_all((0..20).map(|_| ask(&process, "still"))).await;
    assert!(answers.iter().all(|answer| answer == "true 1"), "{answers:?}");
}

#[tokio::test]
async fn what_never_comes_to_rest_is_not_taken_to_be_in_step() {
    let (directory, registry) = (tempfile::tempdir().unwrap(), Registry::default());
    registry.keep_untold("artifacts/asked/restless/files", "t", manifest());
    let process = InProcess::start::<Asked>(directory.path(), registry.router()).await.unwrap();
    for round in 1..3 {
        assert_eq!(ask(&process, "restless").await, format!("false {}", round * LOOKS_MAX));
    }
}

fn manifest() -> String {
    let digest = Digest::sha256(b"");
    format!(
        r#"{{"schemaVersion":2,"config":{{"mediaType":"a/b","digest":"{digest}","size":0}},"layers":[]}}"#
    )
}
