//! Module paths and versions, by the rules of `golang.org/x/mod/module`. Pure.

use gossamer_format::{Error, Result, escape};
use semver::Version;

pub(super) const INCOMPATIBLE: &str = "+incompatible";

/// What a path names of a module.
pub(super) enum Resource<'a> {
    List,
    Latest,
    /// A version or a query, and `info`, `mod` or `zip`.
    File(String, &'a str),
}

/// `@latest` prefers the greatest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stability<'a> {
    /// With the time of its commit.
    Pseudo(&'a str),
    Prerelease,
    Release,
}

impl<'a> Stability<'a> {
    pub(super) fn of(version: &'a str) -> Self {
        let tagged = if version.contains('-') { Self::Prerelease } else { Self::Release };
        pseudo(version).map_or(tagged, |(time, _)| Self::Pseudo(time))
    }
}

pub(super) fn parse(path: &str) -> Result<(String, Resource<'_>)> {
    let unknown = || Error::invalid(format!("{path:?} is not like MODULE/@v/list or MODULE/@v/VERSION.zip"));
    let (module, rest) = path.split_once("/@").ok_or_else(unknown)?;
    let resource = match (rest, rest.strip_prefix("v/").and_then(|name| name.rsplit_once('.'))) {
        ("v/list", _) => Resource::List,
        ("latest", _) => Resource::Latest,
        (_, Some((version, extension @ ("info" | "mod" | "zip")))) if !version.contains(['/', '\\']) => {
            Resource::File(decode(version)?, extension)
        }
        _ => return Err(unknown()),
    };
    let module = decode(module)?;
    check_module(&module)?;
    Ok((module, resource))
}

pub(super) fn file(module: &str, version: &str, extension: &str) -> String {
    encode(&format!("{module}/@v/{version}.{extension}"))
}

pub(super) fn url(path: &str) -> String {
    escape::path(path).to_string().replace("%40", "@")
}

/// Writes `A` as `!a`.
pub(super) fn encode(text: &str) -> String {
    let letters = text.chars().flat_map(|c| c.is_ascii_uppercase().then_some('!').into_iter().chain([c]));
    letters.collect::<String>().to_ascii_lowercase()
}

pub(super) fn decode(text: &str) -> Result<String> {
    let pairs = " ".chars().chain(text.chars()).zip(text.chars()).filter(|(_, c)| *c != '!');
    let plain: String = pairs.map(|(mark, c)| if mark == '!' { c.to_ascii_uppercase() } else { c }).collect();
    let wrong = || Error::invalid(format!("{text:?} is not escaped as go does it: A is written as !a"));
    (encode(&plain) == text).then_some(plain).ok_or_else(wrong)
}

/// Whether Windows, too, can have a file of this name, as go demands.
pub(super) fn is_portable(element: &str) -> bool {
    let stem = element.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let is_port = matches!(stem.as_bytes().split_at_checked(3), Some((b"com" | b"lpt", [b'1'..=b'9'])));
    !is_port && !matches!(&*stem, "con" | "prn" | "aux" | "nul") && element.ends_with(|c| c != '.')
}

pub(super) fn is_host(name: &str) -> bool {
    name.contains('.') && name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-' | '.'))
}

pub(super) fn check_module(module: &str) -> Result<()> {
    let is_valid = |element: &str| {
        let stem = element.split('.').next().unwrap_or_default();
        let is_short_name = stem.rsplit_once('~').is_some_and(|(_, end)| is_number(end));
        let is_plain = element.chars().all(|c| c.is_ascii_alphanumeric() || "-._~".contains(c));
        is_plain && is_portable(element) && !stem.is_empty() && !is_short_name
    };
    let host = module.split('/').next().unwrap_or_default();
    let major = major_suffix(module).map(|text| text.parse::<u64>().ok().filter(|n| n.to_string() == text));
    let reason = match (module.split('/').find(|element| !is_valid(element)), host) {
        (Some(element), _) => &format!("go does not allow the element {element:?}"),
        _ if !is_host(host) || host.starts_with('-') => "it must begin with a lower-case name that has a dot",
        (_, "gopkg.in") if major.flatten().is_none() => "it must end in .vN",
        _ if host != "gopkg.in" && matches!(major, Some(None | Some(0 | 1))) => "suffixes are /v2, /v3, …",
        _ => return Ok(()),
    };
    Err(Error::invalid(format!("{module:?} is no module path: {reason}")))
}

fn major_suffix(module: &str) -> Option<&str> {
    let (_, major) = match module.strip_prefix("gopkg.in/") {
        Some(rest) => rest.strip_suffix("-unstable").unwrap_or(rest).rsplit_once(".v")?,
        None => module.rsplit_once("/v")?,
    };
    is_number(&major.replace('.', "")).then_some(major)
}

pub(super) fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Refuses a version that is not canonical, or that belongs to another path.
pub(super) fn check_version(module: &str, version: &str) -> Result<()> {
    let parsed = version.strip_prefix('v').and_then(|rest| Version::parse(rest).ok());
    let parsed = parsed.filter(|parsed| matches!(parsed.build.as_str(), "" | "incompatible"));
    let reason = match (parsed.map(|parsed| parsed.major), major_suffix(module)) {
        (None, _) => "it is not canonical, as are v1.2.0 and v1.2.0-rc.1".to_owned(),
        (Some(major @ 2..), None) if !version.ends_with(INCOMPATIBLE) => {
            format!("the path must end in /v{major}, or, without go.mod, the version in {INCOMPATIBLE}")
        }
        // Old releases of go made such pseudo-versions, and modules still require them.
        (_, Some("1")) if version.starts_with("v0.0.0-") => return Ok(()),
        (Some(major), Some(suffix)) if major.to_string() != suffix => format!("it must begin with v{suffix}"),
        _ => return Ok(()),
    };
    Err(Error::invalid(format!("{version:?} is no version of {module}: {reason}")))
}

/// Also refuses what go only tolerates in old modules.
pub(super) fn check_new(module: &str, version: &str) -> Result<()> {
    check_module(module)?;
    match version.strip_suffix(INCOMPATIBLE).filter(|plain| check_version(module, plain).is_ok()) {
        Some(plain) => Err(Error::invalid(format!("{plain} fits {module}: leave out {INCOMPATIBLE}"))),
        None => check_version(module, version),
    }
}

/// The time and the commit of a pseudo-version.
pub(super) fn pseudo(version: &str) -> Option<(&str, &str)> {
    let (numbers, prerelease) = version.trim_end_matches(INCOMPATIBLE).split_once('-')?;
    let (rest, commit) = prerelease.rsplit_once('-')?;
    let (base, time) = rest.split_at_checked(rest.len().checked_sub(14)?)?;
    let has_base = base == "0." || base.ends_with(".0.") || (base.is_empty() && numbers.ends_with(".0.0"));
    (has_base && is_number(time) && !commit.is_empty() && !commit.contains('.')).then_some((time, commit))
}

/// Whether a query is the version, its tag, or its commit.
pub(super) fn answers(version: &str, query: &str) -> bool {
    let is_commit = |(_, id): (_, &str)| query.len() >= 7 && id.starts_with(query.get(..12).unwrap_or(query));
    matches!(version.strip_prefix(query), Some("" | INCOMPATIBLE)) || pseudo(version).is_some_and(is_commit)
}
