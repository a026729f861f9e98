//! Finds rules that do not do what they seem to. Pure.

use gossamer_access::ldap::lower_case;
use gossamer_wildcard::Syntax;

use super::settings::{OWN_NAMESPACE, Right, Rule, Settings};

/// The prefixes of the names that patterns are matched against.
const KINDS: [&str; 7] = ["user/", "robot/", "group/", "oidc/", "ldap/", "certificate/", "plugin/"];

/// Principals without a prefix.
const SINGLE: [&str; 4] = ["anonymous", "authenticated", "admin", "core"];

/// Characters with which a glob matches something other than themselves.
const SPECIAL: [char; 5] = ['*', '?', '[', '{', '\\'];

/// One sentence for each issuer that can admit nobody.
pub(super) fn of_issuers(settings: &Settings) -> Vec<String> {
    let unmet = settings.issuers.iter().filter_map(|issuer| {
        let claim = issuer.groups_claim.as_ref().filter(|claim| issuer.require.contains_key(*claim))?;
        Some(format!(
            "the issuer {}: `require` never matches a list, which {claim:?} usually is; name the group in rules",
            issuer.name
        ))
    });
    unmet.collect()
}

/// The patterns that allow writes to a plugin's names and say nothing of what is below those names.
fn without_storage(rule: &Rule) -> impl Iterator<Item = &String> {
    let has_below = |pattern: &str| {
        let is_below = |other: &String| other.strip_prefix(pattern).is_some_and(|rest| rest.starts_with('/'));
        rule.repositories.iter().any(is_below)
    };
    let is_below_another = |pattern: &str| {
        pattern
            .rsplit_once('/')
            .is_some_and(|(parent, _)| rule.repositories.iter().any(|other| other == parent))
    };
    let may_write = rule.actions.iter().any(|action| {
        use Right::{All, Create, Delete, Push, Update};
        [Push, Create, Update, Delete, All].contains(action)
    });
    rule.repositories.iter().filter(move |pattern| {
        may_write
            && pattern.starts_with("artifacts/")
            && !pattern.ends_with("**")
            && !has_below(pattern)
            && !is_below_another(pattern)
    })
}

/// Why principals of the rule can never match.
pub(super) fn of_principals(settings: &Settings, accepts_certificates: bool, rule: &Rule) -> Vec<String> {
    let principals = rule.principals.iter().filter_map(|pattern| {
        let is_certificate = pattern.strip_prefix("group/").unwrap_or(pattern).starts_with("certificate/");
        let unaccepted =
            (is_certificate && !accepts_certificates).then(|| "tls.client_authorities is not set".to_owned());
        Some(format!(
            "the principal {pattern:?} can never match: {}",
            unaccepted.or_else(|| why_nobody(settings, pattern))?
        ))
    });
    principals.collect()
}

pub(super) fn of_rule(settings: &Settings, accepts_certificates: bool, rule: &Rule) -> Vec<String> {
    let principals = of_principals(settings, accepts_certificates, rule).into_iter();
    let repositories = rule.repositories.iter().filter(|pattern| is_nowhere(pattern)).map(|pattern| {
        format!(
            "the repository {pattern:?} can never match: names have lower-case letters, digits and . _ -, with single \
             slashes between their components, and no host or tag"
        )
    });
    // For a sidecar without a policy, such a rule once covered every request. It cannot any more: for other plugins that
    // would open all their repositories.
    let namespaces = without_storage(rule).filter(|pattern| pattern.matches('/').count() == 1).map(|pattern| {
        format!(
            "{pattern:?} covers only requests that name no repository; for all of the plugin, write \"{pattern}/**\""
        )
    });
    let has = |action| rule.actions.contains(&action);
    let is_for_mesh = |action: &Right| [Right::Administer, Right::Observe, Right::List].contains(action);
    let others = [
        (
            rule.principals.is_empty() || rule.actions.is_empty(),
            "it grants nothing without principals and actions",
        ),
        (
            rule.repositories.is_empty() && !rule.actions.iter().all(is_for_mesh),
            "without repositories it grants no right in any; [\"**\"] means all",
        ),
        (
            is_limited_admin(rule),
            "`administer` with `repositories` only lets those with `delete` remove these repositories; for the whole \
             admin API, grant it in a rule without `repositories`",
        ),
        (
            rule.principals.iter().any(|name| name == "anonymous")
                && (has(Right::Administer) || has(Right::List)),
            "`anonymous` never gets `administer` or `list`",
        ),
        (
            has(Right::Observe) && is_limited(rule),
            "`observe` shows the whole mesh, so it counts only in a rule without `repositories`",
        ),
        (
            rule.repositories
                .iter()
                .any(|pattern| pattern.contains("{user}") && !pattern.contains(OWN_NAMESPACE)),
            "`{user}` matches the word user; for the name of the user, write `${user}`",
        ),
        (
            shares_namespaces(settings, accepts_certificates, rule),
            "users of different sources who have one name share its `${user}`; give each source a rule and a prefix",
        ),
    ];
    let others = others.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned());
    principals.chain(repositories).chain(namespaces).chain(others).collect()
}

fn is_limited(rule: &Rule) -> bool {
    !rule.repositories.is_empty() && !rule.repositories.iter().any(|pattern| pattern == "**")
}

fn is_limited_admin(rule: &Rule) -> bool {
    is_limited(rule) && rule.actions.contains(&Right::Administer)
}

fn shares_namespaces(settings: &Settings, accepts_certificates: bool, rule: &Rule) -> bool {
    let issuers = settings.issuers.iter().map(|issuer| format!("oidc/{}/a", issuer.name));
    let issuers = issuers.chain(settings.ldap.iter().map(|directory| format!("ldap/{}/a", directory.name)));
    let others = [(true, "user/a"), (accepts_certificates, "certificate/a")];
    let namesakes =
        issuers.chain(others.iter().filter(|(exists, _)| *exists).map(|(_, name)| (*name).to_owned()));
    let is_meant = |name: &String| {
        rule.principals.iter().any(|meant| meant == "authenticated" || Syntax::Rule.matches(meant, name))
    };
    rule.repositories.iter().any(|pattern| pattern.contains(OWN_NAMESPACE))
        && namesakes.filter(is_meant).count() > 1
}

/// Why no principal has a name that matches, if that is certain.
fn why_nobody(settings: &Settings, pattern: &str) -> Option<String> {
    let Some((kind, name)) = KINDS.iter().find_map(|kind| Some((*kind, pattern.strip_prefix(kind)?))) else {
        // Patterns such as `**` and `*/ci` leave the kind open.
        let start = pattern.contains('*').then(|| literal_start(pattern));
        let is_open = start.is_some_and(|start| KINDS.iter().any(|kind| kind.starts_with(start)));
        let may_match = SINGLE.contains(&pattern) || (is_open && may_span(pattern));
        let forms = "write user/NAME, robot/NAME, group/NAME, oidc/ISSUER/SUBJECT, ldap/DIRECTORY/NAME, \
                     certificate/NAME, plugin/NAME, anonymous or authenticated";
        return (!may_match).then(|| forms.to_owned());
    };
    let (first, is_nested) = name.split_once('/').map_or((name, false), |(first, _)| (first, true));
    let is_directory = settings.ldap.iter().any(|directory| directory.name == first);
    if kind == "ldap/" || (kind == "group/" && is_nested && is_directory) {
        return why_nobody_in_directory(name, is_directory);
    }
    let is_issuer = first.contains('*') || settings.issuers.iter().any(|issuer| issuer.name == first);
    let is_account = kind == "user/" || (kind == "group/" && !may_span(name));
    let why = match kind {
        _ if name.is_empty() => "the name is missing".to_owned(),
        _ if is_account && !is_account_name(name) => {
            "names of accounts and groups have only letters, digits and ._@+-".to_owned()
        }
        "oidc/" if !may_span(name) => {
            "write oidc/ISSUER/SUBJECT; `*` does not match a slash, `**` does".to_owned()
        }
        "oidc/" if settings.issuers.is_empty() => "access.issuers is empty".to_owned(),
        "oidc/" | "group/"
            if (is_nested || kind == "oidc/") && !is_issuer && (kind, first) != ("group/", "certificate") =>
        {
            let directory = kind == "group/" && !settings.ldap.is_empty();
            let besides = if directory { ", and access.ldap no such directory" } else { "" };
            format!("access.issuers has no issuer named {first:?}{besides}")
        }
        "group/"
            if is_nested
                && settings
                    .issuers
                    .iter()
                    .any(|issuer| issuer.name == first && issuer.groups_claim.is_none()) =>
        {
            format!("the issuer {first} has no groups_claim")
        }
        "plugin/" if !name.contains('*') && name.parse::<gossamer_oci::PluginName>().is_err() => {
            "no plugin can have this name".to_owned()
        }
        _ => return None,
    };
    Some(why)
}

/// `pattern` follows `ldap/` or `group/`. `is_directory` says whether its first part names one.
fn why_nobody_in_directory(pattern: &str, is_directory: bool) -> Option<String> {
    let (directory, name) = pattern.split_once('/').unwrap_or((pattern, ""));
    if !may_span(pattern) || pattern.ends_with('/') {
        Some(
            "write ldap/DIRECTORY/NAME or group/DIRECTORY/NAME; `*` does not match a slash, `**` does"
                .to_owned(),
        )
    } else if !is_directory && !directory.contains('*') {
        Some(format!("access.ldap has no directory named {directory:?}"))
    } else if name.contains(",dc=") || name.contains(",DC=") {
        Some("write the name, as `gossamer user lookup` shows it, and not the DN".to_owned())
    } else if name != lower_case(name) {
        Some(format!("a directory's users and groups are written in lower case: {}", lower_case(name)))
    } else {
        None
    }
}

fn literal_start(pattern: &str) -> &str {
    pattern.split(SPECIAL).next().unwrap_or_default()
}

/// Whether the pattern can match a name with a slash.
fn may_span(pattern: &str) -> bool {
    pattern.contains('/') || pattern.contains("**")
}

fn is_account_name(pattern: &str) -> bool {
    let is_glob = pattern.contains('*');
    let literal = if is_glob { literal_start(pattern) } else { pattern };
    (is_glob && literal.is_empty()) || literal.parse::<gossamer_access::accounts::Name>().is_ok()
}

/// Whether no repository matches, if that is certain.
fn is_nowhere(pattern: &str) -> bool {
    let pattern = pattern.replace(OWN_NAMESPACE, "a");
    if pattern.contains("${") {
        return true;
    } else if pattern.contains(['[', '{', '\\']) {
        return false;
    }
    // Where a pattern with `*` and `?` matches any name, it matches the one with a letter for each of them.
    pattern.replace(['*', '?'], "a").parse::<gossamer_oci::RepositoryName>().is_err()
}

#[cfg(test)]
mod tests;
