//! Decides whether a module is Rego v1 or v0.
//!
//! Rego v0 takes a keyword that is not imported for a name. It would read `p := 1 if { q }` as `p := 1` and a rule `if`,
//! so the condition would be lost. The reading as v0 therefore fails at `import rego.v1` and, by `boundaries`, at every
//! such keyword: no mistake in a module of Rego v1 makes it one of v0.

use super::{Error, Parser};
use crate::error::CompileError;
use crate::language::ast::Module;
use crate::language::files;

/// What shows that a module is not Rego v0.
#[derive(Clone, Copy)]
pub(super) enum SignOfV1 {
    /// `import rego.v1` or `import rego.v2`.
    Import,
    /// A keyword of Rego v1. It counts only if the module has not imported it.
    Keyword(&'static str),
}

impl Parser<'_> {
    /// Parses the next module of `text` in its version.
    pub(super) fn module_in_its_version(&mut self, text: &str) -> Result<Module, CompileError> {
        let start = self.at;
        let as_v1 = self.module(start, true);
        let end_of_v1 = self.at;
        // A module that both versions read has one meaning, and gets the stricter checks of v1. One with a function
        // without a body is exempt: 0.1.0 took it for v0, so it may call the deprecated builtins.
        let as_v1 = match as_v1 {
            Ok(module) if !self.layout.has_bare_rule() => return Ok(module),
            other => other,
        };
        match (as_v1, self.module(start, false)) {
            (_, Ok(module)) => Ok(module),
            (Ok(module), Err(_)) => {
                self.at = end_of_v1;
                Ok(module)
            }
            (Err(as_v1), Err(as_v0)) => Err(CompileError::Syntax(self.refusal(text, &as_v1, &as_v0))),
        }
    }

    /// The error of the module's version, or both errors if nothing shows the version.
    fn refusal(&self, text: &str, as_v1: &Error, as_v0: &Error) -> String {
        let shown = |error: &Error| format!("{}: {}", files::place(text, error.line), error.message);
        match as_v0.sign {
            Some(SignOfV1::Import) => shown(as_v1),
            Some(SignOfV1::Keyword(word)) if !self.keywords.contains(&word) => format!(
                "{} (the module is Rego v1, because {} uses `{word}` without `import future.keywords.{word}`)",
                shown(as_v1),
                files::place(text, as_v0.line),
            ),
            Some(SignOfV1::Keyword(_)) | None => {
                format!("as Rego v1: {}; as Rego v0: {}", shown(as_v1), shown(as_v0))
            }
        }
    }
}
