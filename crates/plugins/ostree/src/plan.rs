//! Decides which summary a repository gets after a change, or that the change is refused. Pure.

use crate::delta::Deltas;
use crate::refs::{self, Refs};
use crate::signature::Signature;
use crate::summaries::{INDEX, Summaries};
use crate::summary::Summary;

/// Where a change comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    #[default]
    Push,
    /// Files that were uploaded one by one, and are in place already.
    Upload,
    Promotion {
        is_by_name: bool,
    },
    Sync {
        verifies: bool,
    },
}

/// The plugin's signing key for a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    Missing,
    /// There is none, and the operator allows an unsigned summary.
    Waived,
    /// That matters only if there is something to sign.
    Unusable,
    Configured {
        has_signed_present: bool,
    },
}

#[derive(Debug)]
pub(crate) struct Situation<'a> {
    pub(crate) origin: &'a Origin,
    pub(crate) key: Key,
    pub(crate) present: &'a Summaries,
    /// What [`binds`](Self::binds) said of the present signature. None if the plugin has not published that.
    pub(crate) is_bound: Option<bool>,
    /// Those of the repository that the change comes from.
    pub(crate) offered: &'a Summaries,
    /// All that there are after the change.
    pub(crate) refs: &'a Refs,
    pub(crate) deltas: &'a Deltas,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Offered,
    Present,
    Generated,
}

impl Key {
    pub(crate) fn exists(self) -> bool {
        matches!(self, Self::Configured { .. } | Self::Unusable)
    }
}

impl Situation<'_> {
    /// None if the summary would need a signature that nobody here can make.
    pub(crate) fn choose(&self) -> Option<Choice> {
        let has_key = self.key.exists();
        let needs_signature = has_key || (self.key == Key::Missing && self.expects_signature());
        if let Some(offered) = self.fitting(self.offered, needs_signature) {
            // Each repository may have a key of its own, and the clients of the target know only that.
            let is_signed_anew =
                has_key && offered.is_generated() && matches!(self.origin, Origin::Promotion { .. });
            if !is_signed_anew {
                return Some(Choice::Offered);
            }
        }
        let can_generate = has_key || !needs_signature;
        if let Some(present) = self.fitting(self.present, needs_signature) {
            let listed = present.deltas();
            let lacks_deltas =
                !present.has_delta_indexes() && self.deltas.keys().any(|delta| !listed.contains_key(delta));
            let has_other_key =
                present.is_generated() && self.key == Key::Configured { has_signed_present: false };
            if !(can_generate && (lacks_deltas || has_other_key)) {
                return Some(Choice::Present);
            }
        }
        can_generate.then_some(Choice::Generated)
    }

    /// Whether later changes are refused rather than lose the signature. One that merely came along with a copy gives way
    /// with a warning, or a mirror would stop for good because it was whole once.
    pub(crate) fn binds(&self, choice: Choice) -> bool {
        self.key.exists()
            || self.expects_signature()
            || (*self.origin == Origin::Push && choice == Choice::Offered)
    }

    /// Whether the result is signed less well than the repository was or its source is, and nobody has asked for that.
    pub(crate) fn loses_signature(&self, choice: Choice) -> bool {
        let next = match choice {
            Choice::Offered => self.offered.signature,
            Choice::Present => self.present.signature,
            Choice::Generated => Signature::Missing,
        };
        self.key == Key::Missing && next < self.present.signature.max(self.offered.signature)
    }

    /// How the repository differs from the offered summary, for a message.
    pub(crate) fn difference(&self) -> String {
        let listed = self.offered.refs();
        let unlisted = refs::shown(
            self.refs.iter().filter(|(path, id)| listed.get(*path) != Some(id)).map(|(path, _)| path),
        );
        let absent = refs::shown(listed.keys().filter(|path| !self.refs.contains_key(*path)));
        if self.offered.signature == Signature::Broken {
            "the source's summary.sig is damaged, or belongs to another summary".to_owned()
        } else if *self.origin == Origin::Upload {
            "its refs, summary and summary.sig do not match".to_owned()
        } else if self.offered.is_signed() && self.offered.signature < self.present.signature {
            "the source's summary has no OpenPGP signature".to_owned()
        } else if !self.offered.is_signed() {
            "it has a signed summary, and the change comes without one".to_owned()
        } else if !unlisted.is_empty() {
            format!("the source's signed summary lacks {unlisted}, or has another commit there")
        } else if !absent.is_empty() {
            format!("the source's signed summary also lists {absent}")
        } else {
            "the source's signed summary does not match the static deltas".to_owned()
        }
    }

    /// Whether clients are likely to verify the summary. Flatpak does by default, OSTree does not.
    fn expects_signature(&self) -> bool {
        let Self { present, offered, refs, .. } = *self;
        let has_flatpaks = refs::has_flatpaks(refs);
        if present.refs().is_empty() {
            let inherits = match self.origin {
                Origin::Push | Origin::Upload => true,
                Origin::Promotion { is_by_name } => *is_by_name || has_flatpaks,
                Origin::Sync { verifies } => *verifies && has_flatpaks,
            };
            return inherits
                && (offered.is_signed() || (has_flatpaks && offered.signature == Signature::Broken));
        }
        // An earlier release's command puts its summary in place first. A refusal would leave the other refs unlisted.
        let hides_refs = *self.origin == Origin::Upload && !has_flatpaks && refs.len() > present.refs().len();
        let is_source_faulty = offered.refs() == refs
            && offered.signature < present.signature
            && (has_flatpaks || offered.signature != Signature::Missing);
        present.is_signed() && (self.is_bound.unwrap_or(!hides_refs) || is_source_faulty)
    }

    /// The summary, if clients could use it for the repository as it will be.
    fn fitting<'a>(&self, summaries: &'a Summaries, needs_signature: bool) -> Option<&'a Summary> {
        let summary = summaries.summary.as_ref().filter(|summary| summary.refs == *self.refs)?;
        // Clients do without a delta that is missing, but fail on one with another checksum.
        let deltas_match =
            summary.deltas().iter().all(|(delta, id)| self.deltas.get(delta).is_none_or(|here| here == id));
        let suits_flatpak = summaries.files.contains_key(INDEX) || !summary.lacks_flatpak_cache();
        let suits = match summaries.signature {
            Signature::Missing => !needs_signature && suits_flatpak,
            Signature::Broken => false,
            Signature::Other => {
                !(self.key.exists() || (needs_signature && self.present.signature == Signature::OpenPgp))
            }
            Signature::OpenPgp => suits_flatpak || !self.key.exists(),
        };
        (deltas_match && suits).then_some(summary)
    }
}

#[cfg(test)]
mod tests;
