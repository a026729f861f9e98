//! The filters of the searches. Every text of a user or of the directory is escaped here. Pure.

use ldap3::ldap_escape;

use super::entry::{Entry, hex};
use super::{Config, Kind};

/// Matches the users who log in with this name, whatever the configured filter says of them.
pub(super) fn user(config: &Config, name: &str) -> String {
    match config.kind {
        Kind::Openldap => equals(config.name_attribute(), name),
        Kind::ActiveDirectory => {
            // People type `DOMAIN\name`, as they do at Windows.
            let name = name.split_once('\\').map_or(name, |(_, name)| name);
            let named = equals(config.name_attribute(), name);
            let by_address =
                if name.contains('@') { equals("userPrincipalName", name) } else { String::new() };
            format!("(&(objectCategory=person)(objectClass=user)(|{named}{by_address}))")
        }
    }
}

/// Matches the groups that a user is in directly. `memberOf` is not used: OpenLDAP has it only with an overlay, and
/// Active Directory leaves the primary group out of it.
pub(super) fn groups_of_user(kind: Kind, user: &Entry) -> String {
    let mut any = has_member(kind, &user.dn);
    match kind {
        Kind::Openldap => {
            any.extend(user.name("uid").map(|uid| equals("memberUid", uid)));
            any.extend(user.number("gidNumber").map(|number| equals("gidNumber", &number.to_string())));
        }
        Kind::ActiveDirectory => any.extend(primary_group(user)),
    }
    groups(kind, &any)
}

/// Matches the groups that any of these groups is in directly.
pub(super) fn groups_of_groups(kind: Kind, dns: &[String]) -> String {
    groups(kind, &dns.iter().map(|dn| has_member(kind, dn)).collect::<String>())
}

/// Matches the groups that have any of these names.
pub(super) fn groups_called(kind: Kind, names: &[&String]) -> String {
    groups(kind, &names.iter().map(|name| equals(kind.group_attribute(), name)).collect::<String>())
}

/// Users may be able to give their own entry a `member`, which must not make it a group.
fn groups(kind: Kind, any: &str) -> String {
    let class = match kind {
        Kind::Openldap => {
            "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup))"
        }
        // Only security groups, which have the highest bit. People can often join a mailing list by themselves.
        Kind::ActiveDirectory => "(objectClass=group)(groupType:1.2.840.113556.1.4.803:=2147483648)",
    };
    format!("(&{class}(|{any}))")
}

fn has_member(kind: Kind, dn: &str) -> String {
    match kind {
        Kind::Openldap => equals("member", dn) + &equals("uniqueMember", dn),
        Kind::ActiveDirectory => equals("member", dn),
    }
}

/// The group's SID differs from the user's only in its last four bytes.
fn primary_group(user: &Entry) -> Option<String> {
    let (domain, _) = user.bytes("objectSid")?.split_last_chunk::<4>()?;
    let group = u32::try_from(user.number("primaryGroupID")?).ok()?;
    Some(format!("(objectSid={}{})", hex(domain, "\\"), hex(&group.to_le_bytes(), "\\")))
}

fn equals(attribute: &str, value: &str) -> String {
    format!("({attribute}={})", ldap_escape(value))
}
