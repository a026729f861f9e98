//! Keeps a name with the upstream that has supplied it, whatever the other upstreams gain later.

use super::Group;
use super::choice::Choice;
use super::member::Member;
use super::source::{Recorded, RecordedUpstream};
use crate::host::proxy::Remote;
use crate::{Download, Result, Source};

impl Group {
    /// Takes the upstreams out of the choice that would replace the name's source. `index` is where the format finds the
    /// package at an upstream.
    pub(super) async fn keep_with_source<'a>(&'a self, choice: &mut Choice<'a>, index: &str) -> Result<()> {
        let package = choice.package.clone();
        if choice.upstreams.len() < 2 || package.is_empty() {
            return Ok(());
        }
        let Recorded::Upstream(RecordedUpstream { member, group, has_moved }) = choice.recorded else {
            return Ok(());
        };
        // The settings have named another source.
        if !choice.upstreams.contains(&member) {
            return Ok(());
        }
        let (rivals, others): (Vec<&Member>, Vec<&Member>) = choice.upstreams.iter().partition(|other| {
            **other != member && other.is_within(&group.repository) && !member.merges_with(other, &package)
        });
        if rivals.is_empty() {
            return Ok(());
        }
        choice.is_freed = !(has_moved || self.remote(member).await?.keeps(&package, index).await?);
        if choice.is_freed {
            return Ok(());
        }
        if self.host.description.merges_upstreams {
            choice.put_sources_before(&rivals);
            return Ok(());
        }
        choice.upstreams = others;
        for rival in rivals {
            choice.note(rival, "is not asked, since the name stays with the member that has supplied it");
        }
        Ok(())
    }

    /// Like [`keep_with_source`](Self::keep_with_source), and also for a name that was used before groups kept records
    /// of upstreams. Its source has served it, and all upstreams before that have lacked it.
    pub(super) async fn settle_source<'a>(&'a self, choice: &mut Choice<'a>, index: &str) -> Result<()> {
        let is_open = matches!(choice.recorded, Recorded::Nothing)
            && choice.publications.is_empty()
            && !choice.package.is_empty()
            && !index.is_empty();
        if is_open
            && let Some(member) = self.unrecorded_source(choice, index).await?
            && let Some(group) = self.members.last()
        {
            choice.further_sources = self.remember_upstream(choice, member, index).await?;
            choice.recorded = Recorded::Upstream(RecordedUpstream { member, group, has_moved: false });
        }
        self.keep_with_source(choice, index).await
    }

    async fn unrecorded_source<'a>(&self, choice: &Choice<'a>, index: &str) -> Result<Option<&'a Member>> {
        let package = choice.package.as_str();
        if self.host.description.merges_upstreams {
            return self.first_that_has_served(choice).await;
        }
        for (position, &member) in choice.upstreams.iter().enumerate().skip(1) {
            if !self.remote(member).await?.keeps(package, index).await? {
                continue;
            }
            let any_file = Download::new(package, package, Source::Index(index.to_owned()));
            for &earlier in choice.upstreams.iter().take(position) {
                if !self.remote(earlier).await?.has_lacked(&any_file, false).await? {
                    return Ok(None);
                }
            }
            return Ok(Some(member));
        }
        Ok(None)
    }

    /// The member's upstream for one name. If it is offline, it fails for its own names and lacks all others.
    pub(super) async fn remote_for(&self, member: &Member, choice: &Choice<'_>) -> Result<Remote> {
        let remote = self.remote(member).await?;
        let package = choice.package.as_str();
        if !member.settings.offline || package.is_empty() || !choice.publications.is_empty() {
            return Ok(remote);
        }
        let is_alone = choice.upstreams.len() - choice.fallbacks.len() == 1;
        let is_recorded = choice.recorded.upstream() == Some(member) && is_alone;
        let is_assigned = member.path().any(|group| member.is_assigned_by(group, package));
        let is_source = is_recorded || is_assigned || member.is_limited() || self.members.len() == 1;
        Ok(if is_source { remote.into_source() } else { remote })
    }
}
