//! The part of a step's context that is made from secrets, and what is masked in its output.

use gossamer_drivers::manifest::Credential;
use gossamer_drivers::{Secret, Task};
use time::UtcDateTime;

use super::{Extras, Run, StepError};
use crate::context::{Context, ContextError};
use crate::mask::Mask;
use crate::plugin::{Kind, Role};
use crate::runtime::{RegisterError, Request};
use crate::template::Values;

impl Run<'_> {
    /// Returns what anybody may see of the context, and the rest.
    pub(super) async fn contexts(
        &self,
        request: &Request,
        role: &Role,
    ) -> Result<(Context, Context), StepError> {
        let now = UtcDateTime::now();
        let open = self.runtime.register(request, now).await?.context;
        let (names, mut secrets) = (self.runtime.secrets(request), Values::new());
        if names.is_empty() {
            return Ok((open, Context::default()));
        }
        for name in names {
            let credential = Credential { name: "SECRET".parse()?, secret: name.to_owned() };
            match self.secrets.resolve(&[credential]).await {
                Ok(resolved) => secrets.extend(
                    resolved.values().map(|value| (format!("secret.{name}"), value.expose().to_owned())),
                ),
                // It reports that the task lacks its secret.
                Err(_) if matches!(role, Role::Hook { phase: crate::plugin::Phase::Fail, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let mut whole = self.runtime.register_with(request, now, &secrets).await.map_err(discreet)?.context;
        let secret = whole.split_off_differences(&open);
        Ok((whole, self.without_withheld(request, secret)))
    }

    /// Leaves a hook only the secrets of its own configuration, if the job says so.
    pub(super) fn without_withheld(&self, request: &Request, mut secret: Context) -> Context {
        if request.kind == Kind::Hook && !self.runtime.spec().hooks_get_task_secrets {
            secret.envs.retain(|variable, _| !self.is_inherited(request, variable));
            secret.files.clear();
        }
        secret
    }

    /// Whether a hook gets a variable that its own configuration does not name.
    pub(super) fn is_inherited(&self, request: &Request, variable: &str) -> bool {
        let hook = self.runtime.job().hooks.iter().find(|hook| hook.name.as_str() == request.name);
        request.kind == Kind::Hook
            && hook.is_some_and(|hook| hook.config.iter().all(|(name, _)| name != variable))
    }

    /// Adds the secrets that the run has had so far. Those of earlier steps stay, as steps share a directory.
    pub(super) async fn extend_mask(&self, mask: &Mask, extras: &Extras<'_>, task: Option<&Task>) -> Mask {
        let mut given = self.secrets.resolved();
        given.extend(extras.credentials.values().cloned());
        let variables: Vec<_> = task.iter().flat_map(|task| task.credentials.values().cloned()).collect();
        let mask = mask.clone();
        let extend = move || {
            // A template can change a secret, even beside one that it leaves as it is. So the whole variable stands for it.
            let mask = mask.with(given.iter().chain(&variables));
            // A step may print only a part of the variable, so the most usual changes count on their own.
            let cases =
                given.iter().flat_map(|value| [value.expose().to_uppercase(), value.expose().to_lowercase()]);
            let used =
                cases.filter(|form| variables.iter().any(|value| value.expose().contains(form.as_str())));
            mask.with(&used.map(Secret::new).collect::<Vec<_>>())
        };
        // A key file has thousands of forms. If the runtime is shutting down, this thread may as well do the work.
        tokio::task::spawn_blocking(extend.clone()).await.unwrap_or_else(|_| extend())
    }
}

/// The reason why a template fails may quote a secret.
fn discreet(error: RegisterError) -> RegisterError {
    let RegisterError::Context(ContextError::Template { path, .. }) = error else { return error };
    ContextError::Template {
        path,
        reason: "a secret is missing, or the template cannot work with its value".to_owned(),
    }
    .into()
}
