//! A group's records of sources, as they were read from the registry.

use std::collections::{BTreeMap, HashMap};

use gossamer_sdk::Digest;

use super::source::{Mark, Record};
use crate::host::row::Row;
use crate::host::store::Repository;
use crate::{Error, Result};

/// A record as the registry has it.
#[derive(Clone)]
pub(super) struct Stored {
    pub(super) file: String,
    pub(super) manifest: Digest,
    pub(super) mark: Mark,
}

/// The records that concern one name.
#[derive(Default)]
pub(super) struct Records<'a> {
    pub(super) all: Vec<Record<'a>>,
    /// The record that the group that is asked has of the name itself.
    pub(super) own: Option<Stored>,
}

/// All records of each group, by the names of their files.
pub(super) type AllRecords = BTreeMap<Repository, HashMap<String, Stored>>;

impl Stored {
    /// A record that cannot be read must not pass for none.
    pub(super) fn read(row: &Row) -> Result<Self> {
        let unreadable = |_| Error::internal("cannot read the record of a name's source; upgrade the plugin");
        let mark = row.file.facts.parse().map_err(unreadable)?;
        Ok(Self { file: row.file.name.clone(), manifest: row.manifest, mark })
    }
}
