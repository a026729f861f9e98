//! The calls for files: get, list and commit.

use axum::body::Body;
use bytes::Bytes;
use gossamer_events::Position;
use gossamer_oci::files::released::{self, Released, Selection};
use gossamer_oci::files::survey::{Survey, Surveyed};
use gossamer_oci::files::{Commit, Committed, File, List, Naming, PATH, PutFile, Query, Unmet};
use gossamer_oci::{Digest, RepositoryName, Tag, escape};
use http::header::CONTENT_LENGTH;
use http::{Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ClientError, Image, Precondition, RegistryClient, Tagged, event, expect, read, with_fence};
use crate::files::facts::FACTS;
use crate::layout::TITLE;

/// The longest page: its facts, and for each file its name and the like, which JSON may double, and fixed parts.
const ANSWER_BYTES_MAX: usize = List::FACTS_BYTES_MAX + List::FILES_MAX * 8 * 1024;

impl RegistryClient {
    /// The file with this name, or none. [`blob`](Self::blob) has its content.
    pub async fn file(
        &self,
        repository: &RepositoryName,
        naming: Naming,
        name: &str,
    ) -> Result<Option<File>, ClientError> {
        self.file_by_tag(repository, &naming.tag(name), None).await
    }

    /// The file with this name among those of a tag. Without a name, the one that the tag names, or else its first.
    pub async fn file_by_tag(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        name: Option<&str>,
    ) -> Result<Option<File>, ClientError> {
        let name = name.map(|name| format!("&name={}", escape::component(name))).unwrap_or_default();
        let path = format!("{PATH}{repository}?tag={tag}{name}");
        Ok(self.call(&|| Request::get(&path).body(Body::empty())).await?.0)
    }

    /// One page of files. It leaves none out: while a core cannot tell, it refuses with 503.
    pub async fn list_files(&self, repository: &RepositoryName, query: &Query) -> Result<List, ClientError> {
        let path = format!("{PATH}{repository}?{}", query.encode());
        Ok(self.call(&|| Request::get(&path).body(Body::empty())).await?.0)
    }

    /// The names that a repository has released, without those of own files that it still stores.
    pub async fn released(
        &self,
        repository: &RepositoryName,
        selection: Selection,
    ) -> Result<Vec<Released>, ClientError> {
        let mut query = released::Query { selection, after: None };
        let mut records = Vec::new();
        loop {
            let path = format!("{PATH}{repository}?{}", query.encode());
            let (page, _) = self.call::<Vec<Released>>(&|| Request::get(&path).body(Body::empty())).await?;
            let is_last = page.len() < released::Query::RECORDS_MAX;
            query.after = page.last().map(|record| record.key.clone());
            records.extend(page);
            if is_last {
                return Ok(records);
            }
        }
    }

    /// Frees released names for other content, and returns their number. That of a stored own file stays.
    pub async fn forget(
        &self,
        repository: &RepositoryName,
        records: &[Released],
    ) -> Result<usize, ClientError> {
        let path = format!("{PATH}{repository}?forget=true");
        let mut count = 0;
        for records in records.chunks(released::Query::RECORDS_MAX) {
            let keys: Vec<_> = records.iter().map(|record| &record.key).collect();
            count += self.post::<usize>(&path, &keys).await?.0;
        }
        Ok(count)
    }

    /// One answer for each of the survey's repositories.
    #[doc(hidden)]
    pub async fn survey(&self, survey: &Survey) -> Result<Vec<Surveyed>, ClientError> {
        let Some(last) = survey.repositories.last() else { return Ok(Vec::new()) };
        let path = format!("{PATH}{last}?{}", survey.encode());
        let (answers, _) = self.call::<Vec<Surveyed>>(&|| Request::get(&path).body(Body::empty())).await?;
        if answers.len() != survey.repositories.len() {
            return Err(ClientError::Nonsense("a survey has left out repositories"));
        }
        Ok(answers)
    }

    /// Some of the digests after `after` that have referrers; empty at the end.
    pub(crate) async fn subjects(
        &self,
        repository: &RepositoryName,
        after: Option<Digest>,
    ) -> Result<Vec<Digest>, ClientError> {
        let after = after.map(|digest| format!("&after={digest}")).unwrap_or_default();
        let path = format!("{PATH}{repository}?subjects=true{after}");
        Ok(self.call(&|| Request::get(&path).body(Body::empty())).await?.0)
    }

    /// Makes all changes or none. `Ok` means that they are durable and listed.
    ///
    /// [`ClientError::unmet`] tells which precondition does not hold.
    pub async fn commit_files(
        &self,
        repository: &RepositoryName,
        commit: &Commit,
    ) -> Result<Committed, ClientError> {
        Ok(self.commit(repository, commit).await?.0)
    }

    /// Like [`put_image_if`](Self::put_image_if), but as one commit if the image is a plain file.
    /// The manifest is the same either way. What a commit replaces is collected.
    pub async fn commit_image(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        image: &Image,
        present: Precondition,
    ) -> Result<Option<Tagged>, ClientError> {
        Ok(self.commit_or_push(repository, tag, image, present).await?.0)
    }

    /// Also returns whether it was a commit, and so is in the cores' list.
    pub(crate) async fn commit_or_push(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        image: &Image,
        present: Precondition,
    ) -> Result<(Option<Tagged>, bool), ClientError> {
        if let Some((commit, manifest)) = commit_of(tag, image, present) {
            return match self.commit(repository, &commit).await {
                Ok((_, event)) => Ok((Some(Tagged { manifest, event }), true)),
                Err(error) if error.unmet().is_some() => Ok((None, true)),
                Err(error) => Err(error),
            };
        }
        Ok((self.put_image_if(repository, tag, image, present).await?, false))
    }

    /// Also returns the last event.
    async fn commit(
        &self,
        repository: &RepositoryName,
        commit: &Commit,
    ) -> Result<(Committed, Option<Position>), ClientError> {
        self.post(&format!("{PATH}{repository}"), commit).await
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<(T, Option<Position>), ClientError> {
        let content = serde_json::to_vec(body).map_err(|_| ClientError::Nonsense("the call is not JSON"))?;
        self.post_bytes(path, content.into()).await
    }

    pub(super) async fn post_bytes<T: DeserializeOwned>(
        &self,
        path: &str,
        content: Bytes,
    ) -> Result<(T, Option<Position>), ClientError> {
        self.call(&|| {
            with_fence(Request::post(path))
                .header(CONTENT_LENGTH, content.len())
                .body(Body::from(content.clone()))
        })
        .await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        request: &(dyn Fn() -> http::Result<Request<Body>> + Sync),
    ) -> Result<(T, Option<Position>), ClientError> {
        let answer = self.ask(request).await?;
        let event = event(&answer);
        let content = read(expect(answer, StatusCode::OK).await?, ANSWER_BYTES_MAX).await?;
        serde_json::from_slice(&content)
            .map(|answer| (answer, event))
            .map_err(|_| ClientError::Nonsense("not the answer to a call for files"))
    }
}

/// The commit that creates exactly the image's manifest, if there is one, and the digest of that.
fn commit_of(tag: &Tag, image: &Image, present: Precondition) -> Option<(Commit, Digest)> {
    let layer = image.layers.first()?;
    let mut put = PutFile::new(layer.annotations.get(TITLE)?.parse().ok()?, layer.digest, layer.size);
    put.media_type = Some(layer.media_type.clone());
    put.tag = Some(tag.clone());
    put.facts = layer.annotations.get(FACTS).and_then(|facts| facts.parse().ok());
    put.expected = present.expected();
    let commit = Commit::new(image.config_media_type.clone());
    let manifest = image.manifest();
    (manifest == commit.manifest(&put).ok()?).then(|| (commit.with(put), Digest::sha256(&manifest)))
}

impl ClientError {
    /// The precondition for which a commit of files was refused, if that is the error.
    pub fn unmet(&self) -> Option<Unmet> {
        let Self::Conflict { message } = self else { return None };
        let mut body: serde_json::Value = serde_json::from_str(message).ok()?;
        serde_json::from_value(body.pointer_mut("/errors/0/detail")?.take()).ok()
    }
}
