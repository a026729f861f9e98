//! Stores many blobs or images with one request, or one by one where the cores cannot do that.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::files::{Commit, FACTS, Facts, PATH, PutFile, blobs};
use gossamer_oci::{Descriptor, RepositoryName, Tag};

use super::copy::may_succeed_singly;
use super::{ClientError, Image, Precondition, RegistryClient};
use crate::layout::TITLE;

/// Enough for the core to commit them in groups.
const PUSHES_AT_ONCE: usize = 32;

impl RegistryClient {
    pub(crate) async fn put_blobs(
        &self,
        repository: &RepositoryName,
        contents: &[Bytes],
    ) -> Result<(), ClientError> {
        let path = format!("{PATH}{repository}?blobs=true");
        for contents in contents.chunks(Commit::CHANGES_MAX) {
            match self.post_bytes::<()>(&path, blobs::encode(contents).into()).await {
                Ok(_) => continue,
                Err(error) if may_succeed_singly(&error) => {}
                Err(error) => return Err(error),
            }
            let puts = contents.iter().map(|content| self.put_blob(repository, content.clone()));
            let puts = stream::iter(puts).buffer_unordered(PUSHES_AT_ONCE).map_ok(drop).boxed();
            puts.try_collect::<()>().await?;
        }
        Ok(())
    }

    /// The tags must differ. After an error, some of them may be set.
    pub(crate) async fn put_images(
        &self,
        repository: &RepositoryName,
        images: &[(Tag, Image)],
    ) -> Result<(), ClientError> {
        for images in images.chunks(Commit::CHANGES_MAX) {
            if let Some(commit) = commit_of(images) {
                match self.commit_files(repository, &commit).await {
                    Ok(_) => continue,
                    Err(error) if may_succeed_singly(&error) => {}
                    Err(error) => return Err(error),
                }
            }
            self.put_blob(repository, Bytes::new()).await?; // the config
            let puts = images
                .iter()
                .map(|(tag, image)| self.set_tag(repository, tag, image, Precondition::Anything));
            let puts = stream::iter(puts).buffer_unordered(PUSHES_AT_ONCE).map_ok(drop).boxed();
            puts.try_collect::<()>().await?;
        }
        Ok(())
    }
}

/// The commit that creates exactly these manifests, if all are plain files of one type.
fn commit_of(images: &[(Tag, Image)]) -> Option<Commit> {
    let artifact_type = &images.first()?.1.config_media_type;
    images.iter().try_fold(Commit::new(artifact_type.clone()), |commit, (tag, image)| {
        let put = put_of(tag, &image.layers, &image.annotations)?;
        (image.config_media_type == *artifact_type).then(|| commit.with(put))
    })
}

/// The put whose manifest has these layers and annotations.
pub(crate) fn put_of(
    tag: &Tag,
    layers: &[Descriptor],
    annotations: &BTreeMap<String, String>,
) -> Option<PutFile> {
    let [layer] = layers else { return None };
    let mut put = PutFile::new(layer.annotations.get(TITLE)?.parse().ok()?, layer.digest, layer.size);
    put.media_type = Some(layer.media_type.clone());
    put.annotations.clone_from(annotations);
    put.tag = Some(tag.clone());
    put.facts = layer
        .annotations
        .get(FACTS)
        .and_then(|text| text.parse().ok().filter(|facts: &Facts| facts.as_str() == text));
    let known_annotations = 1 + usize::from(put.facts.is_some());
    (layer.annotations.len() == known_annotations && layer.artifact_type.is_none()).then_some(put)
}

#[cfg(test)]
mod tests {
    use gossamer_oci::Digest;
    use gossamer_oci::files::Change;

    use super::*;

    #[test]
    fn a_commit_creates_the_manifest_that_a_push_would() {
        let plain = Image::of_file(("a/b", "c/d"), "x/ü", (Digest::sha256(b"1"), 1)).unwrap();
        let mut with_facts = plain.clone();
        with_facts.layers[0].annotations.insert(FACTS.to_owned(), r#"{"a": 1}"#.to_owned());
        for image in [with_facts, plain.clone(), plain.annotated("key", "\"value\"")] {
            let commit = commit_of(&[("tag".parse().unwrap(), image.clone())]).unwrap();
            let Change::Put(put) = &commit.changes[0] else { panic!("{commit:?}") };
            assert_eq!(commit.manifest(put).unwrap(), image.manifest());
        }
    }
}
