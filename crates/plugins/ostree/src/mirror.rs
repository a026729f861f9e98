//! Decides from a mirror's earlier syncs what the next one accepts and deletes. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_sdk::sync::Unreadable;
use gossamer_sdk::{Digest, PluginError};

use crate::refs::{self, architecture};
use crate::settings::Request;
use crate::store::Synced;
use crate::summaries::{INDEX, IndexFault, Summaries};

pub(crate) struct Mirror<'a> {
    pub(crate) remote: &'a str,
    pub(crate) url: Digest,
    pub(crate) request: &'a Request,
    pub(crate) present: &'a Summaries,
    /// All refs. Those from pushes, promotions and earlier releases have no mark.
    pub(crate) marks: &'a BTreeMap<String, Option<Synced>>,
}

impl Mirror<'_> {
    pub(crate) fn mark(&self, is_verified: Option<bool>) -> Synced {
        Synced { remote: self.remote.to_owned(), url: self.url, is_verified, prunes: self.prunes() }
    }

    /// Whether the upstream's summary is verified. A mirror that has been doing without goes on if it is not.
    pub(crate) fn accept(&self, verdict: Result<bool, String>) -> Result<bool, String> {
        let is_relied_on = self.present.is_signed() && self.own().any(|mark| mark.is_verified == Some(true));
        match verdict {
            Ok(false) if is_relied_on => Err("the mirror has a signed summary, and the remote's is no longer signed with a trusted key. If \
                that is intended, give `gossamer repo set` the new key in --option gpg_key, or sync once with --option no_gpg_verify=true".to_owned()),
            Err(_) if !self.present.is_signed() && !self.marks.is_empty() => Ok(false),
            verdict => verdict,
        }
    }

    /// Refuses to go on without an index that cannot be read, unless the mirror has been doing without.
    pub(crate) fn check_index(&self, upstream: &Summaries) -> Result<(), PluginError> {
        let mut unreadable = Unreadable::default();
        if upstream.index_fault == Some(IndexFault::Unreadable)
            && (self.marks.is_empty() || self.present.files.contains_key(INDEX))
        {
            unreadable.add(INDEX, "it is damaged, or a file that it names in summaries/ is");
        }
        Ok(self.request.safeguards()?.check_unreadable(&unreadable, 1)?)
    }

    /// The refs that a sync of all refs deletes.
    pub(crate) fn dropped(&self, upstream: &Summaries) -> Result<Vec<String>, PluginError> {
        let is_confirmed = self.request.allow_deletions;
        // Flatpak needs the upstream's signature, which holds only for the upstream's refs.
        let is_needed = self.present.is_signed() && refs::has_flatpaks(self.present.refs());
        if !(is_confirmed || is_needed || self.prunes() || self.request.max_delete_percent.is_some()) {
            return Ok(Vec::new());
        }
        let is_own = |mark: &Synced| {
            mark.url == self.url || (is_confirmed && !self.remote.is_empty() && mark.remote == self.remote)
        };
        let own = self.marks.iter().filter(|(_, mark)| mark.as_ref().is_some_and(is_own));
        let mut dropped: Vec<_> = own.map(|(path, _)| path.clone()).collect();
        let before = dropped.len() as u64;
        dropped.retain(|path| !upstream.refs().contains_key(path));
        if upstream.index_fault.is_some() && !is_confirmed {
            // Only the index may list the refs of some architectures.
            let listed: BTreeSet<_> = upstream.refs().keys().filter_map(|path| architecture(path)).collect();
            dropped.retain(|path| architecture(path).is_none_or(|one| listed.contains(one)));
        }
        self.request
            .safeguards()?
            .check_deletions(dropped.len() as u64, before, upstream.refs().len() as u64)
            .map_err(|error| {
                format!("the remote no longer lists the refs {}: {error}", refs::shown(&dropped))
            })?;
        Ok(dropped)
    }

    /// Earlier releases promised that dropped refs stay, so only a mirror that has begun empty since deletes them unasked.
    fn prunes(&self) -> bool {
        self.marks.is_empty() || self.marks.values().flatten().any(|mark| mark.prunes)
    }

    fn own(&self) -> impl Iterator<Item = &Synced> {
        self.marks.values().flatten().filter(|mark| mark.url == self.url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Id;
    use crate::signature::Signature;
    use crate::summary::Summary;

    fn signed(path: &str) -> Summaries {
        let refs = [(path.to_owned(), Id::of(&[1; 32]).unwrap())].into();
        Summaries {
            summary: Some(Summary { refs, ..Summary::default() }),
            signature: Signature::OpenPgp,
            ..Summaries::default()
        }
    }

    #[test]
    fn only_refs_from_the_same_url_are_deleted_unasked_and_older_mirrors_keep_theirs() {
        let [url, other] = [b"a", b"b"].map(|url| Digest::sha256(url));
        for (path, from, prunes, is_confirmed, is_deleted) in [
            ("os", Some(url), true, false, true),
            ("os", Some(url), false, false, false),
            ("os", Some(url), false, true, true),
            ("app/a/b/c", Some(url), false, false, true),
            ("os", Some(other), true, false, false),
            ("os", Some(other), true, true, true),
            ("os", None, true, true, false),
        ] {
            let mark =
                from.map(|url| Synced { remote: "origin".to_owned(), url, is_verified: Some(true), prunes });
            let marks = &[(path.to_owned(), mark)].into();
            let request =
                &serde_json::from_value(serde_json::json!({ "allow_deletions": is_confirmed })).unwrap();
            let mirror = Mirror { remote: "origin", url, request, present: &signed(path), marks };
            assert_eq!(
                mirror.dropped(&signed("new")).unwrap() == [path],
                is_deleted,
                "{marks:?} {is_confirmed}"
            );
            assert_eq!(mirror.accept(Ok(false)).is_err(), from == Some(url));
            let unsigned = Mirror { present: &Summaries::default(), ..mirror };
            assert_eq!(unsigned.accept(Err("stale".to_owned())), Ok(false));
        }
    }
}
