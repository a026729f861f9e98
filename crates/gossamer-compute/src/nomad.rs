//! Nomad: a manifest is a parameterized job, and a run is one dispatch of it.

pub(crate) mod definition;
mod status;

use std::collections::BTreeMap;

use async_trait::async_trait;
use gossamer_drivers::Manifest;
use gossamer_egress::{Client, SendError};
use reqwest::{Method, RequestBuilder};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use url::Url;

use self::definition::{Item, TASK};
use self::status::{Allocation, Job};
use crate::error::optional;
use crate::http::{self, variable};
use crate::{Cursor, Error, Parameters, Provider, Registration, Sink, Status, Stream, manifest};

/// Variables of the `nomad` command that have no effect here.
const UNSUPPORTED: [&str; 3] = ["NOMAD_CAPATH", "NOMAD_HTTP_AUTH", "NOMAD_TLS_SERVER_NAME"];

pub(crate) struct Nomad {
    client: Client,
    /// With the namespace and the region as its query.
    base: Url,
    token: Option<String>,
}

#[derive(Deserialize)]
struct Dispatched {
    #[serde(rename = "DispatchedJobID")]
    id: String,
}

#[derive(Deserialize)]
struct Variable {
    #[serde(rename = "Items")]
    items: BTreeMap<String, IgnoredAny>,
}

impl Nomad {
    pub(crate) fn from_env() -> Result<Self, Error> {
        let skips =
            variable("NOMAD_SKIP_VERIFY").is_some_and(|value| !["0", "false"].contains(&value.as_str()));
        let unsupported = UNSUPPORTED.into_iter().find(|name| variable(name).is_some());
        if let Some(name) = unsupported.or(skips.then_some("NOMAD_SKIP_VERIFY")) {
            return Err(Error::Settings(format!(
                "{name} is not supported; use NOMAD_CACERT and NOMAD_TOKEN"
            )));
        }
        let address = variable("NOMAD_ADDR").unwrap_or_else(|| "http://127.0.0.1:4646".to_owned());
        let base = Url::parse(&address).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let mut base =
            base.ok_or_else(|| Error::Settings("NOMAD_ADDR is not an http or https URL".to_owned()))?;
        for (key, name) in [("namespace", "NOMAD_NAMESPACE"), ("region", "NOMAD_REGION")] {
            base.query_pairs_mut().extend_pairs(variable(name).map(|value| (key, value)));
        }
        let pem = |name| {
            let text = variable(name).map(gossamer_disk::text::read).transpose();
            text.map(Option::unwrap_or_default).map_err(|error| Error::Settings(format!("{name}: {error}")))
        };
        let (authorities, chain, key) =
            (pem("NOMAD_CACERT")?, pem("NOMAD_CLIENT_CERT")?, pem("NOMAD_CLIENT_KEY")?);
        let settings =
            http::settings()?.certificates_for(&base, &authorities, &chain, &key).map_err(Error::settings)?;
        Ok(Self { client: http::client(settings)?, base, token: variable("NOMAD_TOKEN") })
    }

    fn request(&self, method: Method, path: &[&str]) -> Result<RequestBuilder, Error> {
        let mut url = self.base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("v1").extend(path);
        }
        let request = self.client.request(method, &url).map_err(Error::settings)?;
        Ok(self.token.iter().fold(request, RequestBuilder::bearer_auth))
    }

    async fn get<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, Error> {
        http::json(self.client.send(self.request(Method::GET, path)?).await?).await
    }

    async fn post<T: DeserializeOwned>(&self, path: &[&str], body: &Value) -> Result<T, Error> {
        http::json(self.client.send(self.request(Method::POST, path)?.json(body)).await?).await
    }

    /// Refuses any other job, so that a mistyped name cancels no service.
    async fn run(&self, run: &str) -> Result<(Job, Vec<Allocation>), Error> {
        let job = optional(self.get::<Job>(&["job", run]).await)?;
        let job = job
            .filter(|job| job.parameterized_job.as_ref().is_none_or(|_| job.dispatched) && job.is_ours())
            .ok_or_else(|| Error::no_run(run))?;
        let mut allocations: Vec<Allocation> = self.get(&["job", run, "allocations"]).await?;
        allocations.sort_by_key(|allocation| allocation.create_index);
        Ok((job, allocations))
    }

    /// A task would wait for a missing variable for ever, and get an empty text for a missing item.
    async fn check(&self, Item { attribute, path, key }: &Item) -> Result<(), Error> {
        let segments: Vec<_> = ["var"].into_iter().chain(path.split('/')).collect();
        match optional(self.get::<Variable>(&segments).await) {
            Ok(Some(variable)) if variable.items.contains_key(key) => Ok(()),
            // The task may have a right that its user lacks.
            Err(Error::Denied(_)) => Ok(()),
            Err(error) => Err(error),
            Ok(_) => Err(Error::refused(
                attribute,
                format!("the variable {path} has no {key}; add it with `nomad var put`"),
            )),
        }
    }

    async fn store(&self, name: &str, job: Value) -> Result<Registration, Error> {
        let known = optional(self.get::<Job>(&["job", name]).await)?;
        if known.as_ref().is_some_and(|job| !job.is_ours()) {
            return Err(Error::name_taken("a job"));
        }
        let body = json!({ "Job": job });
        // Nomad answers an invalid job with 500, like an outage; this call tells them apart.
        let verdict: BTreeMap<String, Value> = self.post(&["validate", "job"], &body).await?;
        if let Some(error) = verdict.get("Error").and_then(Value::as_str).filter(|error| !error.is_empty()) {
            return Err(Error::Rejected(error.trim().to_owned()));
        }
        self.post::<IgnoredAny>(&["jobs"], &body).await?;
        Ok(Registration {
            name: name.to_owned(),
            revision: self.get::<Job>(&["job", name]).await?.version + 1,
        })
    }
}

#[async_trait]
impl Provider for Nomad {
    async fn register(&self, manifest: &Manifest) -> Result<Registration, Error> {
        self.store(manifest.name.as_str(), definition::of(manifest)?.job).await
    }

    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error> {
        let (definition, values) = (definition::of(manifest)?, manifest::values(manifest, parameters)?);
        if let Some((name, _)) = values.iter().find(|(_, value)| value.contains("${")) {
            return Err(Error::refused(
                format!("parameters.{name}"),
                "Nomad would replace ${…} in its value",
            ));
        }
        for item in &definition.secrets {
            self.check(item).await?;
        }
        let Registration { name, .. } = self.store(manifest.name.as_str(), definition.job).await?;
        Ok(self.post::<Dispatched>(&["job", &name, "dispatch"], &json!({ "Meta": values })).await?.id)
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        let (name, mut definition) = (manifest::run_name(manifest, key), definition::of(manifest)?);
        manifest::values(manifest, &Parameters::new())?;
        if optional(self.run(&name).await)?.is_some() {
            return Ok(name);
        }
        for item in &definition.secrets {
            self.check(item).await?;
        }
        if let Some(job) = definition.job.as_object_mut() {
            job.remove("ParameterizedJob");
            job.insert("ID".to_owned(), name.as_str().into());
        }
        Ok(self.store(&name, definition.job).await?.name)
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        let (job, allocations) = self.run(run).await?;
        let evaluations: Vec<_> =
            if allocations.is_empty() { self.get(&["job", run, "evaluations"]).await? } else { Vec::new() };
        Ok(status::of(&job, &allocations, &evaluations))
    }

    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        for Allocation { id, .. } in self.run(run).await?.1.into_iter().filter(Allocation::has_logs) {
            for (stream, name) in [(Stream::Stdout, "stdout"), (Stream::Stderr, "stderr")] {
                let offset = cursor.offsets.entry(format!("{id}/{name}")).or_default();
                let request = self.request(Method::GET, &["client", "fs", "logs", &id])?;
                let query = [("task", TASK), ("type", name), ("origin", "start"), ("plain", "true")];
                let answer = self.client.send(request.query(&query).query(&[("offset", *offset)])).await?;
                let mut answer = http::accepted(answer).await?;
                while let Some(piece) =
                    answer.chunk().await.map_err(|error| SendError::lost(&self.base, &error))?
                {
                    *offset += piece.len();
                    sink(stream, &piece);
                }
            }
        }
        Ok(())
    }

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        if !self.status(run).await?.state.has_ended() {
            http::accepted(self.client.send(self.request(Method::DELETE, &["job", run])?).await?).await?;
        }
        Ok(())
    }
}
