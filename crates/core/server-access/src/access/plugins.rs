//! What a plugin reads outside its own repositories without a rule: what it claims or subscribes to, and what is public.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_oci::{PluginName, RepositoryName};
use tokio::time::Instant;

use super::authz::Question;
use super::{Access, Action, Principal};

/// Tells whether the plugin claims or subscribes to something in the repository. `None` if the catalog fails.
type Wants = Box<dyn Fn(PluginName, RepositoryName) -> BoxFuture<'static, Option<bool>> + Send + Sync>;

/// Empty where there are no plugins.
#[derive(Default)]
pub(super) struct Interests {
    wants: OnceLock<Wants>,
    /// Until when each was found to be wanted.
    recent: Mutex<HashMap<(PluginName, RepositoryName), Instant>>,
}

/// Long enough for the manifest and the layers of one artifact.
const REMEMBERED: Duration = Duration::from_secs(2);

impl Interests {
    async fn has(&self, plugin: &PluginName, repository: &RepositoryName) -> Option<bool> {
        let Some(wants) = self.wants.get() else { return Some(false) };
        let recent = || self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (plugin.clone(), repository.clone());
        let now = Instant::now();
        if recent().get(&key).is_some_and(|until| now < *until) {
            return Some(true);
        }
        let is_wanted = wants(plugin.clone(), repository.clone()).await?;
        if is_wanted {
            recent().retain(|_, until| now < *until);
            recent().insert(key, now + REMEMBERED);
        }
        Some(is_wanted)
    }
}

impl Access {
    /// Only the first call counts.
    pub fn find_interests_by(&self, wants: Wants) {
        self.interests.wants.get_or_init(|| wants);
    }

    /// Whether the plugin may get an event of `repository` that its subscription matches. `None` if the policy fails.
    pub async fn may_subscribe(&self, plugin: PluginName, repository: &RepositoryName) -> Option<bool> {
        let principal = Principal::Plugin(plugin);
        self.decide(Question { is_wanted: true, ..self.question(&principal, Action::Pull, Some(repository)) })
            .await
    }

    /// Asks a refused question again, if it is a plugin's about what it wants. That is rare, and may take a query.
    pub(super) async fn decide_as_wanted(&self, question: Question<'_>) -> Option<bool> {
        let (Principal::Plugin(plugin), Action::Pull, Some(repository)) =
            (&question.principal, question.action, question.repository)
        else {
            return Some(false);
        };
        if self.is_public_pull(&question).await? || self.interests.has(plugin, repository).await? {
            return self.decide(Question { is_wanted: true, ..question }).await;
        }
        Some(false)
    }
}

impl fmt::Debug for Interests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Interests")
    }
}
