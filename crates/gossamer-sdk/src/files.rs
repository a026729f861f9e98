//! Repositories of files by name: uploads, conditions, deletes and listings. A format says only how its files are named
//! and typed.

mod catalog;
mod content;
mod dated;
mod directory;
pub(crate) mod event;
#[doc(hidden)]
pub mod facts;
mod known;
mod listing;
pub(crate) mod table;

use std::marker::PhantomData;

use axum::response::Response;
use gossamer_node::SyncBoxFuture;
use serde_json::Value;

use self::catalog::Catalog;
#[doc(hidden)]
pub use self::dated::Dated;
use self::event::Change;
pub use self::event::File;
use self::known::KnownFiles;
use self::table::Cursor;
use crate::beskar::{self, ApiError, Page};
use crate::layout::{Layout, Repository, name_tag};
use crate::reconcile::{Reconciler, delete_at};
use crate::{
    ClientError, Context, DatabaseError, Digest, Effect, Event, Image, Precondition, Tag, lifecycle,
};

/// The types of the calls with which a plugin leaves its files to the cores:
/// [`file`](crate::RegistryClient::file), [`list_files`](crate::RegistryClient::list_files) and
/// [`commit_files`](crate::RegistryClient::commit_files).
pub mod calls {
    #[doc(hidden)]
    pub use gossamer_oci::files::survey::{Survey, Surveyed};
    pub use gossamer_oci::files::{
        Change, Commit, Committed, CopyFile, Cursor, DeleteFile, Expected, Facts, File, InvalidCommit,
        InvalidText, List, Name, Naming, Outcome, Package, PutFile, Query, Unmet, Version,
    };
    #[doc(hidden)]
    pub use gossamer_oci::files::{FACTS, PACKAGE, PUBLISHED, PUBLISHED_HEADER, VERSION, published};
    #[doc(hidden)]
    pub use gossamer_oci::files::{released, reusable, supplied};
}

/// The annotation of a manifest in which a format keeps more about a file, such as its mode. With it, the layer may have
/// any type: an entry that is listed but not served, such as a link.
pub const DETAILS: &str = "dev.gossamer.file.details";

/// Files that are read at a time where all of them are needed.
const BATCH: u32 = 1_000;

/// A format whose artifacts are single files.
pub trait FileFormat: Layout {
    /// The config media type of a file's manifest, which the plugin must claim.
    const CONFIG_TYPE: &'static str;
    /// The media type of the only layer. The plugin's policy looks for it.
    const FILE_TYPE: &'static str;
    /// In a URL, the component between the repository and the name of the file. The first one counts.
    const SEPARATOR: &'static str = "file";
    /// The name of the [`Schema`](crate::Schema) of the table `files`.
    const SCHEMA: &'static str = "sdk.files";
    /// Whether [`Files`] answers from the plugin's own table, which a new owner has to rebuild and an upload waits for.
    /// Only that has [`DETAILS`]. Otherwise it asks the cores, and [`Files::read`] may lag
    /// behind a change.
    const NEEDS_TABLE: bool = true;

    /// The tag under which the plugin's policy looks for a file.
    fn tag(name: &str) -> Option<Tag> {
        name_tag(name)
    }

    /// Whether an entry stands for a directory, which otherwise exists only through its files.
    fn is_directory(_file: &File) -> bool {
        false
    }

    /// The manifest of a file with this digest and size, and its tag.
    fn image(name: &str, content: (Digest, u64)) -> Result<(Tag, Image), ApiError> {
        let tag =
            Self::tag(name).ok_or_else(|| ApiError::InvalidArgument("no tag for this name".to_owned()))?;
        Ok((
            tag,
            Image::of_file((Self::CONFIG_TYPE, Self::FILE_TYPE), name, content)
                .map_err(ApiError::internal)?,
        ))
    }
}

/// The files of all repositories of a plugin, in the cores' catalog or in its table `files`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Files<F> {
    context: Context,
    reconciler: Reconciler<KnownFiles<F>>,
}

impl<F: FileFormat> Files<F> {
    pub async fn start(context: &Context) -> Result<Self, DatabaseError> {
        let create =
            |c: &_| table::create(c, F::SCHEMA).and_then(|()| Reconciler::<KnownFiles<F>>::create(c));
        context.database.write(create).await?;
        let reconciler = Reconciler::new(context.clone(), KnownFiles(context.database.clone(), PhantomData));
        Ok(Self { context: context.clone(), reconciler })
    }

    pub fn context(&self) -> &Context {
        &self.context
    }

    /// What an event changes in the list, for [`Plugin::on_event`](crate::Plugin::on_event). It allows `GROUP_COMMIT`.
    pub fn effect(&self, event: &Event) -> Effect {
        match event::change::<F>(event) {
            Some((repository, change)) => Effect::new(move |c| table::apply(c, repository.as_str(), &change)),
            None => Effect::none(),
        }
    }

    pub async fn by_tag(&self, repository: &Repository<F>, tag: &str) -> Result<Option<File>, ApiError> {
        if let Some(found) = Self::ask(self.catalog(repository).by_tag(tag)).await? {
            return Ok(found.map(File::shown::<F>));
        }
        let tag = tag.to_owned();
        self.read(repository, move |c, repository| table::by_tag(c, repository, &tag)).await
    }

    pub async fn by_name(&self, repository: &Repository<F>, name: &str) -> Result<Option<File>, ApiError> {
        let asked = Self::ask(self.catalog(repository).by_name(name, F::tag(name))).await?;
        let wanted = name.to_owned();
        let query = move |c: &rusqlite::Connection, repository: &str| table::by_name(c, repository, &wanted);
        match asked {
            None => self.read(repository, query).await,
            Some(Some(file)) => Ok(Some(file)),
            // The catalog cannot search for a last component, but events may have told the tag.
            Some(None) => {
                let key = repository.to_string();
                let Some(told) = self.context.database.read(move |c| query(c, &key)).await? else {
                    return Ok(None);
                };
                Ok(self.by_tag(repository, told.tag.as_str()).await?.filter(|file| file.name == name))
            }
        }
    }

    /// Whether there are files below this path.
    pub async fn has_directory(&self, repository: &Repository<F>, name: &str) -> Result<bool, ApiError> {
        Ok(!self.batch(repository, &format!("{name}/"), &Cursor::default(), 1).await?.is_empty())
    }

    /// Runs a query on the table once it is complete. The query gets the name of the repository.
    pub async fn read<T: Send + 'static>(
        &self,
        repository: &Repository<F>,
        query: impl FnOnce(&rusqlite::Connection, &str) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.reconciler.ensure(&[repository.content()]).await?;
        let name = repository.to_string();
        Ok(self.context.database.read(move |c| query(c, &name)).await?)
    }

    /// Visits the files whose names begin with `prefix`, in order. Fails unless the list is known to be complete.
    pub async fn each(
        &self,
        repository: &Repository<F>,
        prefix: &str,
        mut visit: impl FnMut(File) + Send,
    ) -> Result<(), ApiError> {
        let catalog = self.catalog(repository);
        let mut after = Cursor::default();
        loop {
            let listed = Self::ask(catalog.batch(prefix, &after, BATCH)).await?;
            let files = match listed {
                Some(files) => files,
                None if self.reconciler.reach(&[repository.content()]).await? => {
                    self.batch_of_table(repository, prefix, &after, BATCH).await?
                }
                None => {
                    return Err(ApiError::Busy(format!("{repository} cannot be compared with the registry")));
                }
            };
            let Some(last) = files.last() else { return Ok(()) };
            after = Cursor::file(last);
            files
                .into_iter()
                .map(File::shown::<F>)
                .filter(|file| file.name.starts_with(prefix))
                .for_each(&mut visit);
        }
    }

    /// Answers `{"repository_files": […]}`, with what `record` makes of each file.
    pub async fn list(
        &self,
        repository: &Repository<F>,
        page: &Page,
        record: fn(&Repository<F>, &File) -> Value,
    ) -> Result<Response, ApiError> {
        page.after::<Cursor>()?;
        let (files, repository) = (self.clone(), repository.clone());
        let read = move |after: Option<String>, limit| {
            let (files, repository, after) =
                (files.clone(), repository.clone(), after.and_then(|token| token.parse::<Cursor>().ok()));
            async move {
                let found = files.batch(&repository, "", &after.unwrap_or_default(), limit).await?;
                Ok(found
                    .into_iter()
                    .map(|file| (Cursor::file(&file).to_string(), record(&repository, &file.shown::<F>())))
                    .collect())
            }
        };
        beskar::list("repository_files", page, read).await
    }

    /// Waits until the event of a change of settings is handled, if this instance gets it.
    pub async fn until_handled(
        &self,
        repository: &Repository<F>,
        change: crate::Tagged,
    ) -> Result<(), ApiError> {
        self.until_event_handled(repository, change.event).await
    }

    #[doc(hidden)]
    pub async fn until_event_handled(
        &self,
        repository: &Repository<F>,
        event: Option<crate::Position>,
    ) -> Result<(), ApiError> {
        self.reconciler.is_handled(repository.metadata(), event).await.map(drop)
    }

    /// Makes the list show all that the registry has now.
    pub async fn recheck(&self, repository: &Repository<F>) -> Result<(), ApiError> {
        if !F::NEEDS_TABLE {
            return Ok(());
        }
        self.reconciler.recheck(repository.content()).await
    }

    /// Permanently removes the file at `tag`; false if there is none.
    pub async fn delete(
        &self,
        repository: &Repository<F>,
        tag: Tag,
        precondition: Precondition,
    ) -> Result<bool, ApiError> {
        if !F::NEEDS_TABLE {
            let deleted = delete_at(&self.context.registry, repository.content(), &tag, precondition).await?;
            return Ok(deleted.is_some());
        }
        if self.reconciler.delete(repository.content(), tag.clone(), precondition).await? {
            return Ok(true);
        }
        // If there is still a row for the tag, it has outlived its file.
        let name = repository.to_string();
        let row = self.context.database.read(move |c| table::by_tag(c, &name, tag.as_str())).await?;
        let Some(file) = row else { return Ok(false) };
        self.apply(repository, Change::Untag(file.tag, file.manifest)).await.map(|()| true)
    }

    /// Whether there is any file, listed already or not.
    pub async fn has_files(&self, repository: &Repository<F>) -> Result<bool, ApiError> {
        let name = repository.to_string();
        let is_listed = F::NEEDS_TABLE
            && !self.context.database.read(move |c| table::list(c, &name, None, 1)).await?.is_empty();
        Ok(is_listed || !self.context.registry.contents(repository.content(), None).await?.is_empty())
    }

    /// Removes a repository with all its parts and its log. Unless `with_files`, it must have none.
    pub async fn delete_repository(
        &self,
        repository: &Repository<F>,
        with_files: bool,
    ) -> Result<(), ApiError> {
        if !with_files && self.has_files(repository).await? {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} has files and delete_files is not set"
            )));
        }
        if !self.reconciler.delete_all(repository.content()).await? {
            self.apply(repository, Change::Clear).await?;
        }
        lifecycle::delete_parts(&self.context, repository).await
    }

    /// The next `limit` files whose names begin with `prefix`. Fewer only at the end.
    async fn batch(
        &self,
        repository: &Repository<F>,
        prefix: &str,
        after: &Cursor,
        limit: u32,
    ) -> Result<Vec<File>, ApiError> {
        if let Some(files) = Self::ask(self.catalog(repository).batch(prefix, after, limit)).await? {
            return Ok(files);
        }
        self.batch_of_table(repository, prefix, after, limit).await
    }

    async fn batch_of_table(
        &self,
        repository: &Repository<F>,
        prefix: &str,
        after: &Cursor,
        limit: u32,
    ) -> Result<Vec<File>, ApiError> {
        let after = Cursor::before(prefix).max(after.clone());
        let mut files =
            self.read(repository, move |c, name| table::list(c, name, Some(&after), limit)).await?;
        files.retain(|file| file.name.starts_with(prefix));
        Ok(files)
    }

    /// With the plugin's rights, like the table: the core has authorised the request, and a user who may only push
    /// causes lookups, too.
    fn catalog<'a>(&self, repository: &'a Repository<F>) -> Catalog<'a> {
        Catalog {
            registry: self.context.registry.as_plugin(),
            part: repository.content(),
            file_type: F::FILE_TYPE,
        }
    }

    /// The catalog's answer. None if the table has to answer.
    fn ask<'a, T: 'a>(
        call: impl Future<Output = Result<T, ClientError>> + Send + 'a,
    ) -> SyncBoxFuture<'a, Result<Option<T>, ClientError>> {
        SyncBoxFuture::new(async move {
            if F::NEEDS_TABLE {
                return Ok(None);
            }
            call.await.map(Some)
        })
    }

    async fn apply(&self, repository: &Repository<F>, change: Change) -> Result<(), ApiError> {
        let name = repository.to_string();
        Ok(self.context.database.write(move |c| table::apply(c, &name, &change)).await?)
    }
}

/// The repository and the name of the file in the path of a URL.
fn split_path<F: FileFormat>(path: &str) -> Option<(&str, &str)> {
    path.split_once(&format!("/{}/", F::SEPARATOR))
}

#[cfg(test)]
mod tests;
