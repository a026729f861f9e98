//! Finds the user that a task runs as in the machine's user database. (passwd(5), group(5))

use std::fs;
use std::path::PathBuf;

use rustix::fs::{Gid, Uid};
use serde::{Deserialize, Serialize};

/// A user with its groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct User {
    uid: u32,
    gid: u32,
    /// The supplementary groups.
    groups: Vec<u32>,
}

/// The home directory of a user who is given by name or id, or else of this process's.
pub(crate) fn home(user: Option<&str>) -> Option<PathBuf> {
    let own = rustix::process::geteuid().as_raw().to_string();
    let wanted = user.unwrap_or(&own);
    fs::read_to_string("/etc/passwd").ok()?.lines().find_map(|line| {
        let fields: Vec<_> = line.split(':').collect();
        let [name, _, uid, _, _, home, ..] = fields[..] else { return None };
        [name, uid].contains(&wanted).then(|| home.into())
    })
}

// === impl User ===

impl User {
    /// Finds a user by name or id.
    pub(crate) fn find(text: &str) -> Result<Self, String> {
        let read =
            |file: &str| fs::read_to_string(file).map_err(|error| format!("cannot read {file}: {error}"));
        Self::among(text, &read("/etc/passwd")?, &read("/etc/group")?)
    }

    fn among(text: &str, users: &str, groups: &str) -> Result<Self, String> {
        let fields = |line: &'_ str| {
            let mut fields = line.split(':');
            let (name, uid, gid) =
                (fields.next()?, fields.nth(1)?.parse().ok()?, fields.next()?.parse().ok()?);
            Some((name.to_owned(), uid, gid))
        };
        let number = text.parse::<u32>().ok();
        let known =
            users.lines().filter_map(fields).find(|(name, uid, _)| name == text || Some(*uid) == number);
        let (name, uid, gid) =
            known.ok_or_else(|| format!("the user {text:?} does not exist on this machine"))?;
        let member = |line: &str| {
            let mut fields = line.split(':');
            let (gid, members) = (fields.nth(2)?.parse().ok()?, fields.next()?);
            members.split(',').any(|member| member == name).then_some(gid)
        };
        Ok(Self { uid, gid, groups: groups.lines().filter_map(member).collect() })
    }

    pub(crate) fn uid(&self) -> Uid {
        Uid::from_raw(self.uid)
    }

    pub(crate) fn gid(&self) -> Gid {
        Gid::from_raw(self.gid)
    }

    pub(crate) fn groups(&self) -> Vec<Gid> {
        self.groups.iter().copied().map(Gid::from_raw).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::User;

    const USERS: &str = "root:x:0:0:root:/root:/bin/sh\nworker:x:1001:100::/home/worker:/bin/sh\n";
    const GROUPS: &str = "root:x:0:\nvideo:x:44:other,worker\nworkers:x:45:workerly\n";

    #[test]
    fn a_user_is_known_by_name_or_number_with_its_groups() {
        let worker = User { uid: 1001, gid: 100, groups: vec![44] };
        assert_eq!(User::among("worker", USERS, GROUPS).as_ref(), Ok(&worker));
        assert_eq!(User::among("1001", USERS, GROUPS).as_ref(), Ok(&worker));
        assert!(User::among("work", USERS, GROUPS).unwrap_err().contains("\"work\""));
    }
}
