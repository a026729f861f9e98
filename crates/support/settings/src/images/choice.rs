//! Decides which member of a group answers for a name.

use gossamer_oci::RepositoryName;

/// A repository that may answer for a name in a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub repository: RepositoryName,
    /// What precedes the name there.
    pub prefix: String,
    pub is_cache: bool,
    /// An inclusion on the way has a pattern for the name.
    pub is_named: bool,
    /// A group on the way assigns the name to it.
    pub is_assigned: bool,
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
    /// The group's owner lets members take any name.
    pub allows_hiding: bool,
}

/// From where a group has served a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source<'a> {
    /// It has never served it.
    Unused,
    Member(&'a Candidate),
    /// From a repository that is no longer a member for this name.
    Gone,
}

/// What a member has under a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    Nothing,
    Stored,
    /// It was pushed to the member while that was in the group, and nobody has given it the name.
    Unconfirmed,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Choice<'a> {
    Member(&'a Candidate),
    /// The one of these that has published the name first.
    Oldest(Vec<&'a Candidate>),
    /// The first of these caches that has the name, or whose upstream has. Nobody, if there is none.
    FirstUpstream(Vec<&'a Candidate>),
    /// Nobody, until the group's owner has decided between what this member has published and an upstream.
    Unconfirmed(&'a Candidate),
    /// Nobody, until the group's owner has named a new source.
    Gone,
}

impl Candidates {
    /// Whether a member that publishes the name now must wait for the group's owner. Otherwise whoever may push to one
    /// member could replace everybody's base image.
    pub fn needs_confirmation(&self, source: Source<'_>) -> bool {
        let has_other_source = source == Source::Gone || self.all.iter().any(|it| it.is_cache);
        has_other_source && !self.is_reserved && !self.allows_hiding
    }

    pub fn choose<'a>(&'a self, holding: impl Fn(&Candidate) -> Holding, source: Source<'a>) -> Choice<'a> {
        // A stranger may have the name of a deleted image, at an upstream or in another member.
        if let Source::Member(member) = source
            && !member.is_cache
            && (!self.is_assigned || holding(member) != Holding::Nothing)
        {
            return Choice::Member(member);
        }
        let (caches, hosted): (Vec<_>, Vec<_>) = self.all.iter().partition(|it| it.is_cache);
        let must_wait = |it: &Candidate| {
            holding(it) == Holding::Unconfirmed && !it.is_assigned && self.needs_confirmation(source)
        };
        let publishers = hosted.into_iter().filter(|it| holding(it) != Holding::Nothing);
        let (unconfirmed, published): (Vec<_>, Vec<_>) = publishers.partition(|it| must_wait(it));
        match (published.as_slice(), unconfirmed.first(), source) {
            ([only], ..) => Choice::Member(only),
            ([_, ..], ..) => Choice::Oldest(published),
            // An assignment to a cache is the owner's decision against that member.
            ([], Some(member), _) if !self.is_assigned => Choice::Unconfirmed(member),
            ([], _, _) if self.is_reserved => Choice::FirstUpstream(Vec::new()),
            ([], _, Source::Member(cache)) if cache.is_cache => Choice::Member(cache),
            ([], _, Source::Gone) if !self.is_assigned => Choice::Gone,
            ([], _, _) => Choice::FirstUpstream(caches),
        }
    }
}
