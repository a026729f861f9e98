//! Converts between [`Settings`] and the released types, which show a part of them.
//!
//! Reading makes the released view of the settings. Starting writes that view, which the program may have changed, back
//! over the settings that were read. So a setting that no released type has needs no line here.

use std::borrow::{Borrow, BorrowMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_access::oidc;
use gossamer_node::Address;

use super::{Additions, Cluster, Config, ConfigFile, Gateway, Names, Policies, Registry};
use crate::access::settings::{Issuer, Right, Rule, token_files};
use crate::access::{self, RuleAction};
use crate::settings::{self, Settings};

const RELEASED_RIGHTS: [RuleAction; 8] = {
    use RuleAction::{Administer, All, Create, Delete, List, Pull, Push, Update};
    [Pull, Push, Create, Update, Delete, List, Administer, All]
};

// === from the settings to the released types ===

impl From<Settings> for ConfigFile {
    fn from(settings: Settings) -> Self {
        Self { config: Config::of(&settings), additions: Additions::of(&settings), read: Box::new(settings) }
    }
}

impl Config {
    /// An address that is a DNS name is in [`Names`], and has its default here.
    pub(super) fn of(settings: &Settings) -> Self {
        Self {
            mesh: settings.mesh.clone(),
            data: settings.data.clone(),
            join_file: settings.join_file.clone(),
            certificate_seconds: settings.certificate_seconds,
            root_overlap_seconds: settings.root_overlap_seconds,
            listen: ip(&settings.listen).unwrap_or(settings::LISTEN),
            mesh_listen: ip(&settings.mesh_listen).unwrap_or(settings::MESH_LISTEN),
            mesh_advertise: settings.mesh_advertise.as_ref().and_then(ip),
            cluster: Cluster::of(&settings.cluster),
            tls: released(&settings.tls),
            access: released_access(&settings.access),
            gateway: Gateway::of(&settings.gateway),
            decisions: released(&settings.decisions),
            policies: Policies::of(&settings.policies),
            registry: Registry::of(&settings.registry),
            delivery: released(&settings.delivery),
            retention: released(&settings.retention),
            proxy: released(&settings.proxy),
            connections: released(&settings.connections),
            webhooks: settings.webhooks.iter().map(released).collect(),
            nats: settings.nats.iter().map(released).collect(),
            grace_ms: settings.grace_ms,
        }
    }
}

impl Additions {
    fn of(settings: &Settings) -> Self {
        let name = |address: &Address| address.is_name().then(|| address.clone());
        let rules = settings.access.rules.iter().enumerate();
        let deploying = rules.filter(|(_, rule)| rule.actions.contains(&Right::Deploy));
        Self {
            admission: settings.admission.clone(),
            caches: settings.caches.clone(),
            issuer_token_files: token_files(&settings.access.issuers),
            admin_token_file: settings.access.admin_token_file.clone(),
            deploying_rules: deploying.map(|(place, _)| place).collect(),
            ca: settings.ca.clone(),
            join: settings.join.workloads(),
            names: Names {
                listen: name(&settings.listen),
                mesh_listen: name(&settings.mesh_listen),
                mesh_advertise: settings.mesh_advertise.as_ref().and_then(name),
                cluster_listen: name(&settings.cluster.listen),
                cluster_advertise: settings.cluster.advertise.as_ref().and_then(name),
                seeds: settings.cluster.seeds.iter().filter_map(name).collect(),
            },
            bundled: settings.program.bundled.clone(),
            awaited: settings.program.awaited.clone(),
        }
    }
}

impl Cluster {
    pub(super) fn of(table: &settings::Cluster) -> Self {
        Self {
            listen: ip(&table.listen).unwrap_or(settings::CLUSTER_LISTEN),
            advertise: table.advertise.as_ref().and_then(ip),
            seeds: table.seeds.iter().filter_map(ip).collect(),
            tuning: released(&table.tuning),
        }
    }
}

impl Gateway {
    pub(super) fn of(table: &settings::Gateway) -> Self {
        Self {
            blobs: table.blobs,
            mounts: table.mounts.iter().map(released).collect(),
            pins: table.pins.clone(),
            conflicts: table.conflicts,
            claims: table.claims.clone(),
        }
    }
}

impl Policies {
    fn of(table: &settings::Policies) -> Self {
        Self {
            evaluator: table.evaluator.clone(),
            trusted: table.trusted.clone(),
            tuning: released(&table.tuning),
        }
    }
}

impl Registry {
    pub(super) fn of(table: &settings::Registry) -> Self {
        Self {
            limits: released(&table.limits),
            sparse: table.sparse,
            deletes: table.deletes,
            chunk_bytes_min: table.chunk_bytes_min,
            refused_bytes_max: table.refused_bytes_max,
            refused_ms_max: table.refused_ms_max,
            postgres: table.postgres.as_ref().map(released),
            objects: table.objects.as_ref().map(released),
            collection: released(&table.collection),
            quotas: table.quotas.iter().map(released).collect(),
            collect_seconds: table.collect_seconds,
            scrub_seconds: table.scrub_seconds,
            scrub_bytes_per_second: table.scrub_bytes_per_second,
        }
    }
}

fn released_access(table: &access::settings::Settings) -> access::Config {
    let released_rule = |rule: &Rule| access::Rule {
        principals: rule.principals.clone(),
        repositories: rule.repositories.clone(),
        actions: released_rights(rule),
    };
    access::Config {
        mode: table.mode,
        anonymous_pull: table.anonymous_pull,
        accounts: table.accounts.clone(),
        rules: table.rules.iter().map(released_rule).collect(),
        policy: table.policy.clone(),
        issuers: table.issuers.iter().map(released).collect(),
        tokens: released(&table.tokens),
    }
}

fn released_rights(rule: &Rule) -> Vec<RuleAction> {
    let find = |right: &Right| RELEASED_RIGHTS.into_iter().find(|action| Right::from(*action) == *right);
    rule.actions.iter().filter_map(find).collect()
}

/// The released part of a table, whether or not it is `Extended`.
fn released<Released: Clone>(table: &impl Borrow<Released>) -> Released {
    table.borrow().clone()
}

fn ip(address: &Address) -> Option<SocketAddr> {
    match address {
        Address::Ip(address) => Some(*address),
        Address::Name { .. } => None,
    }
}

// === from the released types to the settings ===

impl From<Config> for ConfigFile {
    fn from(config: Config) -> Self {
        let read = Box::new(Settings::new(config.mesh.clone(), config.data.clone()));
        Self { config, additions: Additions::default(), read }
    }
}

impl From<Config> for Settings {
    fn from(config: Config) -> Self {
        ConfigFile::from(config).into()
    }
}

impl From<ConfigFile> for Settings {
    fn from(file: ConfigFile) -> Self {
        let mut settings = *file.read;
        file.config.write_to(&mut settings);
        file.additions.write_to(&mut settings);
        settings
    }
}

impl Config {
    fn write_to(self, settings: &mut Settings) {
        settings.mesh = self.mesh;
        settings.data = self.data;
        settings.join_file = self.join_file;
        settings.certificate_seconds = self.certificate_seconds;
        settings.root_overlap_seconds = self.root_overlap_seconds;
        settings.listen = self.listen.into();
        settings.mesh_listen = self.mesh_listen.into();
        settings.mesh_advertise = self.mesh_advertise.map(Address::Ip);
        self.cluster.write_to(&mut settings.cluster);
        write(self.tls, &mut settings.tls);
        write_access(self.access, &mut settings.access);
        self.gateway.write_to(&mut settings.gateway);
        write(self.decisions, &mut settings.decisions);
        self.policies.write_to(&mut settings.policies);
        self.registry.write_to(&mut settings.registry);
        write(self.delivery, &mut settings.delivery);
        write(self.retention, &mut settings.retention);
        write(self.proxy, &mut settings.proxy);
        write(self.connections, &mut settings.connections);
        write_list(self.webhooks, &mut settings.webhooks, |one, other| one.name == other.name);
        write_list(self.nats, &mut settings.nats, |one, other| one.name == other.name);
        settings.grace_ms = self.grace_ms;
    }
}

impl Additions {
    /// Comes after [`Config::write_to`], whose addresses, rules and issuers it completes.
    fn write_to(self, settings: &mut Settings) {
        settings.admission = self.admission;
        settings.caches = self.caches;
        settings.access.admin_token_file = self.admin_token_file;
        write_token_files(&self.issuer_token_files, &mut settings.access.issuers);
        write_deploying(&self.deploying_rules, &mut settings.access.rules);
        settings.ca = self.ca;
        settings.join.rules = self.join.rules;
        write_issuers(self.join.issuers, &mut settings.join.issuers);
        write_token_files(&self.join.token_files, &mut settings.join.issuers);
        self.names.write_to(settings);
        settings.program.bundled = self.bundled;
        settings.program.awaited = self.awaited;
    }
}

impl Names {
    fn write_to(self, settings: &mut Settings) {
        for (name, address) in [
            (self.listen, &mut settings.listen),
            (self.mesh_listen, &mut settings.mesh_listen),
            (self.cluster_listen, &mut settings.cluster.listen),
        ] {
            if let Some(name) = name {
                *address = name;
            }
        }
        settings.mesh_advertise = self.mesh_advertise.or(settings.mesh_advertise.take());
        settings.cluster.advertise = self.cluster_advertise.or(settings.cluster.advertise.take());
        settings.cluster.seeds.extend(self.seeds);
    }
}

impl Cluster {
    fn write_to(self, table: &mut settings::Cluster) {
        table.listen = self.listen.into();
        table.advertise = self.advertise.map(Address::Ip);
        table.seeds = self.seeds.into_iter().map(Address::Ip).collect();
        write(self.tuning, &mut table.tuning);
    }
}

impl Gateway {
    fn write_to(self, table: &mut settings::Gateway) {
        table.blobs = self.blobs;
        write_list(self.mounts, &mut table.mounts, PartialEq::eq);
        table.pins = self.pins;
        table.conflicts = self.conflicts;
        table.claims = self.claims;
    }
}

impl Policies {
    fn write_to(self, table: &mut settings::Policies) {
        table.evaluator = self.evaluator;
        table.trusted = self.trusted;
        write(self.tuning, &mut table.tuning);
    }
}

impl Registry {
    fn write_to(self, table: &mut settings::Registry) {
        write(self.limits, &mut table.limits);
        table.sparse = self.sparse;
        table.deletes = self.deletes;
        table.chunk_bytes_min = self.chunk_bytes_min;
        table.refused_bytes_max = self.refused_bytes_max;
        table.refused_ms_max = self.refused_ms_max;
        table.postgres = self.postgres.map(|postgres| updated(postgres, table.postgres.take()));
        table.objects = self.objects.map(|objects| updated(objects, table.objects.take()));
        write(self.collection, &mut table.collection);
        write_list(self.quotas, &mut table.quotas, |one, other| one.below == other.below);
        table.collect_seconds = self.collect_seconds;
        table.scrub_seconds = self.scrub_seconds;
        table.scrub_bytes_per_second = self.scrub_bytes_per_second;
    }
}

fn write_access(config: access::Config, table: &mut access::settings::Settings) {
    table.mode = config.mode;
    table.anonymous_pull = config.anonymous_pull;
    table.accounts = config.accounts;
    write_rules(config.rules, &mut table.rules);
    table.policy = config.policy;
    write_issuers(config.issuers, &mut table.issuers);
    write(config.tokens, &mut table.tokens);
}

/// A rule that the program has not changed stays as it was read, with the rights and keys that it cannot see.
fn write_rules(released: Vec<access::Rule>, rules: &mut Vec<Rule>) {
    let mut read = VecDeque::from(std::mem::take(rules));
    for rule in released {
        let unchanged = take_first(&mut read, |old| {
            old.principals == rule.principals
                && old.repositories == rule.repositories
                && released_rights(old) == rule.actions
        });
        rules.push(unchanged.unwrap_or_else(|| rule.into()));
    }
}

fn write_deploying(places: &BTreeSet<usize>, rules: &mut [Rule]) {
    for (place, rule) in rules.iter_mut().enumerate() {
        rule.actions.retain(|right| *right != Right::Deploy);
        if places.contains(&place) {
            rule.actions.push(Right::Deploy);
        }
    }
}

fn write_issuers(released: Vec<oidc::Issuer>, issuers: &mut Vec<Issuer>) {
    write_list(released, issuers, |one, other| one.name == other.name);
}

fn write_token_files(files: &BTreeMap<String, PathBuf>, issuers: &mut [Issuer]) {
    for issuer in issuers {
        issuer.extra.token_file = files.get(&issuer.base.name).cloned();
    }
}

/// Replaces the released part of a table, whether or not it is `Extended`.
fn write<Released>(released: Released, table: &mut impl BorrowMut<Released>) {
    *table.borrow_mut() = released;
}

/// Like [`write()`], for a table that the file may not have had.
fn updated<Released, Table: BorrowMut<Released> + From<Released>>(
    released: Released,
    read: Option<Table>,
) -> Table {
    let Some(mut table) = read else { return released.into() };
    write(released, &mut table);
    table
}

/// Like [`write()`], for a list whose entries the program may have added, removed or moved. `is_same` recognises them.
fn write_list<Released, Table: BorrowMut<Released> + From<Released>>(
    released: Vec<Released>,
    tables: &mut Vec<Table>,
    is_same: fn(&Released, &Released) -> bool,
) {
    let mut read = VecDeque::from(std::mem::take(tables));
    for entry in released {
        let old = take_first(&mut read, |old| is_same(old.borrow(), &entry));
        tables.push(updated(entry, old));
    }
}

fn take_first<T>(list: &mut VecDeque<T>, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
    list.iter().position(is_wanted).and_then(|place| list.remove(place))
}
