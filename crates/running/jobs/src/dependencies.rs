//! Which jobs must have run before another, found by comparing what jobs write with what others read.

use serde::Serialize;

use crate::job::{Dependency, DependencyKind, JobName, Spec};

/// What is known of a job to compare it with others.
#[derive(Clone, Debug)]
pub struct Known<'a> {
    pub project: &'a str,
    pub job: &'a JobName,
    /// What it writes to. Empty if unknown.
    pub destination: &'a str,
}

/// The dependencies of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Dependencies {
    /// Sorted, each once.
    pub jobs: Vec<Upstream>,
    /// Destinations that the job reads, but no known job writes.
    pub unknown_destinations: Vec<String>,
    /// Jobs of the same project that the specification names, but that do not exist.
    pub unknown_jobs: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Upstream {
    pub job: String,
    /// `intra`, `inter` or `extra`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The destination by which it was found. `None` if the specification names the job.
    pub destination: Option<String>,
}

/// `NAME` for a job of `project`, and `PROJECT/NAME` for another. Projects are deployed under names in small letters.
pub(crate) fn upstream_name(project: &str, written: &str) -> String {
    match written.split_once('/') {
        Some((named, job)) if named.eq_ignore_ascii_case(project) && !job.contains('/') => job.to_owned(),
        Some((named, job)) => format!("{}/{job}", named.to_ascii_lowercase()),
        None => written.to_owned(),
    }
}

/// Whether a job names `upstream` only with the type `extra`, so that it may be nothing that is deployed.
pub fn is_extra(spec: &Spec, upstream: &str) -> bool {
    let given = spec.job.dependencies.iter();
    let mut naming =
        given.filter(|given| upstream_name(&spec.project.name, &given.job) == upstream).peekable();
    naming.peek().is_some() && naming.all(|given| given.kind == DependencyKind::Extra)
}

/// Finds the jobs that must run before `job`, which reads `destinations` and names `given` in its specification.
pub fn resolve(
    job: &Known<'_>,
    destinations: &[String],
    given: &[Dependency],
    known: &[Known<'_>],
) -> Dependencies {
    let mut found = Dependencies::default();
    for dependency in given {
        let name = upstream_name(job.project, &dependency.job);
        if found.jobs.iter().any(|upstream| upstream.job == name) {
            continue;
        }
        let is_known = known.iter().any(|other| other.project == job.project && other.job.as_str() == name);
        // As in Optimus, the name says where a job is.
        let kind = match (dependency.kind == DependencyKind::Extra && !is_known, name.contains('/')) {
            (true, _) => DependencyKind::Extra,
            (false, true) => DependencyKind::Inter,
            (false, false) => DependencyKind::Intra,
        };
        // Jobs of other projects and things outside of all cannot be checked here.
        if kind == DependencyKind::Intra && !is_known {
            found.unknown_jobs.push(name.clone());
        }
        found.jobs.push(Upstream { job: name, kind: kind.to_string(), destination: None });
    }
    for destination in destinations {
        let is_own = destination == job.destination;
        let writers =
            known.iter().filter(|other| !destination.is_empty() && other.destination == destination);
        let mut others =
            writers.filter(|other| (other.project, other.job) != (job.project, job.job)).peekable();
        if others.peek().is_none() && !is_own {
            found.unknown_destinations.push(destination.clone());
        }
        for other in others {
            let (kind, name) = if other.project == job.project {
                (DependencyKind::Intra, other.job.to_string())
            } else {
                (
                    DependencyKind::Inter,
                    upstream_name(job.project, &format!("{}/{}", other.project, other.job)),
                )
            };
            if !found.jobs.iter().any(|upstream| upstream.job == name) {
                let destination = Some(destination.clone());
                found.jobs.push(Upstream { job: name, kind: kind.to_string(), destination });
            }
        }
    }
    found.jobs.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::{Known, resolve};
    use crate::job::{Dependency, DependencyKind, JobName};

    #[test]
    fn a_job_depends_on_those_that_write_what_it_reads() {
        let names = ["daily", "raw", "other", "named"].map(|name| name.parse::<JobName>().unwrap());
        let [daily, raw, other, named] = &names;
        let job = Known { project: "p", job: daily, destination: "db.daily" };
        let known = [
            job.clone(),
            Known { project: "p", job: raw, destination: "db.raw" },
            Known { project: "q", job: other, destination: "db.raw" },
            Known { project: "p", job: named, destination: "" },
        ];
        let given =
            [("named", DependencyKind::Intra), ("gone", DependencyKind::Intra), ("x", DependencyKind::Extra)];
        let given = given.map(|(job, kind)| Dependency { job: job.to_owned(), kind });
        let reads = ["db.raw", "db.daily", "db.nobody", "db.raw"].map(str::to_owned);
        let found = resolve(&job, &reads, &given, &known);
        let jobs: Vec<_> =
            found.jobs.iter().map(|upstream| format!("{} {}", upstream.kind, upstream.job)).collect();
        assert_eq!(jobs, ["intra gone", "intra named", "inter q/other", "intra raw", "extra x"]);
        assert_eq!(
            (found.unknown_jobs, found.unknown_destinations),
            (vec!["gone".into()], vec!["db.nobody".into()])
        );
    }
}
