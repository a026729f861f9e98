//! Checks the clean-up of images before it is stored. Pure.

use gossamer_server_api::api;

use super::Error;

pub(super) fn check(rule: &api::KeepRule, is_cache: bool) -> Result<(), Error> {
    rule.check(is_cache).map_err(Error::invalid)
}
