//! What the plugin's requests and events share.

use std::sync::Arc;

use gossamer_sdk::files::Files;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::sync::Scheduler;

use crate::format::Format;
use crate::hosted::Copies;
use crate::publish::Publisher;
use crate::pull::Pulls;

/// The ostree plugin.
#[derive(Debug)]
pub struct Ostree {
    pub(crate) files: Files<Format>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) scheduler: Arc<Scheduler<Pulls>>,
    pub(crate) lifecycle: Arc<Lifecycle<Copies>>,
}
