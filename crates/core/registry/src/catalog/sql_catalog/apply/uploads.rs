//! Upload sessions.

use time::OffsetDateTime;

use crate::Error;
use crate::catalog::column::{microseconds, signed, unsigned};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{Connection, Optional, params};
use crate::catalog::{Applied, Part, UploadRow};
use crate::model::UploadId;

pub(super) fn start(connection: &Connection, row: &UploadRow) -> Result<Applied, Fault> {
    let UploadRow { upload, algorithm, size, touched } = row;
    let sql = "INSERT INTO uploads (id, repository, principal, algorithm, size, touched)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
    connection.prepare_cached(sql)?.execute(params![
        upload.id.to_string(),
        upload.repository.as_str(),
        upload.principal,
        algorithm.as_str(),
        signed(*size),
        microseconds(*touched),
    ])?;
    Ok(Applied::default())
}

pub(super) fn advance(
    connection: &Connection,
    id: &UploadId,
    size: u64,
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let sql = "UPDATE uploads SET size = ?2, touched = ?3 WHERE id = ?1";
    let parameters = params![id.to_string(), signed(size), microseconds(at)];
    match connection.prepare_cached(sql)?.execute(parameters)? {
        0 => Err(Error::UploadUnknown.into()),
        _ => Ok(Applied::default()),
    }
}

/// If two requests append at the same position, on whichever cores, one of them is refused as too late.
pub(super) fn add_part(
    connection: &Connection,
    (id, start): (&UploadId, u64),
    part: Option<&Part>,
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let id = id.to_string();
    let size = start.saturating_add(part.map_or(0, |part| part.bytes));
    let sql = "UPDATE uploads SET size = ?3, touched = ?4 WHERE id = ?1 AND size = ?2";
    let parameters = params![id, signed(start), signed(size), microseconds(at)];
    if connection.prepare_cached(sql)?.execute(parameters)? == 0 {
        let sql = "SELECT size FROM uploads WHERE id = ?1";
        let offset = connection.prepare_cached(sql)?.query_row([id.as_str()], |row| unsigned(row, "size"));
        let offset = offset.optional()?.ok_or(Error::UploadUnknown)?;
        return Err(Error::RangeInvalid { offset }.into());
    }
    if let Some(Part { start, bytes, object }) = part {
        let sql = "INSERT INTO upload_parts (upload, start, bytes, object) VALUES (?1, ?2, ?3, ?4)";
        connection.prepare_cached(sql)?.execute(params![id, signed(*start), signed(*bytes), object])?;
    }
    Ok(Applied::default())
}

pub(super) fn end(connection: &Connection, id: &UploadId) -> Result<Applied, Fault> {
    connection.prepare_cached("DELETE FROM uploads WHERE id = ?1")?.execute([id.to_string()])?;
    Ok(Applied::default())
}
