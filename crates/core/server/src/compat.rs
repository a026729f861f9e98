//! What keeps programs working that were written against a release.

pub(crate) mod config;
pub(crate) mod paths;
