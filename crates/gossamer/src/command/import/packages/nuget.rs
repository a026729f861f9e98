//! Publishes a NuGet package, and unlists it if the source has.

use gossamer_plugin_packages::Nuget;
use reqwest::Method;

use super::comparison::indexes::Side;
use super::inventory::Asset;
use super::paths;
use super::plan::Format;
use super::upload::Uploader;
use crate::command::import::copy::Outcome;

impl Uploader<'_> {
    pub(super) async fn nupkg(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let file = Format::Nuget.locate(&asset.path);
        // Asked first, so that an outage leaves no package listed that should not be.
        let is_unlisted = match &file {
            Some(file) if self.is_copying() => {
                self.indexes.read(Side::Source, self.repository, file).await?.is_yanked(file)
            }
            Some(_) | None => None,
        };
        let usual = paths::nuget_name(&asset.path);
        let outcome = self.inspected(asset, &Nuget, (Method::PUT, "v3/package"), &usual).await?;
        if is_unlisted.is_none() && outcome == Outcome::Copied {
            eprintln!(
                "Warning: the source does not say whether {:?} is listed, so it is listed here",
                asset.path
            );
        }
        if let Some(file) = file
            && is_unlisted == Some(true)
            && outcome != Outcome::Kept
        {
            let path = format!("v3/package/{}/{}", file.package, file.version);
            self.api.send(self.request(Method::DELETE, &path)).await?;
        }
        Ok(outcome)
    }
}
