//! Which of the jobs that a job names it waits for, and whether jobs wait for each other.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_drivers::manifest::Problem;

use crate::dependencies::upstream_name;
use crate::job::{Dependency, DependencyKind, JobName};

/// The upstream jobs of each job of a project.
pub(super) type Graph = BTreeMap<String, BTreeSet<String>>;

/// Whether a release has deployed this dependency without looking at its name. Such a project must still open, so a fault
/// in it is a warning.
fn is_tolerated(project: &str, dependency: &Dependency) -> bool {
    match dependency.kind {
        DependencyKind::Intra => false,
        DependencyKind::Inter => dependency.job.split_once('/').is_some_and(|(named, _)| named != project),
        DependencyKind::Extra => true,
    }
}

/// The names of the dependencies whose faults refuse a project.
pub(super) fn strict(project: &str, given: &[Dependency]) -> BTreeSet<String> {
    let strict = given.iter().filter(|dependency| !is_tolerated(project, dependency));
    strict.map(|dependency| upstream_name(project, &dependency.job)).collect()
}

/// Why no job can be meant by an [`upstream_name`], if so. Whether another project has a job shows only when it runs.
pub(super) fn fault(name: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
    let Some((project, job)) = name.split_once('/') else {
        return (!exists(name)).then(|| format!("there is no job {name:?} in this project"));
    };
    let is_project = project.starts_with(|letter: char| letter.is_ascii_alphanumeric())
        && project.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let neither = format!("{name:?} is neither NAME nor PROJECT/NAME");
    match job.parse::<JobName>() {
        _ if !is_project => Some(neither),
        Err(error) => Some(format!("{neither}: {error}")),
        Ok(_) => None,
    }
}

/// Adds the tolerated dependencies of `job` that can be waited for, and returns warnings of the others.
pub(super) fn add_tolerated(
    graph: &mut Graph,
    project: &str,
    job: &str,
    given: &[Dependency],
) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for dependency in given.iter().filter(|dependency| is_tolerated(project, dependency)) {
        let name = upstream_name(project, &dependency.job);
        let circle = || {
            let is_circle = name == job || all_upstream(graph, &name).contains(job);
            is_circle.then(|| format!("{job} would wait for itself"))
        };
        match fault(&name, |name| graph.contains_key(name)).or_else(circle) {
            Some(reason) => warnings.push(problem(format!("{} has no effect: {reason}", dependency.job))),
            None => graph.entry(job.to_owned()).or_default().extend([name]),
        }
    }
    warnings
}

/// The problem of a job that waits for itself, directly or through others.
pub(super) fn circle(graph: &Graph, job: &str) -> Option<Problem> {
    let upstream = Some(all_upstream(graph, job)).filter(|upstream| upstream.contains(job))?;
    let members: Vec<_> =
        upstream.into_iter().filter(|other| all_upstream(graph, other).contains(job)).collect();
    Some(problem(format!("these jobs wait for each other: {}", members.join(", "))))
}

fn all_upstream<'a>(graph: &'a Graph, job: &'a str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut open = vec![job];
    while let Some(job) = open.pop() {
        open.extend(
            graph.get(job).into_iter().flatten().map(String::as_str).filter(|name| found.insert(*name)),
        );
    }
    found
}

fn problem(reason: String) -> Problem {
    Problem { path: "dependencies".to_owned(), reason }
}

#[cfg(test)]
mod tests {
    use super::{Graph, add_tolerated, circle, strict};
    use crate::job::{Dependency, DependencyKind};

    /// Of the job `own`, between `before` and `after`, with the number of warnings.
    fn graph(name: &str, kind: DependencyKind) -> (Graph, usize) {
        let given = [Dependency { job: name.to_owned(), kind }];
        let jobs =
            [("before", [].into()), ("own", strict("Sales", &given)), ("after", ["own".to_owned()].into())];
        let mut graph = Graph::from(jobs.map(|(job, upstream)| (job.to_owned(), upstream)));
        let warnings = add_tolerated(&mut graph, "Sales", "own", &given);
        (graph, warnings.len())
    }

    #[test]
    fn a_name_means_the_same_with_every_type() {
        for kind in [DependencyKind::Intra, DependencyKind::Inter, DependencyKind::Extra] {
            for (name, expected) in [
                ("before", "before"),
                ("Sales/before", "before"),
                ("sales/before", "before"),
                ("Raw/Own", "raw/Own"),
            ] {
                let (graph, warnings) = graph(name, kind);
                assert_eq!(Vec::from_iter(&graph["own"]), [expected], "{name} {kind}");
                assert_eq!((warnings, circle(&graph, "own")), (0, None));
            }
        }
    }

    #[test]
    fn a_circle_is_refused_unless_a_release_has_deployed_it() {
        for (name, members) in [("sales/own", ": own"), ("SALES/after", ": after, own")] {
            assert!(circle(&graph(name, DependencyKind::Intra).0, "own").unwrap().reason.ends_with(members));
        }
        for name in ["own", "sales/after", "nobody", "s3://bucket", "/before", "raw/"] {
            let (graph, warnings) = graph(name, DependencyKind::Extra);
            assert_eq!((graph["own"].len(), warnings), (0, 1), "{name}");
        }
    }
}
