//! Asks a format whether a package may have its name, if that arrives in another way than through the format.

use gossamer_events::owner_key;
use gossamer_guards::calls::{NAME_PATH, NameAnswer, NameQuery};
use gossamer_oci::{Digest, RepositoryName};
use http::StatusCode;
use serde_json::json;

use super::Guards;
use crate::problem::Problem;

impl Guards {
    /// Why the part must not get this version, which would take the place of an upstream's or of another member's.
    pub async fn refusal_of_name(
        &self,
        part: &RepositoryName,
        (package, version): (&str, &str),
        files: Vec<(String, Option<Digest>)>,
        is_returning: bool,
    ) -> Result<NameAnswer, Problem> {
        let Some(format) = part.plugin() else { return Ok(NameAnswer::default()) };
        let query = NameQuery {
            repository: owner_key(part).to_owned(),
            package: package.to_owned(),
            version: version.to_owned(),
            files,
            is_returning,
        };
        let answer = self.formats.ask(&format, NAME_PATH, json!(query).to_string().into()).await;
        let cause = match answer.map(|answer| serde_json::from_slice(&answer)) {
            Ok(Ok(answer)) => return Ok(answer),
            // A plugin that is no format has no rules of names, and without an upstream nothing can be hidden.
            Ok(Err(_)) if self.caches_of(format.as_str()).await?.is_empty() => {
                return Ok(NameAnswer::default());
            }
            Ok(Err(_)) => "it has no such call".to_owned(),
            Err(cause) => cause,
        };
        let detail =
            format!("the plugin {format} must tell whether {package} may have this name, and {cause}");
        Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail))
    }
}
