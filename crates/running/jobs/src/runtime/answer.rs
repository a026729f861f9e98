//! The answer to a task or hook that has registered, the same for REST and gRPC.

use std::collections::BTreeMap;

use prost_types::Timestamp;
use serde::Serializer;
use time::UtcDateTime;

use super::{Registered, Runtime};
use crate::context::{Context, Instance};
use crate::job::{Behavior, Dependency, Job, Schedule, Spec, Unit, format_date};
use crate::plugin::{rfc3339, wire};
use crate::proto::instance_spec_data::Type;
use crate::proto::{
    InstanceContext, InstanceSpec, JobConfigItem, JobDependency, JobSpecHook, JobSpecification,
    NamespaceSpecification, RegisterInstanceResponse,
};
use crate::window::Window;

/// The state of an instance that somebody registers for.
const RUNNING: &str = "running";

pub(super) fn answer(runtime: &Runtime, registered: Registered) -> RegisterInstanceResponse {
    let Registered { instance: Instance { scheduled_at, data }, context: Context { envs, files } } =
        registered;
    let project = runtime.project();
    let namespace = project.namespace.clone();
    let instance = InstanceSpec {
        state: RUNNING.to_owned(),
        scheduled_at: Some(Timestamp { seconds: scheduled_at.unix_timestamp(), nanos: 0 }),
        data: data.iter().map(wire::datum).collect(),
        job_name: runtime.job().name.to_string(),
    };
    RegisterInstanceResponse {
        project: Some(wire::project(project)),
        job: Some(specification(runtime.spec())),
        instance: Some(instance),
        namespace: Some(NamespaceSpecification { name: namespace.name, config: namespace.config }),
        context: Some(InstanceContext { envs, files }),
    }
}

fn specification(spec: &Spec) -> JobSpecification {
    let Job {
        name,
        owner,
        description,
        schedule,
        behavior,
        task,
        window,
        assets,
        labels,
        dependencies,
        hooks,
    } = &spec.job;
    let Schedule { start_date, end_date, interval } = schedule;
    let Behavior { depends_on_past, catch_up } = behavior;
    let Window { size, offset, truncate_to } = window;
    JobSpecification {
        version: spec.version.into(),
        name: name.to_string(),
        owner: owner.clone(),
        start_date: format_date(*start_date),
        end_date: end_date.map(format_date).unwrap_or_default(),
        interval: interval.to_string(),
        depends_on_past: *depends_on_past,
        catch_up: *catch_up,
        task_name: task.name.to_string(),
        config: items(&task.config),
        window_size: size.to_string(),
        window_offset: offset.to_string(),
        window_truncate_to: if spec.is_untruncated { String::new() } else { truncate_to.to_string() },
        dependencies: dependencies
            .iter()
            .map(|Dependency { job, kind }| JobDependency { name: job.clone(), r#type: kind.to_string() })
            .collect(),
        assets: assets.iter().map(|(name, content)| (name.to_owned(), content.to_owned())).collect(),
        hooks: hooks
            .iter()
            .map(|Unit { name, config }| JobSpecHook { name: name.to_string(), config: items(config) })
            .collect(),
        description: description.clone(),
        labels: labels.iter().cloned().collect::<BTreeMap<_, _>>(),
    }
}

fn items(config: &[(String, String)]) -> Vec<JobConfigItem> {
    config.iter().map(|(name, value)| JobConfigItem { name: name.clone(), value: value.clone() }).collect()
}

pub(crate) fn json_time<S: Serializer>(time: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
    let time = time.as_ref().and_then(|time| UtcDateTime::from_unix_timestamp(time.seconds).ok());
    serializer.serialize_str(&time.map(rfc3339).unwrap_or_default())
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields like that")]
pub(crate) fn json_kind<S: Serializer>(kind: &i32, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(Type::try_from(*kind).unwrap_or(Type::Invalid).as_str_name())
}
