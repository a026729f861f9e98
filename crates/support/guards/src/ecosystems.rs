//! How formats relate to OSV's ecosystems, and what cores must know of them while no plugin runs.

use gossamer_wildcard::Syntax;

/// The formats whose public packages all belong to one ecosystem.
pub const OF_FORMATS: [(&str, &str); 7] = [
    ("cargo", "crates.io"),
    ("gems", "RubyGems"),
    ("go", "Go"),
    ("maven", "Maven"),
    ("npm", "npm"),
    ("nuget", "NuGet"),
    ("pypi", "PyPI"),
];

/// The other bundled formats that have packages.
pub const WITHOUT: [&str; 3] = ["apt", "helm", "yum"];

pub fn of_format(format: &str) -> Option<&'static str> {
    OF_FORMATS.into_iter().find(|(known, _)| *known == format).map(|(_, ecosystem)| ecosystem)
}

/// Whether advisories apply to a format's packages only where a guard names their ecosystem.
pub fn must_be_named(format: &str) -> bool {
    has_packages(format) && of_format(format).is_none()
}

/// `Debian` of `Debian:12`. A source has one directory for all releases.
pub fn directory(ecosystem: &str) -> &str {
    ecosystem.split_once(':').map_or(ecosystem, |(directory, _)| directory)
}

/// The same for all spellings of a package's name.
pub fn normalised(ecosystem: &str, package: &str) -> String {
    match directory(ecosystem) {
        "Go" | "Maven" | "npm" | "RubyGems" => package.to_owned(),
        "NuGet" => package.to_lowercase(),
        "PyPI" => {
            let words: Vec<_> = package.split(['-', '_', '.']).filter(|word| !word.is_empty()).collect();
            words.join("-").to_lowercase()
        }
        _ => package.to_lowercase().replace('_', "-"),
    }
}

/// Like [`normalised`], for a name in a block or a waiver.
pub fn normalised_in(format: &str, package: &str) -> String {
    if format == crate::IMAGE {
        return package.to_owned();
    }
    normalised(of_format(format).unwrap_or_default(), package)
}

/// Whether a name, in which `*` matches any text, means this package.
#[doc(hidden)]
pub fn names_package(format: &str, pattern: &str, package: &str) -> bool {
    Syntax::Name.matches(&normalised_in(format, pattern), &normalised_in(format, package))
}

/// Other names under which advisories know a version, each with that version. Go has `stdlib` 1.21.0-rc.2 in
/// `golang.org/toolchain` v0.0.1-go1.21rc2.linux-amd64.
#[doc(hidden)]
pub fn other_names(format: &str, package: &str, version: &str) -> Vec<(&'static str, String)> {
    let of_toolchain =
        version.strip_prefix("v0.0.1-go").filter(|_| (format, package) == ("go", "golang.org/toolchain"));
    let Some((release, _platform)) = of_toolchain.and_then(|rest| rest.rsplit_once('.')) else {
        return Vec::new();
    };
    let candidate = ["rc", "beta"].into_iter().find_map(|word| Some((word, release.split_once(word)?)));
    let version = match candidate {
        Some((word, (minor, number))) => format!("v{minor}.0-{word}.{number}"),
        None => format!("v{release}"),
    };
    vec![("stdlib", version.clone()), ("toolchain", version)]
}

pub fn has_packages(format: &str) -> bool {
    !["advisories", "jobs", "mirror", "ostree", "static"].contains(&format)
}

pub(crate) fn has_semver(format: &str) -> bool {
    ["cargo", "go", "helm", "npm"].contains(&format)
}

/// Whether clients read this file also of versions that they do not install. Refusing it would break the builds that
/// already use the fix.
pub fn is_metadata(format: &str, file: &str) -> bool {
    let endings: &[&str] = match format {
        "gems" => &[".gemspec.rz"],
        "go" => &[".info", ".mod"],
        "maven" => &[".pom", ".pom.asc", ".module", ".module.asc", "/maven-metadata.xml"],
        "nuget" => &[".nuspec"],
        "pypi" => &[".metadata"],
        _ => &[],
    };
    endings.iter().any(|ending| file.ends_with(ending))
}

/// Refuses a name that no package of the format can have, such as one with a version in another notation.
pub(crate) fn check_name(format: &str, package: &str) -> Result<(), String> {
    let unscoped = package.strip_prefix('@').unwrap_or(package);
    let count = |letter| package.matches(letter).count();
    let (fits, example) = match format {
        "maven" => (count(':') == 1 && count('/') == 0, "org.example:logger"),
        "npm" => (count(':') == 0 && count('/') == count('@'), "left-pad or @acme/ui"),
        "go" => (count(':') == 0 && count('.') > 0, "example.org/module"),
        crate::IMAGE => (count(':') == 0 && !package.contains(char::is_uppercase), "shop/web"),
        "apt" | "cargo" | "gems" | "helm" | "nuget" | "pypi" | "yum" => {
            (count(':') + count('/') == 0, "logger")
        }
        _ => (true, "logger"),
    };
    let is_plain = unscoped.chars().all(|letter| letter.is_alphanumeric() || "._-+~:/*".contains(letter));
    // A star can stand for a separator.
    if (fits || package.contains('*'))
        && is_plain
        && package.len() <= 512
        && !unscoped.split([':', '/']).any(str::is_empty)
    {
        return Ok(());
    }
    Err(format!(
        "\"{package:.80}\" is neither one name such as {example} nor a pattern with *; versions follow the name after @"
    ))
}
