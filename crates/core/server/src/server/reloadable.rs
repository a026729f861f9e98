//! Compiles the policies of a configuration, for a start, a check or a reload.

use gossamer_policy::Policies;

use crate::access::{AccessError, Rules};
use crate::admission::Compiled;
use crate::settings::Settings;

/// The policies of a configuration.
pub(super) struct Reloadable {
    pub(super) rules: Rules,
    pub(super) admission: Option<Compiled>,
}

impl Reloadable {
    pub(super) fn read(settings: &Settings, policies: &Policies) -> Result<Self, AccessError> {
        let accepts_certificates = settings.tls.client_authorities.is_some();
        Ok(Self {
            rules: Rules::new(policies.clone(), &settings.access, accepts_certificates)?,
            admission: settings
                .admission
                .as_ref()
                .map(|admission| admission.compile(policies))
                .transpose()?,
        })
    }
}
