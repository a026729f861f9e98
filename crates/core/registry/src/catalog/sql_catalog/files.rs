//! The reads of files.

use gossamer_oci::files::released::{self, Released};
use gossamer_oci::files::survey::Survey;
use gossamer_oci::files::{File, List, Query};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::{SqlCatalog, read};
use crate::catalog::FileCatalog;
use crate::catalog::identities::{self, Identities, Pushed};
use crate::{Error, StoredManifest};

// === impl SqlCatalog ===

impl FileCatalog for SqlCatalog {
    fn file(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        name: Option<&str>,
    ) -> Result<Option<File>, Error> {
        self.readers.with(|connection| read::files::by_tag(connection, repository, tag, name))
    }

    fn files(&self, repository: &RepositoryName, query: &Query) -> Result<Option<List>, Error> {
        self.readers
            .with(|connection| connection.reading(|| read::files::list(connection, repository, query)))
    }

    fn revisions(&self, survey: &Survey) -> Result<Vec<Option<Vec<Digest>>>, Error> {
        self.readers.with(|connection| {
            let of = |repository| read::files::revisions(connection, repository, &survey.packages);
            connection.reading(|| survey.repositories.iter().map(of).collect())
        })
    }

    fn has_mirrored(&self, repository: &RepositoryName) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM identities
            WHERE repository = (SELECT id FROM repositories WHERE name = ?1) AND origin = 'mirrored' LIMIT 1";
        self.readers.with(|connection| connection.prepare_cached(sql)?.exists([repository.as_str()]))
    }

    fn released(&self, repository: &RepositoryName, query: &released::Query) -> Result<Vec<Released>, Error> {
        self.readers.with(|connection| crate::catalog::released::list(connection, repository, query))
    }

    fn check_released(
        &self,
        repository: &RepositoryName,
        puts: &[(&Tag, &StoredManifest)],
    ) -> Result<(), Error> {
        let (identities, at) = (Identities::new(), OffsetDateTime::now_utc());
        let admitted = self.readers.with(|connection| {
            crate::catalog::released::admit(connection, repository, puts, &identities, at)
        })?;
        admitted.map(drop)
    }

    fn unlisted(&self, after: &str, limit: usize) -> Result<Vec<RepositoryName>, Error> {
        self.readers.with(|connection| read::files::unlisted(connection, after, limit))
    }

    fn identities(&self, repository: &RepositoryName, manifests: &[Digest]) -> Result<Identities, Error> {
        self.readers
            .with(|connection| connection.reading(|| identities::read(connection, repository, manifests)))
    }

    fn parts_pushed_since(&self, first: u64) -> Result<Vec<RepositoryName>, Error> {
        self.readers.with(|connection| identities::parts_pushed_since(connection, first))
    }

    fn pushed_after(&self, repository: &RepositoryName, after: &(u64, String)) -> Result<Vec<Pushed>, Error> {
        self.readers.with(|connection| identities::slice(connection, repository, after))
    }

    fn has_deleted(&self) -> Result<bool, Error> {
        Ok(self.readers.with(read::deleted)?.is_some())
    }

    fn replaced(
        &self,
        repository: &RepositoryName,
        before: OffsetDateTime,
    ) -> Result<Vec<crate::Removal>, Error> {
        self.readers.with(|connection| read::replaced(connection, repository, before))
    }
}
