//! Lists tags, repositories and referrers, page by page.

use gossamer_oci::{Descriptor, Digest, MediaType, RepositoryName, Tag};
use time::OffsetDateTime;

use crate::catalog::{Catalog, ReferrersQuery};
use crate::{Error, Listing, Page, Registry, TaggedManifest};

// === impl Registry ===

impl Registry {
    /// # Errors
    /// [`Error::NameUnknown`] if nothing was ever pushed to `repository`.
    pub async fn tags(&self, repository: &RepositoryName, page: &Page) -> Result<Listing<Tag>, Error> {
        let limit = page.limit(self.inner.limits.page_max);
        let (repository, page) = (repository.clone(), page.clone());
        self.query(move |catalog| list_tags(catalog, &repository, &page, limit)).await
    }

    /// The tags of `repository` and the digests that they point at; empty if it is unknown.
    pub async fn tag_digests(
        &self,
        repository: &RepositoryName,
        page: &Page,
    ) -> Result<Vec<(Tag, Digest)>, Error> {
        let limit = page.limit(self.inner.limits.page_max);
        let (repository, page) = (repository.clone(), page.clone());
        self.query(move |catalog| catalog.tag_digests(&repository, page.after(), limit)).await
    }

    /// Some of the tags of `repository`, with their manifests, whose total size is at most `bytes_max` unless there is
    /// only one. Empty only at the end. Does not displace what is kept in memory for other readers.
    ///
    /// # Errors
    /// [`Error::NameUnknown`] if nothing was ever pushed to `repository`.
    pub async fn contents(
        &self,
        repository: &RepositoryName,
        page: &Page,
        bytes_max: usize,
    ) -> Result<Vec<TaggedManifest>, Error> {
        let limit = page.limit(self.inner.limits.page_max);
        let (name, page) = (repository.clone(), page.clone());
        let found = self.query(move |catalog| catalog.contents(&name, page.after(), limit, bytes_max));
        found.await?.ok_or_else(|| Error::NameUnknown(repository.clone()))
    }

    /// Like [`Registry::tags`], for callers that cannot await: one indexed read that blocks the thread.
    pub fn tag_names(&self, repository: &RepositoryName, page: &Page) -> Result<Listing<Tag>, Error> {
        let limit = page.limit(self.inner.limits.page_max);
        list_tags(&*self.inner.catalog, repository, page, limit)
    }

    /// When a tag was last pushed, even if with the same manifest; none if it is unknown.
    pub async fn tag_time(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
    ) -> Result<Option<OffsetDateTime>, Error> {
        let (repository, tag) = (repository.clone(), tag.clone());
        self.query(move |catalog| catalog.tag_time(&repository, &tag)).await
    }

    /// The tags that point at a manifest; empty if it is unknown.
    pub async fn tags_of(&self, repository: &RepositoryName, digest: &Digest) -> Result<Vec<Tag>, Error> {
        let (repository, digest) = (repository.clone(), *digest);
        self.query(move |catalog| catalog.tags_of(&repository, &digest)).await
    }

    /// At most `limit` manifests of `repository` that name `digest`: the indexes of a manifest, or the images of a blob.
    pub async fn parents(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        limit: usize,
    ) -> Result<Vec<Digest>, Error> {
        let (repository, digest) = (repository.clone(), *digest);
        self.query(move |catalog| catalog.parents(&repository, &digest, limit)).await
    }

    /// At most `limit` manifests that name the blob, in those repositories at or below `top` that have it.
    pub async fn parents_below(
        &self,
        top: &str,
        blob: &Digest,
        limit: usize,
    ) -> Result<Vec<(RepositoryName, Digest)>, Error> {
        let (top, blob) = (top.to_owned(), *blob);
        self.query(move |catalog| catalog.parents_below(&top, &blob, limit)).await
    }

    /// All repositories that were pushed to. The caller leaves out those that it may not show.
    pub async fn repositories(&self, page: &Page) -> Result<Listing<RepositoryName>, Error> {
        let limit = page.limit(self.inner.limits.page_max);
        let page = page.clone();
        let found = self.query(move |catalog| catalog.repositories(page.after(), limit + 1)).await?;
        Ok(Listing::cut(found, limit))
    }

    /// The manifests of `repository` whose subject is `subject`, by digest; empty if it is unknown. `page.after` is the
    /// text of a digest. A page of large descriptors may end before its limit.
    pub async fn referrers(
        &self,
        repository: &RepositoryName,
        subject: &Digest,
        artifact_type: Option<&MediaType>,
        page: &Page,
    ) -> Result<Listing<Descriptor>, Error> {
        let limit = page.limit(self.inner.limits.page_max);
        let (repository, subject, page) = (repository.clone(), *subject, page.clone());
        let artifact_type = artifact_type.cloned();
        let found = self.query(move |catalog| {
            catalog.referrers(&ReferrersQuery {
                repository: &repository,
                subject: &subject,
                artifact_type: artifact_type.as_ref(),
                page: &page,
                limit,
            })
        });
        found.await
    }

    /// Some of the digests that have referrers in `repository`, in the order of their texts; empty at the end.
    pub async fn subjects(&self, repository: &RepositoryName, after: &str) -> Result<Vec<Digest>, Error> {
        let repository = repository.clone();
        let after = after.to_owned();
        self.query(move |catalog| catalog.subjects(&repository, &after)).await
    }
}

fn list_tags(
    catalog: &dyn Catalog,
    repository: &RepositoryName,
    page: &Page,
    limit: usize,
) -> Result<Listing<Tag>, Error> {
    let found = catalog.tags(repository, page.after(), limit + 1)?;
    let found = found.ok_or_else(|| Error::NameUnknown(repository.clone()))?;
    Ok(Listing::cut(found, limit))
}

#[cfg(test)]
mod tests;
