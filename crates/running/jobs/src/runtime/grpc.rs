//! `odpf.optimus.RuntimeService`, which Optimus's own command in its images calls.

use time::{Duration, UtcDateTime};
use tonic::{Response, Status};

use super::answer::answer;
use super::{RegisterError, Request, Runtime};
use crate::plugin::Kind;
use crate::proto::instance_spec::Type;
use crate::proto::runtime_service_server::{RuntimeService, RuntimeServiceServer};
use crate::proto::{RegisterInstanceRequest, RegisterInstanceResponse};
use gossamer_failure::chain;

pub(super) fn service(runtime: Runtime) -> RuntimeServiceServer<Runtime> {
    RuntimeServiceServer::new(runtime)
}

#[tonic::async_trait]
impl RuntimeService for Runtime {
    async fn register_instance(
        &self,
        request: tonic::Request<RegisterInstanceRequest>,
    ) -> Result<Response<RegisterInstanceResponse>, Status> {
        let request = parse(request.into_inner()).map_err(Status::invalid_argument)?;
        match self.register(&request, UtcDateTime::now()).await {
            Ok(registered) => Ok(Response::new(answer(self, registered))),
            Err(error) => Err(status(&error)),
        }
    }
}

fn parse(wire: RegisterInstanceRequest) -> Result<Request, String> {
    let RegisterInstanceRequest {
        project_name: project,
        job_name: job,
        scheduled_at,
        instance_name: name,
        instance_type,
    } = wire;
    let kind = match Type::try_from(instance_type) {
        Ok(Type::Task) => Kind::Task,
        Ok(Type::Hook) => Kind::Hook,
        Ok(Type::Invalid) | Err(_) => return Err("instance type not found".to_owned()),
    };
    let scheduled_at = scheduled_at.and_then(|time| {
        let seconds = UtcDateTime::from_unix_timestamp(time.seconds).ok()?;
        seconds.checked_add(Duration::nanoseconds(time.nanos.into()))
    });
    let scheduled_at = scheduled_at.ok_or("the schedule time is missing or beyond the calendar")?;
    Ok(Request { project, job, kind, name, scheduled_at })
}

fn status(error: &RegisterError) -> Status {
    let message = chain(error);
    match error {
        RegisterError::NoProject(_) | RegisterError::NoJob(_) => Status::not_found(message),
        RegisterError::Time => Status::invalid_argument(message),
        RegisterError::Name(_) | RegisterError::Context(_) | RegisterError::Plugin(_) => {
            Status::internal(message)
        }
    }
}
