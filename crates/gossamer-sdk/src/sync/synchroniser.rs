//! Hides the type of a synchroniser and of its plans, so that the scheduler is compiled once for all formats.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{Progress, Synchroniser};
use crate::beskar::ApiError;
use crate::layout::{AnyRepository, Repository};
use crate::{Digest, Document, PluginError};

/// A plan together with the synchroniser that carries it out, and the repository that it is for.
pub(super) type AnyPlan =
    Box<dyn FnOnce(Arc<Progress>) -> BoxFuture<'static, Result<(), PluginError>> + Send>;

/// A [`Synchroniser`] of any type. It is only given repositories of its own layout.
pub(super) trait AnySynchroniser: Send + Sync {
    fn record(&self) -> Document;
    fn parse(&self, repository: &str) -> Option<AnyRepository>;
    fn schedule(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<Option<(Digest, u64)>, ApiError>>;
    fn plan(self: Arc<Self>, repository: &AnyRepository) -> BoxFuture<'static, Result<AnyPlan, ApiError>>;
}

impl<S: Synchroniser> AnySynchroniser for S {
    fn record(&self) -> Document {
        S::RECORD
    }

    fn parse(&self, repository: &str) -> Option<AnyRepository> {
        AnyRepository::parse::<S::Layout>(repository).ok()
    }

    fn schedule(&self, repository: &AnyRepository) -> BoxFuture<'_, Result<Option<(Digest, u64)>, ApiError>> {
        let repository = repository.typed();
        Box::pin(async move { Synchroniser::schedule(self, &repository).await })
    }

    fn plan(self: Arc<Self>, repository: &AnyRepository) -> BoxFuture<'static, Result<AnyPlan, ApiError>> {
        let repository = repository.typed();
        Box::pin(async move {
            let plan = Synchroniser::plan(&*self, &repository).await?;
            Ok(erase_plan(self, repository, plan))
        })
    }
}

pub(super) fn erase_plan<S: Synchroniser>(
    synchroniser: Arc<S>,
    repository: Repository<S::Layout>,
    plan: S::Plan,
) -> AnyPlan {
    Box::new(move |progress| Box::pin(async move { synchroniser.run(&repository, plan, &progress).await }))
}
