//! A guard as it is stored and shown, and what makes one invalid.

use std::collections::BTreeSet;

use gossamer_oci::Digest;
use gossamer_wildcard::Syntax;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::block::may_be_version;
use crate::{Block, Reach, Scope, Severity, ecosystems};

/// Stands for the format in a block or a waiver for images.
pub const IMAGE: &str = "image";

/// Among a guard's ecosystems, it says that no advisories exist for its repositories.
pub const NO_ECOSYSTEM: &str = "none";

const KEYS_MAX: usize = 16;
const KEY_BYTES_MAX: usize = 4096;
const ECOSYSTEMS_MAX: usize = 8;
const REASON_CHARS_MAX: usize = 500;

/// What a repository, a team or the registry refuses. An artifact must pass every guard that covers it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "GuardResource"))]
#[serde(default, deny_unknown_fields)]
pub struct Guard {
    /// A repository such as `artifacts/npm/shop`, a pattern such as `prod/**` or `**`, or `team:NAME`.
    pub name: String,
    /// Each includes the higher ones, and `low` also `unrated`, which includes no other.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub refuse: BTreeSet<Severity>,
    /// Like `refuse`, but downloads pass and are only reported.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub report: BTreeSet<Severity>,
    /// Whether `refuse` and `report` spare a vulnerability for which no fix is known. Malware is never spared.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub only_fixed: bool,
    /// Whether `refuse` and `report` leave images out, which otherwise need a scanner.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only_packages: bool,
    /// Whether indexes leave out the upstream's versions that any guard refuses.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub hide_refused: bool,
    /// Whether advisories also apply to what was published or imported here.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub also_published: bool,
    /// OSV's ecosystems for a format that has no fixed one, such as `Debian:12`. With `none`, wider guards apply no
    /// advisories here.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub ecosystems: BTreeSet<String>,
    /// Public keys in PEM. One of them must have signed an image.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub signers: BTreeSet<String>,
    /// Public keys in PEM, whose scans count. By default those of the guard `**`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub scanners: BTreeSet<String>,
    /// Whether an image that lacks the signature passes, and is only reported.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub report_unsigned: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blocks: Vec<Block>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waivers: Vec<Waiver>,
    /// As for a user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// Only read: where it does less than it seems to, or lacks advisories.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Lets a package pass for a while in spite of one advisory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Waiver {
    /// Such as `npm`, or `image`.
    pub format: String,
    /// For images, their repository. A `*` in it matches any text.
    pub package: String,
    /// As a refusal spells it. For an image, its digest with at least 12 digits. By default all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Its id, or an alias.
    pub advisory: String,
    pub reason: String,
    /// In RFC 3339.
    #[serde(with = "time::serde::rfc3339")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub until: OffsetDateTime,
    /// Whether it also holds against the other guards of the same repositories. Only an administrator's can, and does
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<bool>,
}

impl Waiver {
    /// Whether it is for this package, or this repository of images.
    #[doc(hidden)]
    pub fn names(&self, name: &str) -> bool {
        if self.format == IMAGE {
            return Syntax::Name.matches(&self.package, name);
        }
        ecosystems::names_package(&self.format, &self.package, name)
    }
}

/// How a key is shown: the beginning of what `sha256sum` prints for cosign's file.
pub fn key_id(pem: &str) -> String {
    format!("{:.8}", Digest::sha256(pem.as_bytes()).hex())
}

impl Guard {
    pub fn empty(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub fn scope(&self) -> Scope<'_> {
        Scope::of(&self.name)
    }

    /// Whether it refuses or reports any severity.
    pub fn judges_flaws(&self) -> bool {
        !self.refuse.is_empty() || !self.report.is_empty()
    }

    /// Scanners of images report no malware.
    pub fn judges_vulnerabilities(&self) -> bool {
        self.refuse.union(&self.report).any(|severity| *severity != Severity::Malware)
    }

    /// The ecosystems whose advisories it selects.
    pub fn named_ecosystems(&self) -> impl Iterator<Item = &String> {
        self.ecosystems.iter().filter(|ecosystem| *ecosystem != NO_ECOSYSTEM)
    }

    /// Refuses what could have no effect. Only formats can tell whether the versions of blocks exist in their order.
    pub fn check(&self, registry_has_scanners: bool) -> Result<(), String> {
        self.scope().check()?;
        let reach = self.scope().reach();
        let keys = self.signers.len() + self.scanners.len();
        let has_indexes = match reach {
            Reach::Images => false,
            Reach::Format(format) => ecosystems::has_packages(format) && !["apt", "yum"].contains(&format),
            Reach::Formats | Reach::Everything => true,
        };
        if keys > KEYS_MAX || self.ecosystems.len() > ECOSYSTEMS_MAX {
            return Err(format!("it can have {KEYS_MAX} keys and {ECOSYSTEMS_MAX} ecosystems at most"));
        } else if self.signers.union(&self.scanners).any(|key| key.len() > KEY_BYTES_MAX) {
            return Err(format!("the file of a key can have {KEY_BYTES_MAX} bytes at most"));
        } else if keys > 0 && !reach.includes(None) {
            return Err("--require-signature and --scanner are only for images".to_owned());
        } else if !self.ecosystems.is_empty() && !matches!(reach, Reach::Format(_)) {
            return Err("--ecosystem is only for repositories of one format, such as apt/debian".to_owned());
        } else if self.also_published && reach == Reach::Images {
            return Err("--also-published is only for packages".to_owned());
        } else if self.only_packages && reach != Reach::Everything {
            return Err("--only-packages is only for the guard of a team or of the registry".to_owned());
        } else if self.hide_refused && !has_indexes {
            return Err("--hide-refused is only for formats that render an upstream's index".to_owned());
        } else if self.only_fixed && !self.judges_vulnerabilities() {
            return Err("--only-fixed needs a severity in --refuse, such as high".to_owned());
        } else if self.report_unsigned && self.signers.is_empty() {
            return Err("`report_unsigned` needs `signers`".to_owned());
        }
        self.check_feed(registry_has_scanners)?;
        for block in &self.blocks {
            if !block.digests.is_empty() && !block.is_for_one_image() {
                return Err("only the block of one image can have `digests`".to_owned());
            }
            let checked = self.check_entry(&block.format, &block.package, &block.reason);
            checked
                .and(block.parse_versions())
                .map_err(|why| format!("the block {:.160}: {why}", block.to_string()))?;
        }
        self.waivers.iter().try_for_each(|waiver| {
            self.check_waiver(waiver).map_err(|why| format!("the waiver for {:.80}: {why}", waiver.package))
        })
    }

    fn check_feed(&self, registry_has_scanners: bool) -> Result<(), String> {
        let only_opts_out = !self.ecosystems.is_empty() && !self.judges_flaws();
        let lacks_ecosystem = self.named_ecosystems().next().is_none() && !only_opts_out;
        match self.scope().reach() {
            _ if !self.judges_flaws() && !self.also_published && self.ecosystems.is_empty() => Ok(()),
            Reach::Format(format) if !ecosystems::has_packages(format) => {
                Err(format!("no advisories apply to {format}, whose files have no packages"))
            }
            Reach::Format(format) if ecosystems::must_be_named(format) && lacks_ecosystem => Err(format!(
                "no advisories apply to {format} by themselves: name one of OSV's ecosystems with --ecosystem, \
                     such as Debian:12 for apt or AlmaLinux:9 for yum, or use `gossamer block`"
            )),
            Reach::Images if !self.judges_vulnerabilities() => {
                Err("scans of images report no malware: refuse a severity, such as critical".to_owned())
            }
            Reach::Images if self.scanners.is_empty() && !registry_has_scanners => {
                Err("images are judged by signed scans: name the scanner's public key with --scanner"
                    .to_owned())
            }
            Reach::Images | Reach::Format(_) | Reach::Formats | Reach::Everything => Ok(()),
        }
    }

    fn check_waiver(&self, waiver: &Waiver) -> Result<(), String> {
        let Waiver { format, package, version, advisory, reason, .. } = waiver;
        self.check_entry(format, package, reason)?;
        let is_plain =
            advisory.chars().all(|letter| letter.is_ascii_alphanumeric() || "-:._".contains(letter));
        if !is_plain || !advisory.contains('-') {
            return Err(format!("\"{advisory:.80}\" is no id of an advisory, such as CVE-2026-1234"));
        }
        match version {
            Some(digest) if format == IMAGE && !begins_digest(digest) => {
                Err("name an image by its digest, or name only its repository".to_owned())
            }
            Some(version) if !may_be_version(version) => Err("name one version, or none for all".to_owned()),
            Some(_) | None => Ok(()),
        }
    }

    fn check_entry(&self, format: &str, package: &str, reason: &str) -> Result<(), String> {
        if !ecosystems::has_packages(format) {
            return Err(format!(
                "the files of {format} have no packages: limit who reads them with --readers"
            ));
        } else if !self.scope().reach().includes(Some(format).filter(|format| *format != IMAGE)) {
            return Err(format!("{} has nothing of the format {format:.80}", self.scope()));
        }
        let is_line = !reason.trim().is_empty() && !reason.contains(char::is_control);
        if !is_line || reason.chars().count() > REASON_CHARS_MAX {
            return Err(format!("it needs a reason, in one line of at most {REASON_CHARS_MAX} characters"));
        }
        ecosystems::check_name(format, package)
    }
}

/// Lists show twelve digits.
pub(crate) fn begins_digest(text: &str) -> bool {
    let digits = text.strip_prefix("sha256:").or(text.strip_prefix("sha512:")).unwrap_or_default();
    (12..=128).contains(&digits.len())
        && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}
