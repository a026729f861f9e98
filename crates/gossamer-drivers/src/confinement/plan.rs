//! Decides, from rules for paths without links, where a task's view of the files has to change.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::Access;

/// What a task can do at a place, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum View {
    Hidden,
    ReadOnly,
    Unchanged,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The paths whose view differs from that of their parent. Parents come first.
    pub(super) changes: BTreeMap<PathBuf, View>,
    /// The directories and links that must keep their names, so that the rules mean the same for the next task.
    pub(super) pins: BTreeSet<PathBuf>,
    /// The links that lead to what is visible, with their targets. Those in hidden directories are made again.
    pub(super) links: BTreeMap<PathBuf, PathBuf>,
    /// The hidden directories in whose covers the task may write.
    pub(super) temporary: BTreeSet<PathBuf>,
}

impl Plan {
    /// `passed` are the directory entries that lead to the paths of `rules`, and that a task could rename.
    pub(super) fn new(rules: &BTreeSet<(PathBuf, Access)>, passed: BTreeSet<PathBuf>) -> Self {
        let mut by_path: BTreeMap<&PathBuf, Vec<Access>> = BTreeMap::new();
        for (path, access) in rules {
            by_path.entry(path).or_default().push(*access);
        }
        let mut plan = Self::default();
        for (path, accesses) in by_path {
            let around = plan.view(path);
            let view = accesses.into_iter().fold(around, |view, access| match access {
                Access::Visible => view.max(View::ReadOnly),
                Access::Protected => view.min(View::ReadOnly),
                Access::Hidden => View::Hidden,
                Access::Readable => View::ReadOnly,
                Access::Given | Access::Own => View::Unchanged,
            });
            if view != around {
                plan.changes.insert(path.clone(), view);
            }
        }
        // The kernel itself refuses to rename a mount point, and anything in a read-only directory.
        let can_move =
            |path: &PathBuf| !plan.changes.contains_key(path) && plan.view(path) == View::Unchanged;
        plan.pins = passed.into_iter().filter(can_move).collect();
        plan
    }

    /// Lets the task write in the place of `directory`, if that is hidden. What only leads to a visible path there stays
    /// read-only, or a file that was meant for the machine's directory would be lost without an error.
    pub(super) fn replace_by_empty(&mut self, directory: &Path) {
        if self.view(directory) != View::Hidden {
            return;
        }
        let depth = directory.components().count() + 1;
        let entries: Vec<PathBuf> =
            self.below(directory).map(|(path, _)| path.components().take(depth).collect()).collect();
        for entry in entries {
            self.changes.entry(entry).or_insert(View::Hidden);
        }
        self.changes.insert(directory.to_owned(), View::Hidden);
        self.temporary.insert(directory.to_owned());
    }

    pub(super) fn view(&self, path: &Path) -> View {
        path.ancestors().find_map(|above| self.changes.get(above)).copied().unwrap_or(View::Unchanged)
    }

    /// Returns the changes strictly below `path`.
    pub(super) fn below<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = (&'a Path, View)> {
        let following = self.changes.range(path.to_owned()..).map(|(path, view)| (path.as_path(), *view));
        following
            .take_while(move |(other, _)| other.starts_with(path))
            .filter(move |(other, _)| *other != path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCESSES: [Access; 6] =
        [Access::Visible, Access::Protected, Access::Hidden, Access::Readable, Access::Given, Access::Own];

    /// The meaning of the rules, without a plan.
    fn meant(rules: &BTreeSet<(PathBuf, Access)>, path: &Path) -> View {
        let around = || path.parent().map_or(View::Unchanged, |parent| meant(rules, parent));
        match rules.iter().filter(|(own, _)| own == path).map(|(_, access)| *access).max() {
            None => around(),
            Some(Access::Visible) => around().max(View::ReadOnly),
            Some(Access::Protected) if rules.contains(&(path.to_owned(), Access::Visible)) => View::ReadOnly,
            Some(Access::Protected) => around().min(View::ReadOnly),
            Some(Access::Hidden) => View::Hidden,
            Some(Access::Readable) => View::ReadOnly,
            Some(Access::Given | Access::Own) => View::Unchanged,
        }
    }

    #[test]
    fn any_three_rules_give_the_view_that_they_mean_and_nothing_on_the_way_can_move() {
        let paths = ["/a", "/a/b", "/a/b/c", "/a.b", "/a/b-"].map(PathBuf::from);
        let all: Vec<_> =
            paths.iter().flat_map(|path| ACCESSES.map(|access| (path.clone(), access))).collect();
        for number in 0..all.len().pow(3) {
            let rules = [0, 1, 2].map(|digit| all[number / all.len().pow(digit) % all.len()].clone()).into();
            let plan = Plan::new(&rules, paths.clone().into());
            for path in &paths {
                assert_eq!(plan.view(&path.join("file")), meant(&rules, path), "{path:?} by {rules:?}");
                let is_fixed = plan.pins.contains(path) || plan.changes.contains_key(path);
                assert!(is_fixed || plan.view(path.parent().unwrap()) != View::Unchanged, "{rules:?}");
                let below = plan.changes.keys().filter(|other| other.starts_with(path) && *other != path);
                assert_eq!(plan.below(path).count(), below.count());
            }
        }
    }
}
