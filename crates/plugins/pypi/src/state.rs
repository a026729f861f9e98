//! What the plugin's requests and events share.

use std::sync::Arc;

use gossamer_sdk::Context;
use gossamer_sdk::lifecycle::Lifecycle;
use tokio::sync::{Mutex, Semaphore};

use crate::hosted::Projects;
use crate::index::Index;
use crate::keyed_state::KeyedState;
use crate::upstream::Upstreams;

/// The pypi plugin.
#[derive(Debug)]
pub struct Pypi {
    pub(crate) context: Context,
    pub(crate) index: Arc<Index>,
    pub(crate) lifecycle: Arc<Lifecycle<Projects>>,
    pub(crate) uploads: Semaphore,
    /// By project. All uploads of a repository come to its owner.
    pub(crate) publishing: KeyedState<Mutex<()>>,
    pub(crate) upstreams: Arc<Upstreams>,
}
