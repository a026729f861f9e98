//! The facts about a compiled policy that the rest of the crate needs.

use gossamer_rego::Program;

use crate::engine::dialect;
use crate::facts::{Facts, Reads};
use crate::routes::Routes;

mod literals;

pub(crate) fn facts(program: &Program, data: &serde_json::Value, routes: Routes) -> Facts {
    let mut reads = Reads::default();
    for path in &program.input_paths {
        reads.note(path.iter().map(String::as_str));
    }
    if !routes.is_empty() {
        // A remembered decision includes the lookup of the route that left the request to `output`.
        reads.note(["method"]);
        reads.note(["path"]);
    }
    Facts {
        package: program.package.clone(),
        reads,
        reads_body: program.builtins.contains(dialect::REQUEST_BODY),
        reads_blobs: program.builtins.contains(dialect::BLOB),
        depth: program.depth,
        literals: literals::of(&program.literals, data),
        routes,
        warning: None,
    }
}

#[cfg(test)]
mod tests;
