//! What a package provides and requires, as entries of its element in the primary list.

use std::collections::{HashMap, HashSet};

use rpm::{Dependency, DependencyFlags, IndexTag, PackageMetadata};
use rpm_version::Evr;

use super::xml::Xml;

/// Capabilities of RPM itself, which no repository provides.
const RPMLIB: &str = "rpmlib(";

/// Of the versions of the C library that a package needs, only the highest is listed.
const LIBC: &str = "libc.so.6";

/// Scripts need these before the package is installed.
const NEEDED_BEFORE: DependencyFlags = DependencyFlags::PREREQ
    .union(DependencyFlags::SCRIPT_PRE)
    .union(DependencyFlags::SCRIPT_POST)
    .union(DependencyFlags::PRETRANS)
    .union(DependencyFlags::POSTTRANS);

/// Writes all groups of dependencies. `files` are those of the package that the primary list has.
pub(super) fn write(
    xml: &mut Xml,
    package: &PackageMetadata,
    files: &HashSet<&str>,
) -> Result<(), rpm::Error> {
    use IndexTag::*;
    let provides = package.get_provides()?;
    let (requires, mut recommends) = required(package.get_requires()?, &provides, files);
    let (mut suggests, mut enhances, mut supplements) =
        (package.get_suggests()?, package.get_enhances()?, package.get_supplements()?);
    recommends.extend(package.get_recommends()?);
    // Before rpm 4.12, SUSE had two tags for all four kinds.
    for (tags, strong, weak) in [
        (
            [RPMTAG_OLDSUGGESTSNAME, RPMTAG_OLDSUGGESTSFLAGS, RPMTAG_OLDSUGGESTSVERSION],
            &mut recommends,
            &mut suggests,
        ),
        (
            [RPMTAG_OLDENHANCESNAME, RPMTAG_OLDENHANCESFLAGS, RPMTAG_OLDENHANCESVERSION],
            &mut supplements,
            &mut enhances,
        ),
    ] {
        for dependency in under(package, tags).unwrap_or_default() {
            if dependency.flags.contains(DependencyFlags::STRONG) {
                strong.push(dependency)
            } else {
                weak.push(dependency)
            }
        }
    }
    write_entries(xml, "rpm:provides", &provides, |_| false);
    write_entries(xml, "rpm:requires", &requires, is_needed_before);
    for (name, dependencies) in [
        ("rpm:conflicts", package.get_conflicts()?),
        ("rpm:obsoletes", package.get_obsoletes()?),
        ("rpm:suggests", suggests),
        ("rpm:enhances", enhances),
        ("rpm:recommends", recommends),
        ("rpm:supplements", supplements),
    ] {
        write_entries(xml, name, &dependencies, |_| false);
    }
    Ok(())
}

fn under(
    package: &PackageMetadata,
    [names, flags, versions]: [IndexTag; 3],
) -> Result<Vec<Dependency>, rpm::Error> {
    let header = &package.header;
    let (names, versions) =
        (header.get_entry_data_as_string_array(names)?, header.get_entry_data_as_string_array(versions)?);
    let all = names.into_iter().zip(header.get_entry_data_as_u32_array(flags)?).zip(versions);
    let dependency = |((name, flags), version): ((&str, u32), &str)| Dependency {
        name: name.to_owned(),
        flags: DependencyFlags::from_bits_retain(flags),
        version: version.to_owned(),
    };
    Ok(all.map(dependency).collect())
}

/// The requirements that the package does not meet by itself in so many words, and those that are only hints.
fn required(
    all: Vec<Dependency>,
    provides: &[Dependency],
    files: &HashSet<&str>,
) -> (Vec<Dependency>, Vec<Dependency>) {
    let text = |one: &Dependency| {
        format!("{}{}{}", one.name, comparison(one.flags).unwrap_or_default(), one.version)
    };
    let provided: HashSet<String> = provides.iter().map(text).collect();
    let (mut required, mut hints, mut libc, mut last) =
        (Vec::new(), Vec::new(), None::<Dependency>, HashMap::new());
    for one in all {
        let said = (text(&one), is_needed_before(&one));
        let is_met =
            one.name.starts_with(RPMLIB) || files.contains(one.name.as_str()) || provided.contains(&said.0);
        if is_met || last.get(&one.name) == Some(&said) {
            continue;
        }
        if one.flags.contains(DependencyFlags::MISSINGOK) {
            hints.push(one);
        } else if one.name.starts_with(LIBC) {
            libc = libc.filter(|highest| libc_rank(&highest.name) >= libc_rank(&one.name)).or(Some(one));
        } else {
            last.insert(one.name.clone(), said);
            required.push(one);
        }
    }
    required.extend(libc);
    (required, hints)
}

/// `libc.so.6` < `libc.so.6()` < `libc.so.6(GLIBC_PRIVATE)` < `libc.so.6(GLIBC_2.4)`.
fn libc_rank(name: &str) -> Option<(bool, Option<Evr<'_>>)> {
    let (symbol, _) = name.split_once('(')?.1.split_once(')')?;
    let version = symbol.trim_start_matches(|letter: char| !letter.is_ascii_digit());
    Some((!symbol.is_empty(), (!version.is_empty()).then(|| Evr::new("", version, ""))))
}

fn is_needed_before(dependency: &Dependency) -> bool {
    dependency.flags.intersects(NEEDED_BEFORE)
}

fn write_entries(
    xml: &mut Xml,
    name: &'static str,
    dependencies: &[Dependency],
    is_needed_before: impl Fn(&Dependency) -> bool,
) {
    // No client could compare an epoch that is no number.
    let has_epoch = |one: &&Dependency| parts(&one.version).0.bytes().all(|byte| byte.is_ascii_digit());
    let dependencies: Vec<_> = dependencies.iter().filter(has_epoch).collect();
    if dependencies.is_empty() {
        return;
    }
    xml.open(name, &[]);
    for dependency in dependencies.iter().filter(|dependency| !dependency.name.is_empty()) {
        let mut attributes = vec![("name", dependency.name.as_str())];
        if let Some(flags) = comparison(dependency.flags) {
            attributes.push(("flags", flags));
            let (epoch, version, release) = parts(&dependency.version);
            attributes.extend([("epoch", epoch), ("ver", version), ("rel", release)]);
            attributes.retain(|(_, value)| !value.is_empty());
        }
        if is_needed_before(dependency) {
            attributes.push(("pre", "1"));
        }
        xml.empty("rpm:entry", &attributes);
    }
    xml.close();
}

fn comparison(flags: DependencyFlags) -> Option<&'static str> {
    match flags.comparator_str() {
        "<" => Some("LT"),
        ">" => Some("GT"),
        "=" => Some("EQ"),
        "<=" => Some("LE"),
        ">=" => Some("GE"),
        _ => None,
    }
}

/// Splits `EPOCH:VERSION-RELEASE`, of which only the version is mandatory.
fn parts(text: &str) -> (&str, &str, &str) {
    if text.is_empty() {
        return ("", "", "");
    }
    let (epoch, rest) = text.split_once(':').unwrap_or(("0", text));
    let (version, release) = rest.split_once('-').unwrap_or((rest, ""));
    (if epoch.is_empty() { "0" } else { epoch }, version, release)
}
