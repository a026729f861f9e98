//! Decides which summary a repository gets after a change, or that the change is refused. Pure.

use crate::delta::Deltas;
use crate::refs::{self, Refs};
use crate::summaries::{INDEX, Summaries};
use crate::summary::Summary;

/// Where a change comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    #[default]
    Push,
    Promotion {
        is_by_name: bool,
    },
    Sync {
        remote: String,
        verifies: bool,
    },
}

/// The plugin's signing key for a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    Missing,
    /// There is none, and the operator allows an unsigned summary.
    Waived,
    Configured {
        has_signed_present: bool,
    },
}

#[derive(Debug)]
pub(crate) struct Situation<'a> {
    pub(crate) origin: &'a Origin,
    pub(crate) key: Key,
    pub(crate) present: &'a Summaries,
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

impl Situation<'_> {
    /// None if the summary would need a signature that nobody here can make.
    pub(crate) fn choose(&self) -> Option<Choice> {
        let has_key = matches!(self.key, Key::Configured { .. });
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

    /// How the repository differs from the offered summary, for a message.
    pub(crate) fn difference(&self) -> String {
        let listed = self.offered.refs();
        let unlisted = refs::shown(
            self.refs.iter().filter(|(path, id)| listed.get(*path) != Some(id)).map(|(path, _)| path),
        );
        let absent = refs::shown(listed.keys().filter(|path| !self.refs.contains_key(*path)));
        if !self.offered.is_signed() {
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
        // Those of a repository that has been serving refs without a signature do not.
        let is_new = self.present.refs().is_empty();
        let inherits = match self.origin {
            Origin::Push => true,
            Origin::Promotion { is_by_name } => is_new && (*is_by_name || refs::has_flatpaks(self.refs)),
            Origin::Sync { verifies, .. } => is_new && *verifies && refs::has_flatpaks(self.refs),
        };
        self.present.is_signed() || (self.offered.is_signed() && inherits)
    }

    /// The summary, if clients could use it for the repository as it will be.
    fn fitting<'a>(&self, summaries: &'a Summaries, needs_signature: bool) -> Option<&'a Summary> {
        let summary = summaries.summary.as_ref().filter(|summary| summary.refs == *self.refs)?;
        // Clients do without a delta that is missing, but fail on one with another checksum.
        let deltas_match =
            summary.deltas().iter().all(|(delta, id)| self.deltas.get(delta).is_none_or(|here| here == id));
        let suits_flatpak = summaries.files.contains_key(INDEX) || !summary.lacks_flatpak_cache();
        (deltas_match && (summaries.is_signed() || (!needs_signature && suits_flatpak))).then_some(summary)
    }
}

#[cfg(test)]
mod tests;
