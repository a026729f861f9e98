//! `/api/v1/content`: repositories as their users name them, for everybody within their rights.

pub(super) mod entries;
mod list;
mod order;
mod parts;
mod place;
pub(super) mod repositories;
mod tags;
#[cfg(test)]
mod tests;

pub(super) use list::timestamp;
pub(super) use parts::turn;
pub(super) use place::{Place, is_browsable, may_browse, shown_name};

pub(super) use super::browse::failed;
