//! The form of an upload: the file and its description, in any order.

mod pace;

use std::collections::HashMap;
use std::path::Path;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header;
use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use multer::{Constraints, Field, Multipart, SizeLimit};
use pep440_rs::Version;

use crate::error::ApiError;
use crate::filename::{FileName, Kind};
use crate::names::Project;
use crate::spool::{Hashes, Spool, Spooled};
use pace::Progress;

/// Largest file, in bytes. The largest existing wheels have about 3 GB.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// Longest other field, in bytes: a description is a whole README.
const FIELD_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The whole form, in bytes.
const FORM_BYTES_MAX: u64 = FILE_BYTES_MAX + 4 * FIELD_BYTES_MAX;

/// Before the first field, in bytes. Clients send nothing there.
const PREAMBLE_BYTES_MAX: usize = 64 * 1024;

/// The field with the file.
const CONTENT: &str = "content";

/// The fields that are read. All others repeat the file's own metadata, which is what counts.
const FIELDS: [&str; 7] =
    [":action", "name", "version", "filetype", "md5_digest", "sha256_digest", "blake2_256_digest"];

/// Longest text of those fields, in bytes.
const TEXT_BYTES_MAX: usize = 1024;

/// The description of the file.
#[derive(Debug, Default)]
struct Form(HashMap<&'static str, String>);

/// Reads a whole form and returns its file, after checking that it matches the description.
pub(super) async fn read(request: Request, directory: &Path) -> Result<(FileName, Spooled), ApiError> {
    let content_type = request.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let boundary =
        multer::parse_boundary(content_type.unwrap_or_default()).map_err(|error| form_error(&error))?;
    let sizes = SizeLimit::new().whole_stream(FORM_BYTES_MAX).per_field(FIELD_BYTES_MAX);
    let constraints = Constraints::new().size_limit(sizes.for_field(CONTENT, FILE_BYTES_MAX));
    let stream = with_first_boundary(request.into_body(), &boundary).await?;
    let progress = Progress::default();
    let mut fields = Multipart::with_constraints(progress.pace(stream.boxed()), boundary, constraints);

    let (mut form, mut file) = (Form::default(), None);
    while let Some(mut field) = fields.next_field().await.map_err(|error| form_error(&error))? {
        progress.note();
        let name = field.name().unwrap_or_default().to_owned();
        if name == CONTENT && file.is_none() {
            let name = field.file_name().unwrap_or_default().to_owned();
            file = Some((name, spool(field, &progress, directory).await?));
        } else if let Some(known) = FIELDS.into_iter().find(|known| *known == name) {
            form.0.insert(known, text(field, &progress, known).await?);
        } else {
            while next_chunk(&mut field, &progress).await?.is_some() {}
        }
    }
    form.check_action()?;
    let (name, spooled) =
        file.ok_or_else(|| ApiError::Invalid("the form has no file in `content`".to_owned()))?;
    let name: FileName = name.parse().map_err(|error| ApiError::Invalid(format!("{name:?}: {error}")))?;
    form.check_name(&name)?;
    form.check_hashes(&spooled.hashes)?;
    Ok((name, spooled))
}

/// The body, once its first boundary has arrived. multer 3.1 calls a form incomplete that ends while it waits for that
/// boundary, and keeps all that precedes it in memory.
async fn with_first_boundary(
    body: Body,
    boundary: &str,
) -> Result<impl Stream<Item = Result<Bytes, axum::Error>> + use<>, ApiError> {
    let delimiter = format!("--{boundary}").into_bytes();
    let (mut head, mut rest) = (Vec::new(), body.into_data_stream());
    while head.len() < PREAMBLE_BYTES_MAX {
        let chunk = rest.try_next().await;
        let chunk = chunk.map_err(|error| form_error(&multer::Error::StreamReadFailed(error.into())))?;
        let Some(chunk) = chunk else { break };
        let searched = head.len().saturating_sub(delimiter.len());
        head.extend_from_slice(&chunk);
        if head.windows(delimiter.len()).skip(searched).any(|window| window == delimiter) {
            return Ok(stream::iter([Ok(head.into())]).chain(rest));
        }
    }
    Err(ApiError::Invalid("the form does not begin with the boundary that Content-Type names".to_owned()))
}

async fn next_chunk(field: &mut Field<'_>, progress: &Progress) -> Result<Option<Bytes>, ApiError> {
    let chunk = field.chunk().await.map_err(|error| form_error(&error))?;
    progress.note();
    Ok(chunk)
}

async fn spool(mut field: Field<'_>, progress: &Progress, directory: &Path) -> Result<Spooled, ApiError> {
    let mut spool = Spool::new(directory).map_err(ApiError::internal)?;
    while let Some(chunk) = next_chunk(&mut field, progress).await? {
        spool.write(&chunk).await.map_err(ApiError::internal)?;
    }
    spool.finish().await.map_err(ApiError::internal)
}

async fn text(mut field: Field<'_>, progress: &Progress, name: &str) -> Result<String, ApiError> {
    let mut text = Vec::new();
    while let Some(chunk) = next_chunk(&mut field, progress).await? {
        text.extend_from_slice(&chunk);
        if text.len() > TEXT_BYTES_MAX {
            return Err(ApiError::TooLarge(format!("{name} has more than {TEXT_BYTES_MAX} bytes")));
        }
    }
    String::from_utf8(text).map_err(|_| ApiError::Invalid(format!("{name} is not UTF-8")))
}

fn form_error(error: &multer::Error) -> ApiError {
    if let multer::Error::StreamReadFailed(cause) = error {
        return ApiError::Invalid(format!("the form cannot be read: {cause}"));
    }
    let is_size =
        matches!(error, multer::Error::FieldSizeExceeded { .. } | multer::Error::StreamSizeExceeded { .. });
    if is_size { ApiError::TooLarge(error.to_string()) } else { ApiError::Invalid(error.to_string()) }
}

// === impl Form ===

impl Form {
    fn get(&self, field: &str) -> Option<&str> {
        self.0.get(field).map(|text| text.trim()).filter(|text| !text.is_empty())
    }

    fn check_action(&self) -> Result<(), ApiError> {
        match self.get(":action") {
            Some("file_upload") => Ok(()),
            Some(action) => Err(ApiError::Invalid(format!(
                "{action:?} is not supported: projects exist as soon as a file is uploaded"
            ))),
            None => Err(ApiError::Invalid("the form has no :action".to_owned())),
        }
    }

    /// The form must not state a different project, version or kind than the file's name.
    fn check_name(&self, file: &FileName) -> Result<(), ApiError> {
        let differs = |field: &str, said: &str| {
            ApiError::Invalid(format!("{field} is {said:?}, which does not match {:?}", file.as_str()))
        };
        for (field, is_needed) in [("name", true), ("version", true), ("filetype", false)] {
            let Some(said) = self.get(field) else {
                if is_needed {
                    return Err(ApiError::Invalid(format!("the form has no {field}")));
                }
                continue;
            };
            let is_same = match field {
                "name" => said.parse::<Project>().is_ok_and(|name| name == file.project),
                "version" => said.parse::<Version>().is_ok_and(|version| version == file.version),
                _ => said == file_type(file.kind),
            };
            if !is_same {
                return Err(differs(field, said));
            }
        }
        Ok(())
    }

    fn check_hashes(&self, hashes: &Hashes) -> Result<(), ApiError> {
        let Hashes { sha256, md5, blake2 } = hashes;
        let fields = [("sha256_digest", sha256), ("md5_digest", md5), ("blake2_256_digest", blake2)];
        for (field, actual) in fields {
            if let Some(said) = self.get(field)
                && !said.eq_ignore_ascii_case(actual)
            {
                return Err(ApiError::Invalid(format!("the file hashes to {actual}, but {field} is {said}")));
            }
        }
        Ok(())
    }
}

/// The name that clients use for the kind.
fn file_type(kind: Kind) -> &'static str {
    match kind {
        Kind::Wheel => "bdist_wheel",
        Kind::Source => "sdist",
    }
}

#[cfg(test)]
mod tests;
