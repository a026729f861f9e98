//! Plugins that are a program: Optimus's first generation of go-plugins, `odpf.optimus.TaskPlugin` and `HookPlugin`.

use std::path::Path;
use std::time::Duration;

use gossamer_goplugin::host::{self, CallError, Cookie, Launch};
use prost::Message;
use tokio::time::timeout;

use super::{Answer, Kind, PluginError, Question, Role, Schema, wire};
use crate::assets::Assets;
use crate::context::Instance;
use crate::job::{Job, JobName};
use crate::project::Project;
use crate::proto::{
    CompileTaskAssetsRequest, CompileTaskAssetsResponse, DefaultTaskAssetsRequest, DefaultTaskAssetsResponse,
    DefaultTaskConfigRequest, DefaultTaskConfigResponse, GenerateTaskDependenciesRequest,
    GenerateTaskDependenciesResponse, GenerateTaskDestinationRequest, GenerateTaskDestinationResponse,
    GetHookSchemaRequest, GetHookSchemaResponse, GetTaskQuestionsRequest, GetTaskQuestionsResponse,
    GetTaskSchemaRequest, GetTaskSchemaResponse, ProjectSpecification, ValidateTaskQuestionRequest,
    ValidateTaskQuestionResponse,
};

/// What a plugin recognises its host by. (optimus `plugin/plugin.go`, all generations)
const COOKIE: (&str, &str) =
    ("OP_PLUGIN_MAGIC_COOKIE", "ksxR4BqCT81whVF2dVEUpYZXwM3pazSkP4IbVc6f2Kns57ypp2c0z0GzQNMdHSUk");

/// The version of the protocol, the same for all generations.
const VERSION: u32 = 1;

/// Plugins may ask a database for the tables that a query reads.
const ANSWER_MAX: Duration = Duration::from_secs(60);

/// A running plugin. It ends when this is dropped.
#[derive(Debug)]
pub struct Program {
    schema: Schema,
    host: host::Plugin,
}

// === impl Program ===

impl Program {
    /// Starts the program at `path`, which may contain plugins of both kinds, and asks it for its schema.
    ///
    /// # Errors
    ///
    /// The program does not start, is not a plugin of this generation, or describes itself wrongly.
    pub async fn start(path: &Path, kind: Kind) -> Result<Self, PluginError> {
        Self::start_by(Self::launch(path), kind).await
    }

    pub(super) fn launch(path: &Path) -> Launch {
        Launch::new(path, Cookie { key: COOKIE.0.to_owned(), value: COOKIE.1.to_owned() }, [VERSION])
    }

    pub(super) async fn start_by(launch: Launch, kind: Kind) -> Result<Self, PluginError> {
        let host = launch.start().await?;
        let schema = match schema(&host, kind).await {
            Err(error) if error.is_unimplemented() => {
                return Err(PluginError::Schema(format!("it is not a {kind} of Optimus's first generation")));
            }
            schema => schema?,
        };
        Ok(Self { schema, host })
    }

    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    pub(super) async fn questions(&self, job: &JobName) -> Result<Vec<Question>, PluginError> {
        let request = GetTaskQuestionsRequest { job_name: job.to_string(), options: wire::options(false) };
        let answer: GetTaskQuestionsResponse = self.call("Get", "Questions", &request).await?;
        Ok(answer.questions.into_iter().map(wire::question).collect())
    }

    pub(super) async fn complaint(&self, answer: &Answer) -> Result<Option<String>, PluginError> {
        let request =
            ValidateTaskQuestionRequest { answer: Some(wire::answer(answer)), options: wire::options(false) };
        let answer: ValidateTaskQuestionResponse = self.call("Validate", "Question", &request).await?;
        Ok((!answer.success).then_some(answer.error))
    }

    pub(super) async fn default_config(
        &self,
        answers: &[Answer],
        task: &[(String, String)],
    ) -> Result<Vec<(String, String)>, PluginError> {
        let request = DefaultTaskConfigRequest {
            answers: answers.iter().map(wire::answer).collect(),
            task_configs: Some(wire::configs(task)),
            options: wire::options(false),
        };
        let answer: DefaultTaskConfigResponse = self.call("Default", "Config", &request).await?;
        Ok(wire::config(answer.configs))
    }

    pub(super) async fn default_assets(
        &self,
        answers: &[Answer],
        dry_run: bool,
    ) -> Result<Assets, PluginError> {
        let request = DefaultTaskAssetsRequest {
            answers: answers.iter().map(wire::answer).collect(),
            options: wire::options(dry_run),
        };
        let answer: DefaultTaskAssetsResponse = self.call("Default", "Assets", &request).await?;
        Ok(wire::assets(answer.assets)?)
    }

    pub(super) async fn compile_assets(&self, job: &Job, instance: &Instance) -> Result<Assets, PluginError> {
        let request = CompileTaskAssetsRequest {
            job_configs: Some(wire::configs(&job.task.config)),
            job_assets: Some(wire::wire_assets(&job.assets)),
            task_window: Some(wire::window(&job.window, instance)),
            instance_schedule: Some(wire::schedule(instance)),
            instance_data: instance.data.iter().map(wire::datum).collect(),
            options: wire::options(false),
        };
        let answer: CompileTaskAssetsResponse = self.call("Compile", "Assets", &request).await?;
        Ok(wire::assets(answer.assets)?)
    }

    pub(super) async fn destination(&self, job: &Job) -> Result<String, PluginError> {
        let request = GenerateTaskDestinationRequest {
            job_config: Some(wire::configs(&job.task.config)),
            job_assets: Some(wire::wire_assets(&job.assets)),
            project: Some(ProjectSpecification::default()),
            options: wire::options(false),
        };
        let answer: GenerateTaskDestinationResponse = self.call("Generate", "Destination", &request).await?;
        Ok(answer.destination)
    }

    pub(super) async fn dependencies(
        &self,
        job: &Job,
        project: &Project,
    ) -> Result<Vec<String>, PluginError> {
        let request = GenerateTaskDependenciesRequest {
            job_config: Some(wire::configs(&job.task.config)),
            job_assets: Some(wire::wire_assets(&job.assets)),
            project: Some(wire::project(project)),
            options: wire::options(false),
        };
        let answer: GenerateTaskDependenciesResponse =
            self.call("Generate", "Dependencies", &request).await?;
        Ok(answer.dependencies)
    }

    /// Calls `{verb}Task{noun}` or `{verb}Hook{noun}`.
    async fn call<A: Message + Default>(
        &self,
        verb: &str,
        noun: &str,
        request: &impl Message,
    ) -> Result<A, PluginError> {
        call(&self.host, self.schema.role.kind(), (verb, noun), request).await
    }
}

async fn schema(host: &host::Plugin, kind: Kind) -> Result<Schema, PluginError> {
    let (name, description, image, secret_path, role) = match kind {
        Kind::Task => {
            let GetTaskSchemaResponse { name, description, image, secret_path } =
                call(host, kind, ("Get", "Schema"), &GetTaskSchemaRequest {}).await?;
            (name, description, image, secret_path, Role::Task)
        }
        Kind::Hook => {
            let GetHookSchemaResponse { name, description, image, r#type, depends_on, secret_path } =
                call(host, kind, ("Get", "Schema"), &GetHookSchemaRequest {}).await?;
            let phase = r#type.parse().map_err(|error| invalid("type", error))?;
            (name, description, image, secret_path, Role::Hook { phase, depends_on })
        }
    };
    Ok(Schema {
        name: name.parse().map_err(|error| invalid("name", error))?,
        role,
        description,
        image: Some(image.parse().map_err(|error| invalid("image", error))?),
        command: None,
        secret_path: (!secret_path.is_empty()).then(|| secret_path.into()),
        manifest: None,
    })
}

fn invalid(field: &str, error: impl std::fmt::Display) -> PluginError {
    PluginError::Schema(format!("{field}: {error}"))
}

async fn call<A: Message + Default>(
    host: &host::Plugin,
    kind: Kind,
    (verb, noun): (&str, &str),
    request: &impl Message,
) -> Result<A, PluginError> {
    let kind = match kind {
        Kind::Task => "Task",
        Kind::Hook => "Hook",
    };
    let method = format!("odpf.optimus.{kind}Plugin/{verb}{kind}{noun}");
    let answered = timeout(ANSWER_MAX, host.call(&method, request.encode_to_vec().into())).await;
    let Ok(answered) = answered else { return Err(PluginError::Late { method }) };
    let decoded = answered.and_then(|answers| {
        let answer = answers.into_iter().next().unwrap_or_default();
        A::decode(answer).map_err(|source| CallError::Answer { message: method.clone(), source })
    });
    decoded.map_err(|source| PluginError::Call { method, source: Box::new(source) })
}
