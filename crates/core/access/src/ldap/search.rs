//! The searches that find a person and their groups.

use std::collections::{BTreeMap, HashSet};
use std::time::SystemTime;

use ldap3::Scope;

use super::connection::{Connection, Search};
use super::entry::{Entry, is_name, lower_case};
use super::{Config, Failure, Kind, Person, Step, Verdict, filters};

/// The most groups that one user can have, as in a token.
const GROUPS_MAX: usize = 2_048;

/// In one filter. Servers limit the size of a request.
const DNS_MAX: usize = 100;

/// Asks for no attribute (RFC 4511, section 4.5.1.8).
const NO_ATTRIBUTES: &[&str] = &["1.1"];

/// The groups that a user is in, at any depth.
#[derive(Default)]
struct Groups {
    dns: HashSet<String>,
    /// The DN for each name.
    named: BTreeMap<String, String>,
}

pub(super) async fn person(
    connection: &mut Connection,
    config: &Config,
    name: &str,
) -> Result<Person, Failure> {
    let entry = user(connection, config, name).await?;
    let dn = entry.dn.clone();
    let needed = config.kind.needed_attributes().iter().copied().chain([config.name_attribute()]);
    if let Some(missing) = needed.into_iter().find(|attribute| entry.bytes(attribute).is_none()) {
        let reason = format!("{dn} shows no {missing}: check `kind`, and let the service account read it");
        return Err(Step::Entry.fails(Verdict::Unavailable, reason));
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();
    if let Some(state) = entry.why_disabled(now) {
        return Err(Step::Entry.fails(Verdict::Refused, format_args!("{dn} {state}")));
    }
    let name = entry.name(config.name_attribute()).map(lower_case).filter(|name| is_name(name));
    let unusable = || Step::Entry.fails(Verdict::Refused, format_args!("no user can have the name of {dn}"));
    let name = name.ok_or_else(unusable)?;
    let mut groups = groups(connection, config, &entry).await?;
    let left_out = match config.kind {
        Kind::Openldap => leave_out_ambiguous(connection, config, &mut groups).await?,
        // No two entries of a domain have the same `sAMAccountName`.
        Kind::ActiveDirectory => Vec::new(),
    };
    Ok(Person {
        server: connection.url().to_string(),
        name,
        id: entry.id(config.kind),
        groups: groups.named.into_keys().collect(),
        left_out,
        password: entry.password_state(),
        dn,
    })
}

pub(super) async fn check_bases(connection: &mut Connection, config: &Config) -> Result<(), Failure> {
    for base in [config.base.as_str(), config.group_base()] {
        let filter = "(objectClass=*)";
        let search = Search { base, scope: Scope::Base, filter, attributes: NO_ATTRIBUTES, entries_max: 1 };
        if connection.search(Step::Search, search).await?.is_empty() {
            let reason = format!("{}: the service account may not read {base}", connection.url());
            return Err(Step::Search.fails(Verdict::Unavailable, reason));
        }
    }
    Ok(())
}

async fn user(connection: &mut Connection, config: &Config, name: &str) -> Result<Entry, Failure> {
    let base = &config.base;
    let named = filters::user(config, name);
    let admitted = format!("(&{named}{})", config.filter.as_deref().unwrap_or_default());
    let attributes = [config.kind.user_attributes(), &[config.name_attribute()]].concat();
    let search =
        |filter, attributes| Search { base, scope: Scope::Subtree, filter, attributes, entries_max: 1 };
    let mut found = connection.search(Step::Search, search(&admitted, &attributes)).await?.into_iter();
    match (found.next(), found.next()) {
        (Some(entry), None) => return Ok(entry),
        (Some(one), Some(other)) => {
            let reason =
                format!("both {} and {} have this name: narrow `base` or `filter`", one.dn, other.dn);
            return Err(Step::Search.fails(Verdict::Refused, reason));
        }
        (None, _) => {}
    }
    if config.filter.is_some()
        && let Some(excluded) = connection.search(Step::Search, search(&named, NO_ATTRIBUTES)).await?.pop()
    {
        return Err(
            Step::Filter.fails(Verdict::Unknown, format_args!("{} does not match `filter`", excluded.dn))
        );
    }
    // The name stays out of it, since it may be a password in the wrong field.
    let reason = format!("no user below {base} has this name as {}", config.name_attribute());
    Err(Step::Search.fails(Verdict::Unknown, reason))
}

/// One search for each level of nesting. Active Directory's own rule for that reads every group of the domain.
async fn groups(connection: &mut Connection, config: &Config, user: &Entry) -> Result<Groups, Failure> {
    let kind = config.kind;
    let mut groups = Groups::default();
    let mut pending = Vec::new();
    let mut filter = filters::groups_of_user(kind, user);
    loop {
        for group in matching_groups(connection, config, &filter).await? {
            groups.named.extend(group.group_name(kind).map(|name| (name, group.dn.clone())));
            if groups.dns.insert(group.dn.clone()) {
                pending.push(group.dn);
            }
        }
        if groups.dns.len() > GROUPS_MAX {
            let reason = format!("{} is in more than {GROUPS_MAX} groups: narrow `group_base`", user.dn);
            return Err(Step::Groups.fails(Verdict::Refused, reason));
        } else if pending.is_empty() {
            return Ok(groups);
        }
        let next = pending.split_off(pending.len().saturating_sub(DNS_MAX));
        filter = filters::groups_of_groups(kind, &next);
    }
}

/// A `cn` is unique only within its branch, and nothing tells a group from a mailing list with its name. So a name counts
/// only for those who are in every entry that has it. Returns a sentence for each name that does not count.
async fn leave_out_ambiguous(
    connection: &mut Connection,
    config: &Config,
    groups: &mut Groups,
) -> Result<Vec<String>, Failure> {
    let names: Vec<_> = groups.named.keys().collect();
    let filters: Vec<_> =
        names.chunks(DNS_MAX).map(|names| filters::groups_called(config.kind, names)).collect();
    let mut sentences = Vec::new();
    for filter in filters {
        let namesakes = matching_groups(connection, config, &filter).await?;
        if namesakes.len() > GROUPS_MAX {
            let reason =
                format!("more than {GROUPS_MAX} groups have the names of the user's: narrow `group_base`");
            return Err(Step::Groups.fails(Verdict::Refused, reason));
        }
        for other in namesakes.iter().filter(|namesake| !groups.dns.contains(&namesake.dn)) {
            let Some(name) = other.group_name(config.kind) else { continue };
            if let Some(own) = groups.named.remove(&name) {
                sentences.push(format!(
                    "{own}, since {} is also called {name}: set `group_base` to a branch with only one of them",
                    other.dn
                ));
            }
        }
    }
    Ok(sentences)
}

async fn matching_groups(
    connection: &mut Connection,
    config: &Config,
    filter: &str,
) -> Result<Vec<Entry>, Failure> {
    let search = Search {
        base: config.group_base(),
        scope: Scope::Subtree,
        filter,
        attributes: &[config.kind.group_attribute()],
        entries_max: GROUPS_MAX,
    };
    connection.search(Step::Groups, search).await
}
