//! The whole configuration file: [`Config`], and the keys that it has no fields for.
//!
//! Programs construct `Config` and its tables field by field, so a new field would break them. New keys go into
//! [`Additions`] instead, wherever they stand in the file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use gossamer_identity::GrantPattern;
use gossamer_node::Address;
use gossamer_oci::PluginName;
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, Error, ValueDeserializer};

use super::{Config, ConfigError};
use crate::access::DEPLOY;
use crate::admission;
use crate::issuer::workloads;

/// Every key of `config/core.toml`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConfigFile {
    pub config: Config,
    pub additions: Additions,
    /// The file that this was read from.
    pub(crate) path: Option<PathBuf>,
}

/// The keys that [`Config`] has no fields for, and what the program that runs the core adds.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Additions {
    /// The `[admission]` table.
    pub admission: Option<admission::Config>,
    /// The `[[caches]]` tables.
    pub caches: Vec<crate::cache::Config>,
    /// `token_file` of `[[access.issuers]]`, by the name of the issuer.
    pub issuer_token_files: BTreeMap<String, PathBuf>,
    /// `access.admin_token_file`.
    pub admin_token_file: Option<PathBuf>,
    /// The places in `access.rules` of the rules that grant `deploy`. In [`Config`] they have the rights that it implies.
    pub deploying_rules: BTreeSet<usize>,
    pub ca: Option<Ca>,
    /// The `[join]` table.
    pub join: workloads::Config,
    pub names: Names,
    /// What these plugins are granted where an operator names no media types.
    pub bundled: BTreeMap<PluginName, Vec<GrantPattern>>,
    /// Plugins without which the core is not ready.
    pub awaited: Vec<PluginName>,
}

/// The `[ca]` table: the root of the mesh, if the operator supplies it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Ca {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The addresses that are written as DNS names. Each replaces its field in [`Config`]; seeds are added.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Names {
    pub listen: Option<Address>,
    pub mesh_listen: Option<Address>,
    pub mesh_advertise: Option<Address>,
    pub cluster_listen: Option<Address>,
    pub cluster_advertise: Option<Address>,
    pub seeds: Vec<Address>,
}

impl ConfigFile {
    /// Reads a TOML file. A relative path in it leads from the working directory or, if nothing is there, from the
    /// file's.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let mut file = Self { path: Some(path.to_owned()), ..super::read(path, Self::parse)? };
        file.find_beside(path);
        Ok(file)
    }

    /// Reads TOML.
    pub fn parse(text: &str) -> Result<Self, Error> {
        Self::split(text).map_err(|error| super::quoting(text, error))
    }

    fn split(text: &str) -> Result<Self, Error> {
        let mut document = DeTable::parse(text)?;
        let root = document.get_mut();
        let (access_tokens, join_tokens) = (token_files(root, "access")?, token_files(root, "join")?);
        let mut additions = Additions {
            admission: take(root, "admission")?,
            admin_token_file: take_in(root, "access", "admin_token_file")?,
            deploying_rules: deploying_rules(root),
            ca: take(root, "ca")?,
            caches: take(root, "caches")?.unwrap_or_default(),
            join: take(root, "join")?.unwrap_or_default(),
            names: Names {
                listen: take(root, "listen")?,
                mesh_listen: take(root, "mesh_listen")?,
                mesh_advertise: take(root, "mesh_advertise")?,
                cluster_listen: take_in(root, "cluster", "listen")?,
                cluster_advertise: take_in(root, "cluster", "advertise")?,
                seeds: take_in(root, "cluster", "seeds")?.unwrap_or_default(),
            },
            ..Additions::default()
        };
        let mut config = Config::deserialize(Deserializer::from(document))?;
        additions.issuer_token_files = by_name(&config.access.issuers, access_tokens);
        additions.join.token_files = by_name(&additions.join.issuers, join_tokens);
        additions.names.return_ips(&mut config);
        Ok(Self { config, additions, path: None })
    }
}

impl Names {
    fn return_ips(&mut self, config: &mut Config) {
        let take = |written: &mut Option<Address>| {
            written.take_if(|address| !address.is_name()).as_ref().and_then(ip)
        };
        config.listen = take(&mut self.listen).unwrap_or(config.listen);
        config.mesh_listen = take(&mut self.mesh_listen).unwrap_or(config.mesh_listen);
        config.mesh_advertise = take(&mut self.mesh_advertise);
        config.cluster.listen = take(&mut self.cluster_listen).unwrap_or(config.cluster.listen);
        config.cluster.advertise = take(&mut self.cluster_advertise);
        config.cluster.seeds = self.seeds.iter().filter_map(ip).collect();
        self.seeds.retain(Address::is_name);
    }
}

fn ip(address: &Address) -> Option<SocketAddr> {
    match address {
        Address::Ip(address) => Some(*address),
        Address::Name { .. } => None,
    }
}

impl From<Config> for ConfigFile {
    fn from(config: Config) -> Self {
        Self { config, additions: Additions::default(), path: None }
    }
}

/// Removes a key from its table, and reads its value.
fn take<'i, T: Deserialize<'i>>(table: &mut DeTable<'i>, key: &str) -> Result<Option<T>, Error> {
    table.remove(key).map(|value| T::deserialize(ValueDeserializer::from(value))).transpose()
}

fn take_in<'i, T: Deserialize<'i>>(
    root: &mut DeTable<'i>,
    name: &str,
    key: &str,
) -> Result<Option<T>, Error> {
    root.get_mut(name).and_then(table).map_or(Ok(None), |table| take(table, key))
}

/// Removes `token_file` from each of `[[<name>.issuers]]`.
fn token_files(root: &mut DeTable<'_>, name: &str) -> Result<Vec<Option<PathBuf>>, Error> {
    items(root.get_mut(name), "issuers").filter_map(table).map(|issuer| take(issuer, "token_file")).collect()
}

/// Replaces `deploy` by the rights that it implies, and returns where it stood.
fn deploying_rules(root: &mut DeTable<'_>) -> BTreeSet<usize> {
    let mut places = BTreeSet::new();
    for (place, rule) in items(root.get_mut("access"), "rules").enumerate() {
        let Some(DeValue::Array(actions)) =
            table(rule).and_then(|rule| rule.get_mut("actions")).map(Spanned::get_mut)
        else {
            continue;
        };
        let mut span = None;
        for action in actions.iter_mut().filter(|action| action.get_ref().as_str() == Some(DEPLOY)) {
            (*action.get_mut(), span) = (DeValue::String("push".into()), Some(action.span()));
        }
        if let Some(span) = span {
            actions.push(Spanned::new(span, DeValue::String("pull".into())));
            places.insert(place);
        }
    }
    places
}

/// The items of the array at `key` of a table.
fn items<'t, 'i>(
    parent: Option<&'t mut Spanned<DeValue<'i>>>,
    key: &str,
) -> impl Iterator<Item = &'t mut Spanned<DeValue<'i>>> + use<'t, 'i> {
    let array = parent.and_then(table).and_then(|table| table.get_mut(key));
    array
        .and_then(
            |array| if let DeValue::Array(items) = array.get_mut() { Some(items.iter_mut()) } else { None },
        )
        .into_iter()
        .flatten()
}

fn by_name(
    issuers: &[gossamer_access::oidc::Issuer],
    files: Vec<Option<PathBuf>>,
) -> BTreeMap<String, PathBuf> {
    issuers.iter().zip(files).filter_map(|(issuer, file)| Some((issuer.name.clone(), file?))).collect()
}

fn table<'t, 'i>(value: &'t mut Spanned<DeValue<'i>>) -> Option<&'t mut DeTable<'i>> {
    if let DeValue::Table(table) = value.get_mut() { Some(table) } else { None }
}
