//! Decides which member of a group answers for a name.

use gossamer_oci::RepositoryName;

/// A repository that may answer for a name in a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub repository: RepositoryName,
    /// What precedes the name there.
    pub prefix: String,
    pub is_cache: bool,
    /// What the nested groups on the way call it.
    pub through: Vec<RepositoryName>,
}

/// All that the settings say about one name in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidates {
    pub group: String,
    /// Without the group's prefix.
    pub name: String,
    /// In the order of the members.
    pub all: Vec<Candidate>,
    /// No upstream is asked.
    pub is_reserved: bool,
    /// It no longer belongs to a member that has deleted it.
    pub is_assigned: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Choice<'a> {
    Member(&'a Candidate),
    /// The one of these that has published the name first.
    Oldest(Vec<&'a Candidate>),
    /// The first of these caches that has the name, or whose upstream has. Nobody, if there is none.
    FirstUpstream(Vec<&'a Candidate>),
}

impl Candidates {
    /// `recorded` is the one from which the group has served the name.
    pub fn choose<'a>(
        &'a self,
        is_stored: impl Fn(&Candidate) -> bool,
        recorded: Option<&'a Candidate>,
    ) -> Choice<'a> {
        let (caches, mut published): (Vec<_>, Vec<_>) = self.all.iter().partition(|it| it.is_cache);
        published.retain(|it| is_stored(it));
        match (published.as_slice(), recorded) {
            (_, Some(recorded)) if published.contains(&recorded) => Choice::Member(recorded),
            ([only], _) => Choice::Member(only),
            ([_, ..], _) => Choice::Oldest(published),
            // A stranger may have the name of a deleted image at an upstream.
            ([], Some(recorded)) if !recorded.is_cache && !self.is_assigned => Choice::Member(recorded),
            ([], _) if self.is_reserved => Choice::FirstUpstream(Vec::new()),
            ([], Some(recorded)) if recorded.is_cache && is_stored(recorded) => Choice::Member(recorded),
            ([], _) => Choice::FirstUpstream(caches),
        }
    }
}
