//! The facts about a compiled policy that the rest of the crate needs.

use crate::engine::functions;
use crate::facts::Facts;
use crate::language::Program;

mod literals;

pub(crate) fn facts(program: &Program, data: &serde_json::Value) -> Facts {
    Facts {
        package: program.package.clone(),
        reads: program.reads.clone(),
        reads_body: program.builtins.contains(functions::REQUEST_BODY),
        depth: program.depth,
        literals: literals::of(&program.literals, data),
    }
}

#[cfg(test)]
mod tests;
