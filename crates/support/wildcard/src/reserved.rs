//! The names that a repository keeps from its upstream. Formats and cores must agree on them.

use crate::Syntax;

/// Whether a package is reserved, in any case, and with `-`, `_` or `.` for each other. `@acme` and `com.acme` also
/// reserve what follows them after `/` or `:`.
pub fn is_reserved(patterns: &[String], package: &str) -> bool {
    // Coordinates may be written as the path that they have.
    if let Some((group, artifact)) = package.split_once(':').filter(|(_, artifact)| !artifact.contains(':')) {
        let paths = Vec::from_iter(patterns.iter().filter(|pattern| pattern.contains('/')).cloned());
        if is_reserved(&paths, &format!("{}/{artifact}", group.replace('.', "/"))) {
            return true;
        }
    }
    let fold = |text: &str| text.trim_end_matches(['/', ':']).to_lowercase().replace(['_', '.'], "-");
    let package = fold(package);
    let parents = package.match_indices(['/', ':']).filter_map(|(end, _)| package.get(..end));
    let names: Vec<_> = parents.chain([package.as_str()]).collect();
    patterns
        .iter()
        .map(|pattern| fold(pattern))
        .any(|pattern| names.iter().any(|name| Syntax::Package.matches(&pattern, name)))
}
