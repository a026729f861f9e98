//! Lists repositories as their users name them, and what they contain, for everybody within their rights.

pub mod deleted;
pub mod entries;
pub mod groups;
mod list;
pub mod name;
mod order;
mod parts;
mod place;
pub(crate) mod platforms;
pub mod repositories;
pub mod source;
mod tags;
#[cfg(test)]
mod tests;

use gossamer_oci::refusal::Code;
use gossamer_registry::Error;
use gossamer_server_gateway::responses::problem::Problem;
use http::StatusCode;

pub use list::{Grouping, REACHED_MAX, timestamp};
pub use order::{Filter, Paging, Sort};
pub use parts::turn;
pub use place::{Place, is_browsable, may_browse, sees_users, shown_name};

/// What a client is told of an error of the registry. The cause is logged here.
pub fn failed(error: &Error) -> Problem {
    if matches!(error, Error::NameUnknown(_)) {
        return Problem::new(StatusCode::NOT_FOUND, "there is no such repository")
            .with_code(Code::UnknownRepository);
    }
    gossamer_server_base::error!(error = %gossamer_node::Chain(error), "Cannot browse the registry");
    Problem::of_registry(error, "cannot read the registry")
}
