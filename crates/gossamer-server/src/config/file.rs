//! The whole configuration file: [`Config`], and the keys that it has no fields for.
//!
//! Programs construct `Config` and its tables field by field, so a new field would break them. New keys go into
//! [`Additions`] instead, wherever they stand in the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, Error, ValueDeserializer};

use super::{Config, ConfigError};
use crate::admission;

/// Every key of `config/core.toml`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConfigFile {
    pub config: Config,
    pub additions: Additions,
}

/// The keys that [`Config`] has no fields for.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Additions {
    /// The `[admission]` table.
    pub admission: Option<admission::Config>,
    /// `token_file` of `[[access.issuers]]`, by the name of the issuer.
    pub issuer_token_files: BTreeMap<String, PathBuf>,
}

impl ConfigFile {
    /// Reads a TOML file.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        super::read(path, Self::parse)
    }

    /// Reads TOML.
    pub fn parse(text: &str) -> Result<Self, Error> {
        Self::split(text).map_err(|error| super::quoting(text, error))
    }

    fn split(text: &str) -> Result<Self, Error> {
        let mut root = DeTable::parse(text)?;
        let admission = take(root.get_mut(), "admission")?;
        let token_files = issuers(root.get_mut()).map(|issuer| take(issuer, "token_file"));
        let token_files: Vec<Option<PathBuf>> = token_files.collect::<Result<_, _>>()?;
        let config = Config::deserialize(Deserializer::from(root))?;
        let named = config.access.issuers.iter().zip(token_files);
        let issuer_token_files =
            named.filter_map(|(issuer, file)| Some((issuer.name.clone(), file?))).collect();
        Ok(Self { config, additions: Additions { admission, issuer_token_files } })
    }
}

impl From<Config> for ConfigFile {
    fn from(config: Config) -> Self {
        Self { config, additions: Additions::default() }
    }
}

/// Removes a key from its table, and reads its value.
fn take<'i, T: Deserialize<'i>>(table: &mut DeTable<'i>, key: &str) -> Result<Option<T>, Error> {
    table.remove(key).map(|value| T::deserialize(ValueDeserializer::from(value))).transpose()
}

fn issuers<'t, 'i>(root: &'t mut DeTable<'i>) -> impl Iterator<Item = &'t mut DeTable<'i>> {
    let issuers = root.get_mut("access").and_then(table).and_then(|access| access.get_mut("issuers"));
    let issuers = issuers.and_then(|issuers| {
        if let DeValue::Array(issuers) = issuers.get_mut() { Some(issuers.iter_mut()) } else { None }
    });
    issuers.into_iter().flatten().filter_map(table)
}

fn table<'t, 'i>(value: &'t mut Spanned<DeValue<'i>>) -> Option<&'t mut DeTable<'i>> {
    if let DeValue::Table(table) = value.get_mut() { Some(table) } else { None }
}
