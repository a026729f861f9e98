//! Looks up what a policy has declared without evaluating it: logins, the form of refusals, and its presentation.

use std::sync::Arc;

use gossamer_oci::PluginName;
use gossamer_policy::routes::{Refusals, TokenCall};
use gossamer_policy::{Input, Policy, Presentation, Selected};
use http::Request;
use percent_encoding::percent_decode_str;

use super::record_builder::RecordBuilder;
use super::{Gateway, input};

impl Gateway {
    /// How the console shows the plugin's repositories, by its active version.
    pub fn presentation(&self, plugin: &str) -> Option<Arc<Presentation>> {
        let plugin: PluginName = plugin.parse().ok()?;
        self.directory.snapshot().plugins().get(&plugin)?.active.as_ref()?.policy.presentation()
    }

    /// What the request asks for, if it matches a route `login` or `logout`.
    pub fn token_call<B>(&self, request: &Request<B>) -> Option<TokenCall> {
        if request.method().is_safe() {
            return None;
        }
        let (policy, input) = self.addressed(address(request))?;
        policy.token_call(&input)
    }

    /// How the client expects a refusal, unless as a problem.
    pub fn refusals<B>(&self, request: &Request<B>) -> Option<Refusals> {
        self.refusals_at(address(request))
    }

    /// The same from the record, so that requests need keep nothing for the case that they fail.
    pub(super) fn recorded_refusals(&self, record: &RecordBuilder) -> Option<Refusals> {
        self.refusals_at(Input::new("GET", record.path()))
    }

    fn refusals_at(&self, input: Input) -> Option<Refusals> {
        let (policy, input) = self.addressed(input)?;
        policy.refusals().filter(|_| input.path.split('/').nth(3) != Some("api")).cloned()
    }

    /// The active policy to which the path or a mount leads, and the input with the path below `/artifacts/PLUGIN`.
    fn addressed(&self, mut input: Input) -> Option<(Arc<Policy>, Input)> {
        let snapshot = self.directory.snapshot();
        let route = snapshot.select(&input).ok()?;
        if route.by == Selected::Mount {
            let prefix = snapshot.mount(&input)?.prefix.as_deref().unwrap_or_default().trim_end_matches('/');
            input.path = format!("/artifacts/{}{}", route.plugin, input.path.strip_prefix(prefix)?);
        }
        Some((route.policy, input))
    }
}

/// An input with only the method, the host and the path.
pub(super) fn address<B>(request: &Request<B>) -> Input {
    let path = percent_decode_str(request.uri().path()).decode_utf8_lossy();
    let host = input::host(request.uri(), request.headers()).map(input::without_port);
    let mut input = Input::new(request.method(), path);
    input.host = host.unwrap_or_default().to_owned();
    input
}
