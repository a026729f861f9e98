//! Stages the files besides packages and metadata, and keeps those of which the upstream does not say that they are gone.

use std::collections::BTreeMap;

use gossamer_sdk::PluginError;
use gossamer_sdk::sync::Staging;

use super::{Kind, SyncRun, title};
use crate::mirror::download::Wanted;
use crate::mirror::location::Location;
use crate::mirror::tree::{EXTRA_FILES, TREEINFO, Tree};

impl SyncRun<'_> {
    /// Returns the files that stay because a server that may have them is down, each with its error.
    pub(super) async fn stage_tree(&self, staging: &Staging) -> Result<Vec<(String, String)>, PluginError> {
        let mut published = Vec::new();
        for entry in staging.published().await? {
            let entry = entry?;
            let name = title(&entry).to_owned();
            published.extend((!name.ends_with(".rpm")).then_some((entry.tag, name)));
        }
        let mut undecided = BTreeMap::new();
        for (_, name) in &published {
            undecided.extend(self.upstream.locate(name).await.err().map(|error| (name, error)));
        }
        let mut tree = self.tree().await?;
        // The page that has linked to a key may be another one now.
        published.iter().for_each(|(_, name)| tree.add_key(name));
        let demanded = &self.plan.properties.extra_files;
        tree.0.extend(demanded.iter().map(|path| (path.clone(), None)));
        for (path, checksum) in &tree.0 {
            // Many mirrors leave out the large images that the tree names.
            if self.upstream.has(path).await? || demanded.contains(path) {
                let wanted =
                    Wanted { location: &Location::known(path), checksum: checksum.as_ref(), size: None };
                self.stage(staging, path, wanted, Kind::File).await?;
            }
        }
        let mut kept = Vec::new();
        let mut is_list_unreadable = false;
        for (tag, name) in &published {
            let is_list = TREEINFO.contains(&name.as_str()) || name == EXTRA_FILES;
            if !(is_list || tree.0.contains_key(name)) || staging.is_wanted(tag)? {
                continue;
            }
            if let Some(status) = self.upstream.refusal(name).await? {
                let content = if status.is_success() { ", but not with this file" } else { "" };
                self.skip(staging, tag, name, &format!("the upstream answered {status}{content}"))?;
            } else if let Some(error) = undecided.get(name) {
                staging.keep(tag)?;
                kept.push((name.clone(), error.to_string()));
            }
            is_list_unreadable |= is_list && staging.is_wanted(tag)?;
        }
        for (tag, _) in &published {
            if is_list_unreadable && !staging.is_wanted(tag)? {
                staging.keep(tag)?;
            }
        }
        Ok(kept)
    }

    async fn tree(&self) -> Result<Tree, PluginError> {
        let text = |content: Option<bytes::Bytes>| {
            gossamer_sdk::text::lossy(&content.unwrap_or_default()).into_owned()
        };
        let mut tree = Tree::default();
        for name in TREEINFO {
            tree.add_treeinfo(name, &text(self.upstream.optional(name).await?));
        }
        tree.add_extra_files(&text(self.upstream.optional(EXTRA_FILES).await?));
        tree.add_keys(&text(self.upstream.page().await));
        Ok(tree)
    }
}
