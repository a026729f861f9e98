//! What the repositories of another server become here. Pure.

use anyhow::{Context as _, bail, ensure};
use gossamer_settings::images::Host;
use reqwest::Url;
use serde::Serialize;

/// Of nested groups.
const DEPTH_MAX: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Apt,
    Cargo,
    Files,
    Gems,
    Go,
    Helm,
    Images,
    Maven,
    Npm,
    Nuget,
    Pypi,
    Yum,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub(super) enum Role {
    Hosted,
    /// Without the right to read the source's settings, these are empty.
    Proxy {
        upstream: String,
    },
    Group {
        members: Vec<String>,
        upload_to: Option<String>,
    },
}

/// A repository of the source.
#[derive(Clone, Debug)]
pub(super) struct Repository {
    pub(super) source_name: String,
    pub(super) source_format: String,
    /// Without its format.
    pub(super) name: String,
    pub(super) format: Option<Format>,
    pub(super) role: Role,
    /// Where the source answers the format's clients, with a last slash. Empty if that is the source itself.
    pub(super) index: String,
    /// The paths at which clients have known it.
    pub(super) prefixes: Vec<String>,
    /// Of apt, if it is the same for all files.
    pub(super) suite: Option<String>,
    /// Of RPMs: whether each directory is a repository of its own.
    pub(super) has_several_indexes: bool,
    /// Of images: the host names and ports at which their names have no prefix.
    pub(super) hosts: Vec<Host>,
    /// Of a proxy of images: whether `alpine` means `library/alpine`.
    pub(super) is_of_docker_hub: bool,
    /// Of a proxy: whether it serves only what it has stored.
    pub(super) is_offline: bool,
    /// Whether the login may not read its settings, and so may not see everything else either.
    pub(super) is_withheld: bool,
    /// What is not brought.
    pub(super) notes: Vec<String>,
    pub(super) files: Option<u64>,
}

impl Format {
    pub(super) fn plugin(self) -> &'static str {
        match self {
            Self::Apt => "apt",
            Self::Cargo => "cargo",
            Self::Files => "static",
            Self::Gems => "gems",
            Self::Go => "go",
            Self::Helm => "helm",
            Self::Images => "",
            Self::Maven => "maven",
            Self::Npm => "npm",
            Self::Nuget => "nuget",
            Self::Pypi => "pypi",
            Self::Yum => "yum",
        }
    }
}

impl Repository {
    pub(super) fn new(source_name: &str, source_format: &str, mut role: Role) -> Self {
        let mut notes = Vec::new();
        let mut is_of_docker_hub = false;
        if let Role::Proxy { upstream } = &mut role
            && let Ok(url) = upstream.parse::<Url>()
        {
            if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
                notes.push(
                    "the login or query in its upstream's URL: use `gossamer repo set --upstream-user`"
                        .to_owned(),
                );
            }
            is_of_docker_hub = url.domain().is_some_and(|host| host.ends_with(".docker.io"));
            *upstream = url.origin().ascii_serialization() + url.path();
        }
        let source_format = source_format.to_lowercase();
        let format = match source_format.as_str() {
            "apt" | "debian" => Some(Format::Apt),
            "cargo" => Some(Format::Cargo),
            "docker" | "oci" | "helmoci" => Some(Format::Images),
            "gems" | "rubygems" => Some(Format::Gems),
            "go" => Some(Format::Go),
            "helm" => Some(Format::Helm),
            "nuget" => Some(Format::Nuget),
            "maven" | "maven2" | "gradle" => Some(Format::Maven),
            "npm" => Some(Format::Npm),
            "pypi" => Some(Format::Pypi),
            "raw" | "generic" => Some(Format::Files),
            // static caches those on demand.
            "yum" | "rpm" | "alpine" if matches!(role, Role::Proxy { .. }) => Some(Format::Files),
            "yum" | "rpm" => Some(Format::Yum),
            _ => None,
        };
        Self {
            source_name: source_name.to_owned(),
            source_format,
            name: own_name(source_name),
            format,
            role,
            index: String::new(),
            prefixes: Vec::new(),
            suite: None,
            has_several_indexes: false,
            hosts: Vec::new(),
            is_of_docker_hub,
            is_offline: false,
            is_withheld: false,
            notes,
            files: None,
        }
    }

    /// Empty for images, and for an unknown format.
    pub(super) fn plugin(&self) -> &'static str {
        self.format.map_or("", Format::plugin)
    }

    /// As users type it.
    pub(super) fn target(&self) -> String {
        format!("{}/{}", self.plugin(), self.name).trim_start_matches('/').to_owned()
    }

    pub(super) fn is_proxy(&self) -> bool {
        matches!(self.role, Role::Proxy { .. })
    }

    /// The hosted repositories and proxies in a group, also through the groups in it.
    pub(super) fn leaves<'a>(&'a self, plan: &'a [Self]) -> Vec<&'a Self> {
        let Role::Group { members, .. } = &self.role else { return vec![self] };
        let members = members.iter().filter_map(|name| plan.iter().find(|it| it.source_name == *name));
        let mut leaves = Vec::<&Self>::new();
        for leaf in members.flat_map(|member| member.leaves(plan)) {
            if leaves.iter().all(|other| other.source_name != leaf.source_name) {
                leaves.push(leaf);
            }
        }
        leaves
    }

    /// Refuses what has no counterpart here.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        const UNREAD: &str = "the source does not show its settings: that takes an administrator, and in Artifactory a paid edition";
        let theirs = &self.source_format;
        let format = self.format.with_context(|| format!("the format {theirs} cannot be imported"))?;
        match &self.role {
            Role::Hosted => ensure!(
                !self.has_several_indexes,
                "it has an index in each directory: copy each with `gossamer repo set yum/NAME --upstream URL`"
            ),
            Role::Proxy { upstream } => {
                ensure!(!upstream.is_empty(), UNREAD);
                let url = gossamer_format::rules::upstream_url(upstream).map_err(anyhow::Error::msg)?;
                ensure!(
                    format != Format::Nuget || upstream.ends_with("/index.json") || upstream.contains("/v3"),
                    "its upstream has NuGet's older protocol: set the URL of an index.json by hand"
                );
                let is_git = url.path().ends_with(".git/") || url.host_str() == Some("github.com");
                ensure!(
                    !is_git || format == Format::Files,
                    "its upstream is a Git server: set a sparse index or a module proxy by hand"
                );
            }
            Role::Group { members, .. } => {
                let has_groups = ![Format::Apt, Format::Files, Format::Yum].contains(&format);
                ensure!(
                    has_groups,
                    "the format {theirs} has no groups here: give clients the URLs of its members"
                );
                ensure!(!members.is_empty(), UNREAD);
            }
        }
        Ok(())
    }
}

/// Lower-case words with one separator between them.
fn own_name(theirs: &str) -> String {
    let mut name = String::new();
    for letter in theirs.to_lowercase().chars() {
        if letter.is_ascii_alphanumeric() {
            name.push(letter);
        } else if name.ends_with(|last: char| last.is_ascii_alphanumeric()) {
            name.push(if "._".contains(letter) { letter } else { '-' });
        }
    }
    name.trim_end_matches(['.', '_', '-']).to_owned()
}

/// Those that are `asked` for, or all, with each group after its members.
pub(super) fn arrange(all: Vec<Repository>, asked: &[String]) -> anyhow::Result<Vec<Repository>> {
    ensure!(!all.is_empty(), "the source shows no repository: give a login with --credentials-file");
    if let Some(unknown) = asked.iter().find(|name| all.iter().all(|it| it.source_name != **name)) {
        bail!("the source shows no repository {unknown:?}");
    }
    let mut plan = Vec::new();
    for repository in all.iter().filter(|it| asked.is_empty() || asked.contains(&it.source_name)) {
        add(&mut plan, &all, repository, 0)?;
    }
    Ok(plan)
}

fn add(
    plan: &mut Vec<Repository>,
    all: &[Repository],
    repository: &Repository,
    depth: usize,
) -> anyhow::Result<()> {
    let name = &repository.source_name;
    ensure!(depth < DEPTH_MAX, "the source's group {name} includes itself");
    if let Some(other) = plan.iter().find(|other| other.target() == repository.target()) {
        ensure!(
            other.source_name == *name,
            "both {name} and {} would become {}",
            other.source_name,
            other.target()
        );
        return Ok(());
    }
    if let Role::Group { members, .. } = &repository.role {
        for member in all.iter().filter(|it| members.contains(&it.source_name)) {
            add(plan, all, member, depth + 1)?;
        }
    }
    plan.push(repository.clone());
    Ok(())
}

/// Takes the excluded repositories out of the plan, and returns them.
///
/// A group goes on without a proxy. It waits for any other member, whose names an upstream would get otherwise.
pub(super) fn exclude(plan: &mut Vec<Repository>, is_excluded: impl Fn(&str) -> bool) -> Vec<Repository> {
    let excluded: Vec<_> = plan.extract_if(.., |it| is_excluded(&it.source_name)).collect();
    let is_gone = |name: &String| excluded.iter().any(|it| it.is_proxy() && it.source_name == *name);
    for repository in plan {
        if let Role::Group { members, .. } = &mut repository.role
            && !members.iter().all(is_gone)
        {
            members.retain(|name| !is_gone(name));
        }
    }
    excluded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_brings_its_members_first_and_no_two_repositories_become_one() {
        let group = |name, member: &str| {
            Repository::new(name, "npm", Role::Group { members: vec![member.into()], upload_to: None })
        };
        let hosted = |name| Repository::new(name, "npm", Role::Hosted);
        let all =
            vec![group("all", "Our__Team."), hosted("Our__Team."), hosted("our_team"), group("loop", "loop")];
        let arranged = |asked: &[&str]| match arrange(
            all.clone(),
            &Vec::from_iter(asked.iter().map(ToString::to_string)),
        ) {
            Ok(plan) => plan.iter().map(Repository::target).collect::<Vec<_>>().join(" "),
            Err(error) => error.to_string(),
        };
        assert_eq!(arranged(&["all"]), "npm/our_team npm/all");
        assert_eq!(arranged(&[]), "both our_team and Our__Team. would become npm/our_team");
        assert_eq!(arranged(&["loop"]), "the source's group loop includes itself");
    }
}
