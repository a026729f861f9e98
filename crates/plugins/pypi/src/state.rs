//! What the plugin's requests and events share.

use std::sync::Arc;

use gossamer_sdk::Context;
use gossamer_sdk::lifecycle::Lifecycle;
use tokio::sync::Semaphore;

use crate::hosted::Projects;
use crate::index::Index;
use crate::upstream::Upstreams;

/// The pypi plugin.
#[derive(Debug)]
pub struct Pypi {
    pub(crate) context: Context,
    pub(crate) index: Arc<Index>,
    pub(crate) lifecycle: Arc<Lifecycle<Projects>>,
    pub(crate) uploads: Semaphore,
    pub(crate) upstreams: Arc<Upstreams>,
}
