//! The calls by which a driver's plugin takes over or forgets a task, and what their failures mean.

use tonic::{Code, Status};

use super::proto::driver::{DestroyTaskRequest, RecoverTaskRequest};
use super::session::Session;
use super::task_entry::Record;
use crate::Error;

/// Makes the driver take over a task that an earlier run of its plugin started.
pub(super) async fn recover(session: &Session, record: &Record) -> Result<(), Status> {
    let request = RecoverTaskRequest { task_id: record.id.clone(), handle: Some(record.handle()) };
    session.client().recover_task(request).await.map(drop)
}

/// Makes the driver free the task's resources and forget it.
pub(super) async fn destroy(session: &Session, id: &str, force: bool) -> Result<(), Status> {
    let request = DestroyTaskRequest { task_id: id.to_owned(), force };
    session.client().destroy_task(request).await.map(drop)
}

/// Returns whether the driver does not know the task. Go drivers have no status code for this.
pub(super) fn is_unknown(status: &Status) -> bool {
    status.code() == Code::NotFound || status.message().contains("task not found for given id")
}

pub(super) fn failed(doing: &'static str) -> impl FnOnce(Status) -> Error {
    move |status| Error::failed(doing)(status.message().to_owned())
}
