//! Generates the pages of `docs/reference` that describe the code, and tests that they are current.
//!
//! `GOSSAMER_RECORD=1 cargo test --workspace reference_tests` rewrites the pages.
//!
//! | rows | come from |
//! |---|---|
//! | `settings` | the structs that parse a file: the first paragraph of each field's doc comment, and the parsed default |
//! | `variables` | comments that begin with ``Variable `NAME`:``, where the variable is read |
//! | `findings` | comments that begin with ``Fault `name`:`` or ``Warning `name`:``, where the finding is made |
//! | `metrics` | the table in `gossamer_node::metric`, which also gives `/metrics` its `HELP` |
//! | `commands` | the tree of clap, as `--help` does |
//!
//! Links to other pages belong in the text between the tables, so that renaming a heading recompiles nothing.

mod commands;
mod findings;
mod metrics;
mod page;
mod settings;
mod source;
mod variables;
