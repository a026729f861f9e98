//! Lists of any length: a page for clients that ask for one, and all of it, streamed, for the others.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use gossamer_node::SyncBoxFuture;
use serde_json::Value;

use super::{Answer, ApiError, JSON_TYPE, Page};
use crate::TaskScope;

/// Entries that are read at a time for a whole list.
const BATCH: u32 = 1_000;

type Read =
    Box<dyn Fn(Option<String>, u32) -> BoxFuture<'static, Result<Vec<(String, Value)>, ApiError>> + Send>;

/// Answers `{field: […]}`. `read` returns at most so many entries after a token, each with its own token.
pub async fn list<R, F>(field: &str, page: &Page, read: R) -> Result<Response, ApiError>
where
    R: Fn(Option<String>, u32) -> F + Send + 'static,
    F: Future<Output = Result<Vec<(String, Value)>, ApiError>> + Send + 'static,
{
    let listing = list_boxed(field, page, Box::new(move |after, limit| Box::pin(read(after, limit))));
    listing.await
}

fn list_boxed<'a>(
    field: &'a str,
    page: &'a Page,
    read: Read,
) -> SyncBoxFuture<'a, Result<Response, ApiError>> {
    SyncBoxFuture::new(answer(field, page, read))
}

async fn answer(field: &str, page: &Page, read: Read) -> Result<Response, ApiError> {
    if !page.is_whole() {
        let mut entries = read(page.after()?, page.limit() + 1).await?;
        let next = page.cut(&mut entries, |(token, _)| token.clone());
        return Ok(
            Answer::list(field, entries.into_iter().map(|(_, entry)| entry).collect(), next).into_response()
        );
    }
    let (first, after) = batch(read(None, BATCH).await?);
    let first = format!("{{{}:[{}", Value::from(field), first.trim_start_matches(','));
    let scope = TaskScope::current(); // the body is read after the handler has returned
    // An error cuts the body off, so that no client takes a part for the whole.
    let rest = stream::try_unfold(after, move |after| {
        let reading = after.map(|after| scope.clone().run(read(Some(after), BATCH)));
        async move {
            let Some(reading) = reading else { return Ok::<_, ApiError>(None) };
            Ok(Some(batch(reading.await?)))
        }
    });
    let body = stream::iter([Ok(first)]).chain(rest).chain(stream::iter([Ok("]}".to_owned())]));
    Ok(([(CONTENT_TYPE, JSON_TYPE)], Body::from_stream(body)).into_response())
}

/// The entries, each after a comma, and the token of the last one if there may be more.
fn batch(mut entries: Vec<(String, Value)>) -> (String, Option<String>) {
    let text = entries.iter().map(|(_, entry)| format!(",{entry}")).collect();
    let is_full = entries.len() == BATCH as usize;
    (text, entries.pop().filter(|_| is_full).map(|(token, _)| token))
}
