//! The guards' questions to formats. No policy routes them, and no user is behind them.

use std::sync::Arc;
use std::time::Duration;

use axum::body::to_bytes;
use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_guards::GuardSet;
use gossamer_guards::calls::BYTES_MAX;
use gossamer_oci::{PluginName, RepositoryName};
use gossamer_server_routing::directory::Instance;
use gossamer_server_routing::proxy::InstanceHealth;
use http::header::CONTENT_TYPE;
use http::{Request, StatusCode, Version};
use tokio::time::timeout;

use super::Gateway;
use crate::admission::guards::{Formats, Guards};
use crate::responses::problem::Problem;

/// A client waits meanwhile.
const ANSWER_MAX: Duration = Duration::from_secs(5);
const ATTEMPTS_MAX: usize = 3;

impl Formats for Gateway {
    fn members_of<'a>(
        &'a self,
        repository: &'a RepositoryName,
    ) -> BoxFuture<'a, Result<Vec<RepositoryName>, Problem>> {
        Box::pin(std::future::ready(self.member_names(repository)))
    }

    fn ask<'a>(
        &'a self,
        format: &'a PluginName,
        path: &'static str,
        query: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(self.query_plugin(format, path, query))
    }
}

impl Gateway {
    pub fn guards(self: &Arc<Self>, in_force: impl Fn() -> Arc<GuardSet> + Send + Sync + 'static) -> Guards {
        let formats: Arc<dyn Formats> = Arc::<Self>::clone(self);
        Guards::new(&self.registry, &self.access, &self.directory, &formats, in_force)
    }

    async fn query_plugin(&self, plugin: &PluginName, path: &str, json: Bytes) -> Result<Bytes, String> {
        let mut instances = self.directory.snapshot().instances(plugin).to_vec();
        // During an upgrade, only the newer ones may have the call.
        instances.sort_by_cached_key(|it| {
            (matches!(self.proxy.standing(it), InstanceHealth::Well), it.version.clone())
        });
        let mut failure = None;
        let mut is_unknown = false;
        for instance in instances.iter().rev().take(ATTEMPTS_MAX) {
            let answer = timeout(ANSWER_MAX, self.query_instance(instance, path, json.clone())).await;
            let cause = match answer.ok().flatten() {
                Some((StatusCode::OK, body)) => return Ok(body),
                Some((StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED, _)) => {
                    is_unknown = true;
                    continue;
                }
                Some((status, body)) => {
                    format!("it answers {status}: {:.200}", String::from_utf8_lossy(&body))
                }
                None => "it does not answer".to_owned(),
            };
            failure = Some(cause);
        }
        match failure {
            None if is_unknown => Ok(Bytes::new()),
            failure => Err(failure.unwrap_or_else(|| "it is not running".to_owned())),
        }
    }

    async fn query_instance(
        &self,
        instance: &Instance,
        path: &str,
        json: Bytes,
    ) -> Option<(StatusCode, Bytes)> {
        let pass = self.proxy.enter(&instance.plugin).await.ok()?;
        let request = Request::post(format!("https://core.invalid{path}")).version(Version::HTTP_2);
        let request = request.header(CONTENT_TYPE, "application/json").body(json.into()).ok()?;
        let answer = self.proxy.stream(instance, request, &pass).await.ok()?;
        Some((answer.status(), to_bytes(answer.into_body(), BYTES_MAX).await.ok()?))
    }
}
