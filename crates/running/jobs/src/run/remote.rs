//! A step on another machine. It shares no files with this one, so its manifest has to carry all that it needs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;
use gossamer_drivers::manifest::{Argument, Credential, Variable};
use gossamer_drivers::{Exit, Manifest};
use serde_json::{Value, json};
use time::UtcDateTime;

use super::{Extras, Run};
use crate::assets::VARIABLES_FILE;
use crate::context::Context;
use crate::job::Resources;
use crate::output;
use crate::plan::Step;
use crate::runtime::Request;
use gossamer_failure::chain;

/// Runs steps elsewhere.
pub trait Remote: Sync {
    /// Runs the step at this position to its end, and appends its output to `log`. Returns how often it ran and how it
    /// ended, or why that is not known.
    fn run(
        &self,
        manifest: Manifest,
        position: usize,
        log: PathBuf,
    ) -> BoxFuture<'_, Result<(u32, Exit), String>>;
}

/// The assets travel in variables, which the kernel and the providers limit.
const FILES_BYTES_MAX: usize = 96 * 1024;

/// Has the secret for a plugin's `secretpath`. Kubernetes may give a file instead, in this variable with `_FILE`.
const SECRET_VARIABLE: &str = "GOSSAMER_SECRET";

/// Writes the files from their variables, and becomes the step's own command.
const PROLOGUE: &str = r#"set -e
[ -d "$JOB_DIR" ] && [ -w "$JOB_DIR" ] || JOB_DIR=$(mktemp -d "${NOMAD_TASK_DIR:-${TMPDIR:-/tmp}}/job.XXXXXX")
mkdir -p "$JOB_DIR/in"; : >>"$JOB_DIR/in/.secret"; number=0
while eval "name=\${GOSSAMER_NAME_$number-}"; [ -n "$name" ]; do
  mkdir -p "$(dirname "$JOB_DIR/in/$name")"; eval "printf %s \"\${GOSSAMER_FILE_$number-}\"" >"$JOB_DIR/in/$name"
  unset "GOSSAMER_NAME_$number" "GOSSAMER_FILE_$number"; number=$((number + 1))
done
if [ -n "${GOSSAMER_SECRET+set}" ]; then
  file=${GOOGLE_APPLICATION_CREDENTIALS:-$JOB_DIR/secret}; mkdir -p "$(dirname "$file")"
  (umask 077; printf %s "$GOSSAMER_SECRET" >"$file"); unset GOSSAMER_SECRET; export GOOGLE_APPLICATION_CREDENTIALS="$file"
elif [ -n "${GOSSAMER_SECRET_FILE-}" ]; then
  [ -f "$GOSSAMER_SECRET_FILE" ] ||
    { echo "gossamer: no Secret optimus-$INSTANCE_TYPE-$INSTANCE_NAME has the key ${GOSSAMER_SECRET_FILE##*/}" >&2; exit 1; }
  mkdir -p "$(dirname "$GOOGLE_APPLICATION_CREDENTIALS")"; (umask 077; cat "$GOSSAMER_SECRET_FILE" >"$GOOGLE_APPLICATION_CREDENTIALS")
fi
exec "$@""#;

impl Run<'_> {
    /// Runs the step at `remote`, and returns how often it ran and how it ended. `None` if the run was stopped before the
    /// step's manifest was ready.
    pub(super) async fn remotely(
        &self,
        remote: &dyn Remote,
        step: &Step,
        position: usize,
        extras: &Extras<'_>,
    ) -> Result<Option<(u32, Exit)>, String> {
        let Some(manifest) = self.stop.run_until_cancelled(self.portable(step, extras)).await else {
            return Ok(None);
        };
        remote.run(manifest?, position, self.log(step, position)).await.map(Some)
    }

    async fn portable(&self, step: &Step, extras: &Extras<'_>) -> Result<Manifest, String> {
        let (schema, mut manifest) = self.manifest(step).await.map_err(|error| chain(&error))?;
        let request = self.request(step);
        let (mut context, mut secrets) = self.named_secrets(&request).await?;
        let inherited: Vec<_> =
            secrets.keys().filter(|name| self.is_inherited(&request, name)).cloned().collect();
        let mut files = std::mem::take(&mut context.files);
        files.insert(VARIABLES_FILE.to_owned(), output::variables(&context.envs).0);
        let secret_path = schema.secret_path.as_deref().filter(|_| manifest.image_and_tag.is_some());
        let mut variables = self.variables(step, context, Path::new("/data"), secret_path);
        variables.extend(extras.variables.clone());
        variables
            .extend(extras.credentials.iter().map(|(name, value)| (name.clone(), value.expose().to_owned())));
        let mut secret_file = None;
        if let Some(path) = &schema.secret_path {
            let secret = format!("optimus-{}-{}", step.kind, step.name);
            secret_file = Some(json!({
                "secret": secret, "path": path.to_string_lossy(), "variable": SECRET_VARIABLE,
                "is_copied": manifest.command.is_some(),
            }));
            secrets.insert(SECRET_VARIABLE.to_owned(), secret);
        }
        // Else a project could name any secret or service account there.
        if !manifest.config.is_empty() {
            return Err("config: it is for a driver on this machine, not for a provider".to_owned());
        }
        manifest.config.insert("step".to_owned(), self.beyond_manifest(secret_file.as_ref(), &inherited));
        if let Some(command) = &mut manifest.command {
            command
                .splice(..0, ["/bin/sh", "-c", PROLOGUE, "sh"].map(|word| Argument::Text(word.to_owned())));
            if files.values().map(String::len).sum::<usize>() > FILES_BYTES_MAX {
                return Err(format!(
                    "on a provider, its assets and variables can have {FILES_BYTES_MAX} bytes in total"
                ));
            }
            for (number, (name, content)) in files.into_iter().enumerate() {
                variables.extend([
                    (format!("GOSSAMER_NAME_{number}"), name),
                    (format!("GOSSAMER_FILE_{number}"), content),
                ]);
            }
        }
        for (name, value) in variables {
            manifest.environment.push(Variable { name: name.parse().map_err(|error| chain(&error))?, value });
        }
        for (name, secret) in secrets {
            manifest
                .credentials
                .push(Credential { name: name.parse().map_err(|error| chain(&error))?, secret });
        }
        for Credential { secret, .. } in &manifest.credentials {
            self.secrets.check_remote(secret).map_err(|error| chain(&error))?;
        }
        let count = self.runtime.spec().retry.count;
        manifest.retry_attempts = if count > 0 { count } else { manifest.retry_attempts };
        Ok(manifest)
    }

    /// What a manifest has no attributes for, as `gossamer-compute` reads it.
    fn beyond_manifest(&self, secret_file: Option<&Value>, inherited: &[String]) -> Value {
        let spec = self.runtime.spec();
        let Resources { request, limit } = spec.resources;
        json!({
            "cpu_millis": { "request": request.cpu_millis, "limit": limit.cpu_millis },
            "memory_bytes": { "request": request.memory_bytes, "limit": limit.memory_bytes },
            "service_account": spec.service_account, "secret_file": secret_file, "inherited": inherited,
        })
    }

    /// The context without secrets, and the name of the secret of each variable that is one. The provider reads them.
    async fn named_secrets(&self, request: &Request) -> Result<(Context, BTreeMap<String, String>), String> {
        let now = UtcDateTime::now();
        let open = self.runtime.register(request, now).await.map_err(|error| chain(&error))?.context;
        let marks: BTreeMap<_, _> = self
            .runtime
            .secrets(request)
            .into_iter()
            .map(|name| (format!("secret.{name}"), format!("\0{name}\0")))
            .collect();
        if marks.is_empty() {
            return Ok((open, BTreeMap::new()));
        }
        let mut whole =
            self.runtime.register_with(request, now, &marks).await.map_err(|error| chain(&error))?.context;
        let Context { envs, files } = self.without_withheld(request, whole.split_off_differences(&open));
        let partial =
            envs.iter().find(|(_, value)| !marks.values().any(|mark| mark == *value)).map(|(name, _)| name);
        if let Some(name) = partial.or(files.keys().next()) {
            return Err(format!(
                "{name} is made from a secret; on a provider, a secret must be the whole value of a variable"
            ));
        }
        Ok((whole, envs.into_iter().map(|(name, mark)| (name, mark.replace('\0', ""))).collect()))
    }
}
