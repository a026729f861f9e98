//! Finds the parts of a rule that can never act. They are no errors, since releases have stored such rules.

use gossamer_guards::Versions;

use crate::protection::{is_range, numeric_order, split_image, split_range};
use crate::{KeepRule, Origins};

/// What the repositories of a rule can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contents {
    pub images: bool,
    pub packages: bool,
    pub own: bool,
    pub fetched: bool,
}

impl KeepRule {
    /// One sentence for each.
    pub fn warnings(&self, contents: Contents) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.untagged_for.is_some() && !contents.images {
            warnings.push("--untagged-for does nothing here, because it is for images.".to_owned());
        }
        match self.only {
            Some(Origins::Fetched) if !contents.fetched => {
                warnings.push("The rule deletes nothing here, because nothing is fetched.".to_owned());
            }
            Some(Origins::Own) if !contents.own => {
                warnings.push("The rule deletes nothing here, because all is fetched.".to_owned());
            }
            Some(_) | None => {}
        }
        if !self.keeps_all() && self.protect.iter().any(|pattern| pattern == "*") {
            warnings.push("The rule deletes no version, because it protects all.".to_owned());
        }
        for pattern in &self.protect {
            let reason = why_idle(pattern, contents);
            warnings
                .extend(reason.map(|reason| format!("--protect {pattern:?} protects nothing: {reason}.")));
        }
        warnings
    }
}

fn why_idle(pattern: &str, contents: Contents) -> Option<String> {
    let of_images = split_image(pattern).1;
    let is_for_images = !contents.packages || (contents.images && is_range(of_images));
    let versions = if is_for_images { of_images } else { split_range(pattern).1 };
    if is_range(versions) {
        return match Versions::parse(versions, false) {
            Err(reason) => Some(reason),
            // Only a format knows the other versions, and the order of pre-releases.
            Ok(range) if range.bounds().any(|bound| !is_plain(bound)) => None,
            Ok(range) => range.mistake(&numeric_order),
        };
    }
    let is_other_syntax = versions.starts_with(['^', '~', '!']) || versions.ends_with(".x");
    let is_no_tag = !contents.packages && versions.contains([' ', '+', '<', '>', '=']);
    (is_other_syntax || is_no_tag)
        .then(|| "write a pattern such as '1.*', or a range such as '>=1.0.0 <2.0.0'".to_owned())
}

fn is_plain(version: &str) -> bool {
    version.split('.').all(|number| number.parse::<u64>().is_ok())
}
