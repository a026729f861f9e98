//! What the step of a deployed job has beyond the attributes of a manifest. It travels in the manifest's `config`.

use std::path::PathBuf;

use gossamer_drivers::Manifest;
use serde::Deserialize;

use crate::Error;

/// The key in `config`.
pub(crate) const KEY: &str = "step";

pub(crate) const MEBIBYTE: u64 = 1 << 20;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Step {
    pub(crate) cpu_millis: Bounds,
    pub(crate) memory_bytes: Bounds,
    /// The jobs plugin has checked that the project may use it.
    pub(crate) service_account: Option<String>,
    pub(crate) secret_file: Option<SecretFile>,
    /// The credentials that a hook has only from its task. Nomad gives each step other rights, so they are optional there.
    pub(crate) inherited: Vec<String>,
}

/// How much of a resource is reserved, and how much may be used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Bounds {
    pub(crate) request: Option<u64>,
    pub(crate) limit: Option<u64>,
}

/// The secret that a plugin's image expects as a file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SecretFile {
    pub(crate) secret: String,
    pub(crate) path: PathBuf,
    /// The credential of the manifest that stands for it.
    pub(crate) variable: String,
    /// Whether the step's command writes the file itself: from that variable, or else from the file that the variable
    /// with `_FILE` names.
    pub(crate) is_copied: bool,
}

impl Step {
    pub(crate) fn of(manifest: &Manifest) -> Result<Self, Error> {
        let Some(step) = manifest.config.get(KEY) else { return Ok(Self::default()) };
        Self::deserialize(step).map_err(|error| Error::refused(format!("config.{KEY}"), error.to_string()))
    }

    /// For a provider that cannot mount a secret.
    pub(crate) fn without_mounts(manifest: &Manifest) -> Result<Self, Error> {
        let step = Self::of(manifest)?;
        if step.secret_file.as_ref().is_some_and(|file| !file.is_copied) {
            return Err(Error::refused(
                "secretpath",
                "on this provider, a plugin with one needs an entrypoint",
            ));
        }
        Ok(step)
    }

    /// In thousandths of a processor.
    pub(crate) fn cpu(&self, manifest: &Manifest) -> Bounds {
        self.cpu_millis.or(manifest.compute_environment.vcpu.map(|vcpu| vcpu.millis().into()))
    }

    /// In bytes.
    pub(crate) fn memory(&self, manifest: &Manifest) -> Bounds {
        self.memory_bytes.or(manifest.compute_environment.memory.map(|memory| memory.bytes()))
    }
}

impl Bounds {
    /// Fills in what the job leaves out, so that the request stays within the limit.
    fn or(self, default: Option<u64>) -> Self {
        Self {
            request: self.request.or(default.map(|default| default.min(self.limit.unwrap_or(default)))),
            limit: self.limit.or(default.map(|default| default.max(self.request.unwrap_or(default)))),
        }
    }

    /// For a provider whose one number is a share that can be exceeded.
    pub(crate) fn lower(self) -> Option<u64> {
        self.request.or(self.limit)
    }

    /// For a provider whose one number is a hard limit.
    pub(crate) fn upper(self) -> Option<u64> {
        self.limit.or(self.request)
    }
}
