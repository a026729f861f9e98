//! Who can be among the readers of a repository or a pattern, and when they cease to be. Pure.

use gossamer_server_access::access::teams::{AUTHENTICATED, TEAM, WITHOUT_TEAM_ROBOTS};

use super::aspects::Aspect;
use super::draft::Draft;
use super::state::Record;
use super::users::PRINCIPAL_BYTES_MAX;
use super::{Error, Kind};

/// More readers are a group.
const READERS_MAX: usize = 200;
const TEAM_READERS_MAX: usize = 256;

impl Draft<'_> {
    /// The policy matches each as a pattern, also in the requests of other teams, so it gets none from an owner.
    pub(super) fn check_readers(
        &self,
        name: &str,
        readers: &[String],
        present: &[String],
    ) -> Result<(), Error> {
        if readers == present {
            return Ok(());
        } else if readers.len() > READERS_MAX {
            return Err(Error::invalid(format!("it can have {READERS_MAX} readers at most: name a group")));
        }
        for reader in readers {
            if reader.len() > PRINCIPAL_BYTES_MAX || reader.contains(['*', '?', '{', '[', '\\']) {
                return Err(Error::invalid(format!(
                    "{reader:.80} cannot be a reader: write a user, a group, a team, authenticated or anonymous, without wildcards"
                )));
            } else if !reader.starts_with(TEAM)
                && reader != WITHOUT_TEAM_ROBOTS
                && let Some(mistake) = self.files.why_nobody(reader)
            {
                return Err(Error::invalid(mistake));
            } else if let Some(team) = team_of_reader(reader).filter(|_| !present.contains(reader))
                && self.view().state.team(team).is_none()
            {
                return Err(Error::unknown(Kind::Team, team));
            }
        }
        self.check_shares(name, readers)
    }

    /// Each core keeps all members of a team for each time that it is a reader.
    fn check_shares(&self, name: &str, readers: &[String]) -> Result<(), Error> {
        let count = |readers: &[String]| readers.iter().filter(|reader| reader.starts_with(TEAM)).count();
        if count(readers) == 0 {
            return Ok(());
        }
        let state = self.view().state;
        let shares = state.shares();
        let Some(owner) = Kind::Guard.team(name, &shares) else { return Ok(()) };
        let is_other =
            |other: &str| other != name && Kind::Guard.team(other, &shares).as_ref() == Some(&owner);
        let others = state.repositories_with(Aspect::Readers).filter(|(other, _)| is_other(other));
        if others.map(|(_, other)| count(&other.readers)).sum::<usize>() + count(readers) > TEAM_READERS_MAX {
            return Err(Error::Conflict(format!(
                "the repositories of one team can name teams as readers {TEAM_READERS_MAX} times: ask for a rule instead"
            )));
        }
        Ok(())
    }

    /// A reader may be named before it exists, so this is no error. It comes last, since the same change may add them.
    pub(super) fn note_unknown_readers(&mut self) {
        let mut notes = Vec::new();
        for name in self.edited(Kind::Repository) {
            let Some(repository) = self.view().state.repository(&name) else { continue };
            let earlier = self.before().state.repository(&name).map_or(&[][..], |it| &it.readers);
            for reader in repository.readers.iter().filter(|reader| !earlier.contains(reader)) {
                let Some(lack) = self.why_unknown(reader) else { continue };
                let name = name.trim_start_matches("artifacts/");
                notes.push(format!(
                    "{lack}: check the name, since whoever becomes {reader} can pull from {name}"
                ));
            }
        }
        self.notes.extend(notes);
    }

    /// None also for those whom only a provider, a directory or a token knows.
    fn why_unknown(&self, reader: &str) -> Option<String> {
        let view = self.view();
        match reader.split('/').collect::<Vec<_>>()[..] {
            ["user", user] if view.user_document(user).is_none() => Some(format!("there is no user {user}")),
            ["robot", team, robot] if !view.state.team(team)?.members.contains_key(reader) => {
                Some(format!("the team {team} has no robot {robot}"))
            }
            ["group", group] => {
                let mut users = view.state.of_kind(Kind::User);
                let is_member = |(name, record): (&str, &Record)| {
                    let Record::User(user) = record else { return false };
                    user.document(name, None).is_some_and(|user| user.groups.iter().any(|its| its == group))
                };
                (!users.any(is_member)).then(|| format!("no user is in the group {group}"))
            }
            _ => None,
        }
    }

    /// A team shares what it has. Its patterns must not open what the next team with those names will push.
    pub(super) fn end_readers_of_lost_patterns(&mut self) {
        if !self.has_edits_of(Kind::Team) {
            return;
        }
        let [before, after] = [self.before(), self.view()].map(|view| view.state.shares());
        let mut lost = Vec::new();
        for (name, repository) in self.view().state.repositories_with(Aspect::Wide) {
            let Some(team) = Kind::Repository.team(name, &before) else { continue };
            let is_lost = Kind::Repository.team(name, &after).as_ref() != Some(&team);
            if is_lost && !repository.readers.is_empty() && !self.stated_patterns.contains(name) {
                lost.push((name.to_owned(), team, repository.clone()));
            }
        }
        for (name, team, mut repository) in lost {
            let readers = std::mem::take(&mut repository.readers).join(", ");
            self.notes.push(format!(
                "{name} is no longer within the team {team}, and loses its readers: {readers}"
            ));
            self.set(Kind::Repository, &name, repository.into_record());
        }
    }

    /// A later user with that name must not inherit the right.
    pub(super) fn remove_from_readers(&mut self, reader: &str) {
        self.remove_readers(&|it| it == reader);
    }

    /// Neither must a later team, or its robots.
    pub(super) fn remove_team_from_readers(&mut self, team: &str) {
        self.remove_readers(&|reader| team_of_reader(reader) == Some(team));
    }

    fn remove_readers(&mut self, goes: &dyn Fn(&str) -> bool) {
        let shared = self.view().state.repositories_with(Aspect::Readers);
        let read = shared.filter(|(_, it)| it.readers.iter().any(|it| goes(it)));
        let read: Vec<_> = read.map(|(name, it)| (name.to_owned(), it.clone())).collect();
        for (name, mut repository) in read {
            repository.readers.retain(|it| !goes(it));
            self.set(Kind::Repository, &name, repository.into_record());
        }
    }
}

/// In a file from before an upgrade, `authenticated` has left out the robots of teams. To let those in, it is added beside
/// the narrower reader.
pub(super) fn without_widening(wanted: &[String], present: &[String]) -> Vec<String> {
    let has = |readers: &[String], reader: &str| readers.iter().any(|it| it == reader);
    let would_widen = has(present, WITHOUT_TEAM_ROBOTS)
        && !has(present, AUTHENTICATED)
        && !has(wanted, WITHOUT_TEAM_ROBOTS);
    let meant = |reader: &String| match reader.as_str() {
        AUTHENTICATED if would_widen => WITHOUT_TEAM_ROBOTS.to_owned(),
        other => other.to_owned(),
    };
    wanted.iter().map(meant).collect()
}

/// The team that a reader such as `team/NAME` or `robot/NAME/ROBOT` belongs to.
fn team_of_reader(reader: &str) -> Option<&str> {
    reader.strip_prefix(TEAM).or_else(|| Some(reader.strip_prefix("robot/")?.split_once('/')?.0))
}
