//! The facts about a compiled policy that the rest of the crate needs.

use crate::engine::functions;
use crate::facts::Facts;
use crate::language::Program;
use crate::routes::Routes;

mod literals;

pub(crate) fn facts(program: &Program, data: &serde_json::Value, routes: Routes) -> Facts {
    let mut reads = program.reads.clone();
    if !routes.is_empty() {
        // A remembered decision includes the lookup of the route that left the request to `output`.
        reads.note(["method"]);
        reads.note(["path"]);
    }
    Facts {
        package: program.package.clone(),
        reads,
        reads_body: program.builtins.contains(functions::REQUEST_BODY),
        reads_blobs: program.builtins.contains(functions::BLOB),
        depth: program.depth,
        literals: literals::of(&program.literals, data),
        routes,
        warning: None,
    }
}

#[cfg(test)]
mod tests;
