//! A gem's file is `gems/NAME-VERSION[-PLATFORM].gem`. Names and platforms may have dashes and numbers too. Pure.

use std::fmt;

use gossamer_format::File;

use super::version::{is_pre_release, is_version};

/// The platform of a gem that runs everywhere.
pub(super) const ANY_PLATFORM: &str = "ruby";

const NAME_BYTES_MAX: usize = 255;

/// What platforms begin with.
const PLATFORMS: [&str; 19] = [
    "aarch64",
    "amd64",
    "arm",
    "darwin",
    "i386",
    "i486",
    "i586",
    "i686",
    "java",
    "jruby",
    "linux",
    "mswin",
    "powerpc",
    "ppc",
    "riscv",
    "sparc",
    "universal",
    "x64",
    "x86",
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct FullName<'a> {
    pub(super) name: &'a str,
    pub(super) version: &'a str,
    pub(super) platform: &'a str,
}

impl<'a> FullName<'a> {
    /// `release` is `VERSION[-PLATFORM]`, as the compact index has it.
    pub(super) fn new(name: &'a str, release: &'a str) -> Self {
        let (version, platform) = release.split_once('-').unwrap_or((release, ANY_PLATFORM));
        Self { name, version, platform }
    }

    pub(super) fn of(file: &'a File) -> Self {
        let release = file
            .name
            .strip_prefix(&format!("gems/{}-", file.package))
            .and_then(|rest| rest.strip_suffix(".gem"));
        Self::new(&file.package, release.unwrap_or(&file.version))
    }

    /// Of several readings, it is the first with a known platform or none, as in `http-2-1.0` and `a-1-x86-darwin-9`.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let readings = text
            .match_indices('-')
            .filter_map(|(at, _)| Some(Self::new(text.get(..at)?, text.get(at + 1..)?)));
        let possible =
            readings.filter(|gem| is_name(gem.name) && is_version(gem.version) && is_name(gem.platform));
        possible.min_by_key(|gem| (!gem.has_known_platform(), !gem.version.contains('.')))
    }

    fn has_known_platform(self) -> bool {
        self.platform == ANY_PLATFORM || PLATFORMS.iter().any(|known| self.platform.starts_with(known))
    }

    /// Whether its parts are valid, and its file cannot be taken for that of another gem.
    pub(super) fn is_valid(self) -> bool {
        FullName::parse(&self.to_string()) == Some(self)
    }

    pub(super) fn release(self) -> String {
        let Self { version, platform, .. } = self;
        if platform == ANY_PLATFORM { version.to_owned() } else { format!("{version}-{platform}") }
    }

    pub(super) fn file(self) -> File {
        let mut file = File::new(format!("gems/{self}.gem"), self.name, self.version);
        if is_pre_release(self.version) {
            file.group = "pre-release".into();
        }
        file
    }
}

impl fmt::Display for FullName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.name, self.release())
    }
}

pub(super) fn is_name(text: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    text.len() <= NAME_BYTES_MAX && text.bytes().all(is_legal) && !text.trim_matches('.').is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_tells_its_gem() {
        for name in ["rake", "http-2", "jquery-1.4-rails", "font-4-java"] {
            for release in ["1.0", "2.0.rc1", "1.2-java", "3.16-x86_64-darwin-15", "1.0-x86-solaris-2.10"] {
                assert!(FullName::new(name, release).is_valid(), "{name} {release}");
            }
        }
        assert!(FullName::new("http-2", "1.0-wasm32-wasi").is_valid());
        for (name, release) in
            [("a-1.0-x86-darwin", "9"), ("a b", "1"), ("a", "1\n"), ("a", "v1"), ("", "1"), ("a", "1-")]
        {
            assert!(!FullName::new(name, release).is_valid(), "{name} {release}");
        }
    }
}
