//! What a `Staging` finds again, drops and publishes.

use std::sync::Arc;

use super::*;
use crate::Plugin;
use crate::testing::{InProcess, Registry};

/// Only a plugin has a context.
struct Checks;

impl Plugin for Checks {
    const NAME: &'static str = "checks";
    const VERSION: &'static str = "0.1.0";

    async fn start(context: Context) -> Result<Self, PluginError> {
        let target = "artifacts/checks/a".parse()?;
        let tags: Vec<Tag> = (1..20).map(|number| format!("t{number}").parse().unwrap()).collect();
        let staging = Staging::new(&context, &target)?;
        let blob = context.registry.put_blob(staging.repository(), "1".into()).await?;
        let image = |tag: &Tag, version: &str| {
            Image::of_file(("a/b", "c/d"), tag.as_str(), (blob, 1)).unwrap().annotated("v", version)
        };
        assert!(staging.wants(&tags[0], |_| true).await? && staging.wants(&tags[1], |_| true).await?);
        staging.put(&tags[0], &image(&tags[0], "1")).await?;
        assert!(!staging.wants(&tags[0], |_| true).await?);
        staging.publish().await?;
        assert_eq!(context.registry.digests(&target, None).await?.len(), 1);

        for version in ["2", "3"] {
            let staging = Staging::new(&context, &target)?;
            for tag in &tags {
                staging.add(tag.clone(), image(tag, version)).await?;
            }
            staging.drop_outdated().await?;
            assert_eq!(
                context.registry.digests(staging.repository(), None).await?.len(),
                2,
                "a tag and a pack"
            );
            let next = Staging::new(&context, &target)?;
            for tag in &tags {
                assert!(!next.wants(tag, |manifest| manifest.annotations()["v"] == version).await?);
            }
        }
        Ok(Self)
    }

    fn router(self: Arc<Self>) -> axum::Router {
        axum::Router::new()
    }
}

#[tokio::test]
async fn what_was_put_is_published_and_only_its_newest_version_stays_staged() {
    let directory = tempfile::tempdir().unwrap();
    InProcess::start::<Checks>(directory.path(), Registry::default().router()).await.unwrap().stop().await;
}
