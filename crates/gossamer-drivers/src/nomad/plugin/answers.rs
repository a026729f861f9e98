//! Answers a host's requests to a driver.

use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use tokio::sync::broadcast::error::RecvError;
use tonic::{Request, Response, Status, Streaming};

use super::super::proto::driver::driver_capabilities::FsIsolation;
use super::super::proto::driver::driver_server::Driver;
use super::super::proto::driver::exec_task_streaming_request::Setup;
use super::super::proto::driver::network_isolation_spec::NetworkIsolationMode;
use super::super::proto::driver::{
    CapabilitiesRequest, CapabilitiesResponse, CreateNetworkRequest, CreateNetworkResponse,
    DestroyNetworkRequest, DestroyNetworkResponse, DestroyTaskRequest, DestroyTaskResponse,
    DriverCapabilities, DriverTaskEvent, ExecTaskRequest, ExecTaskResponse, ExecTaskStreamingRequest,
    ExecTaskStreamingResponse, FingerprintRequest, FingerprintResponse, InitRequest, InitResponse,
    InspectTaskRequest, InspectTaskResponse, RecoverTaskRequest, RecoverTaskResponse, ShutdownRequest,
    ShutdownResponse, SignalTaskRequest, SignalTaskResponse, StartTaskRequest, StartTaskResponse,
    StopTaskRequest, StopTaskResponse, TaskConfigSchemaRequest, TaskConfigSchemaResponse, TaskDriverStatus,
    TaskEventsRequest, TaskHandle, TaskState, TaskStatsRequest, TaskStatsResponse, TaskStatus,
    WaitTaskRequest, WaitTaskResponse,
};
use super::{PluginService, task, wire};
use crate::{Ended, Error, Signal, State};

/// The version of our data in handles. 0 means drivers from before Nomad 0.9.
const HANDLE: i32 = 1;

/// How often to report the usage of a task if the host sets no interval.
const STATS_INTERVAL: Duration = Duration::from_secs(1);

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Driver for PluginService {
    type FingerprintStream = Answers<FingerprintResponse>;
    type TaskStatsStream = Answers<TaskStatsResponse>;
    type TaskEventsStream = Answers<DriverTaskEvent>;
    type ExecTaskStreamingStream = Answers<ExecTaskStreamingResponse>;

    async fn init(&self, _: Request<InitRequest>) -> Result<Response<InitResponse>, Status> {
        Ok(Response::new(InitResponse {}))
    }

    async fn task_config_schema(
        &self,
        _: Request<TaskConfigSchemaRequest>,
    ) -> Result<Response<TaskConfigSchemaResponse>, Status> {
        Ok(Response::new(TaskConfigSchemaResponse { spec: Some(self.plugin.task.0.clone()) }))
    }

    async fn capabilities(
        &self,
        _: Request<CapabilitiesRequest>,
    ) -> Result<Response<CapabilitiesResponse>, Status> {
        let known = self.driver()?.capabilities();
        let capabilities = DriverCapabilities {
            send_signals: known.signal,
            exec: known.exec,
            fs_isolation: FsIsolation::None.into(),
            network_isolation_modes: vec![NetworkIsolationMode::Host.into()],
            ..DriverCapabilities::default()
        };
        Ok(Response::new(CapabilitiesResponse { capabilities: Some(capabilities) }))
    }

    async fn fingerprint(
        &self,
        _: Request<FingerprintRequest>,
    ) -> Result<Response<Self::FingerprintStream>, Status> {
        let mut known = self.driver()?.fingerprint();
        // Hosts wait for the first fingerprint.
        known.mark_changed();
        let name = self.plugin.name;
        Ok(Response::new(Box::pin(stream::unfold(known, move |mut known| async move {
            known.changed().await.ok()?;
            let said = wire::fingerprint(name, &known.borrow_and_update());
            Some((Ok(said), known))
        }))))
    }

    async fn start_task(
        &self,
        request: Request<StartTaskRequest>,
    ) -> Result<Response<StartTaskResponse>, Status> {
        let config = request.into_inner().task.unwrap_or_default();
        let task = task::task(config.clone()).map_err(refused)?;
        let handle = self.driver()?.start(task).await.map_err(refused)?;
        self.ids.known().insert(handle.task.clone(), config.id.clone());
        let driver_state =
            serde_json::to_vec(&handle).map_err(|error| Status::internal(error.to_string()))?;
        let handle = TaskHandle {
            version: HANDLE,
            config: Some(config),
            state: TaskState::Running.into(),
            driver_state,
        };
        Ok(Response::new(StartTaskResponse { handle: Some(handle), ..StartTaskResponse::default() }))
    }

    async fn recover_task(
        &self,
        request: Request<RecoverTaskRequest>,
    ) -> Result<Response<RecoverTaskResponse>, Status> {
        let RecoverTaskRequest { task_id, handle } = request.into_inner();
        let handle = handle.unwrap_or_default();
        let ours: crate::Handle = serde_json::from_slice(&handle.driver_state)
            .map_err(|error| Status::invalid_argument(format!("cannot parse the handle: {error}")))?;
        self.driver()?.recover(&ours).await.map_err(refused)?;
        // Hosts only send the handle.
        let theirs = handle.config.map(|config| config.id).filter(|id| !id.is_empty()).unwrap_or(task_id);
        self.ids.known().insert(ours.task, theirs);
        Ok(Response::new(RecoverTaskResponse {}))
    }

    async fn wait_task(
        &self,
        request: Request<WaitTaskRequest>,
    ) -> Result<Response<WaitTaskResponse>, Status> {
        let exit = self.driver()?.wait(&task::id(&request.get_ref().task_id)?).await.map_err(refused)?;
        let err = if exit.ended == Ended::Unseen { exit.to_string() } else { String::new() };
        Ok(Response::new(WaitTaskResponse { result: Some(wire::result(exit)), err }))
    }

    async fn stop_task(
        &self,
        request: Request<StopTaskRequest>,
    ) -> Result<Response<StopTaskResponse>, Status> {
        let StopTaskRequest { task_id, timeout, signal } = request.into_inner();
        let grace = task::duration(timeout).unwrap_or_default();
        self.driver()?.stop(&task::id(&task_id)?, meant(&signal)?, grace).await.map_err(refused)?;
        Ok(Response::new(StopTaskResponse {}))
    }

    async fn destroy_task(
        &self,
        request: Request<DestroyTaskRequest>,
    ) -> Result<Response<DestroyTaskResponse>, Status> {
        let DestroyTaskRequest { task_id, force } = request.into_inner();
        let id = task::id(&task_id)?;
        self.driver()?.destroy(&id, force).await.map_err(refused)?;
        self.ids.known().remove(&id);
        Ok(Response::new(DestroyTaskResponse {}))
    }

    async fn inspect_task(
        &self,
        request: Request<InspectTaskRequest>,
    ) -> Result<Response<InspectTaskResponse>, Status> {
        let id = request.into_inner().task_id;
        let known = self.driver()?.inspect(&task::id(&id)?).await.map_err(refused)?;
        let (state, result, completed_at) = match known.state {
            State::Running => (TaskState::Running, None, None),
            State::Exited { exit, at } => {
                (TaskState::Exited, Some(wire::result(exit)), Some(wire::timestamp(at)))
            }
        };
        let status = TaskStatus {
            id,
            name: self.plugin.name.to_owned(),
            state: state.into(),
            started_at: Some(wire::timestamp(known.started_at)),
            completed_at,
            result,
        };
        let driver = TaskDriverStatus { attributes: known.attributes.into_iter().collect() };
        let answer = InspectTaskResponse { task: Some(status), driver: Some(driver), network_override: None };
        Ok(Response::new(answer))
    }

    async fn task_stats(
        &self,
        request: Request<TaskStatsRequest>,
    ) -> Result<Response<Self::TaskStatsStream>, Status> {
        let TaskStatsRequest { task_id, collection_interval } = request.into_inner();
        let interval = task::duration(collection_interval).filter(|time| !time.is_zero());
        let usage = self.driver()?.stats(&task::id(&task_id)?, interval.unwrap_or(STATS_INTERVAL)).await;
        let said = move |usage| Ok(TaskStatsResponse { stats: Some(wire::stats(task_id.clone(), usage)) });
        Ok(Response::new(Box::pin(usage.map_err(refused)?.map(said))))
    }

    async fn task_events(
        &self,
        _: Request<TaskEventsRequest>,
    ) -> Result<Response<Self::TaskEventsStream>, Status> {
        let heard = (self.driver()?.events(), Arc::clone(&self.ids));
        Ok(Response::new(Box::pin(stream::unfold(heard, |(mut events, ids)| async move {
            loop {
                match events.recv().await {
                    Ok(event) => {
                        // An event may arrive before the host's id of its task is known.
                        let theirs = ids.known().get(&event.task).cloned();
                        let theirs = theirs.unwrap_or_else(|| event.task.to_string());
                        return Some((Ok(wire::event(theirs, event)), (events, ids)));
                    }
                    Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return None,
                }
            }
        }))))
    }

    async fn signal_task(
        &self,
        request: Request<SignalTaskRequest>,
    ) -> Result<Response<SignalTaskResponse>, Status> {
        let SignalTaskRequest { task_id, signal } = request.into_inner();
        self.driver()?.signal(&task::id(&task_id)?, meant(&signal)?).await.map_err(refused)?;
        Ok(Response::new(SignalTaskResponse {}))
    }

    async fn exec_task(
        &self,
        request: Request<ExecTaskRequest>,
    ) -> Result<Response<ExecTaskResponse>, Status> {
        let ExecTaskRequest { task_id, command, timeout } = request.into_inner();
        let timeout = task::duration(timeout).filter(|time| !time.is_zero());
        let said = self.driver()?.exec(&task::id(&task_id)?, &command, timeout).await.map_err(refused)?;
        let result = Some(wire::result(said.exit));
        Ok(Response::new(ExecTaskResponse { stdout: said.stdout, stderr: said.stderr, result }))
    }

    async fn exec_task_streaming(
        &self,
        request: Request<Streaming<ExecTaskStreamingRequest>>,
    ) -> Result<Response<Self::ExecTaskStreamingStream>, Status> {
        let mut asked = request.into_inner();
        let setup = asked.message().await?.and_then(|first| first.setup);
        let Setup { task_id, command, tty } =
            setup.ok_or_else(|| Status::invalid_argument("the first message is not a setup message"))?;
        let heard =
            asked.scan((), |(), said| ready(said.ok().and_then(task::heard))).map(stream::iter).flatten();
        let said = self.driver()?.exec_streaming(&task::id(&task_id)?, &command, tty, Box::pin(heard)).await;
        let said = said.map_err(refused)?.map(|said| said.map(wire::said).map_err(refused));
        Ok(Response::new(Box::pin(said)))
    }

    async fn create_network(
        &self,
        _: Request<CreateNetworkRequest>,
    ) -> Result<Response<CreateNetworkResponse>, Status> {
        Err(Status::unimplemented("this driver cannot create networks"))
    }

    async fn destroy_network(
        &self,
        _: Request<DestroyNetworkRequest>,
    ) -> Result<Response<DestroyNetworkResponse>, Status> {
        Err(Status::unimplemented("this driver cannot create networks"))
    }

    async fn shutdown(&self, _: Request<ShutdownRequest>) -> Result<Response<ShutdownResponse>, Status> {
        Ok(Response::new(ShutdownResponse {}))
    }
}

fn refused(error: Error) -> Status {
    let text = gossamer_failure::chain(&error);
    match error {
        // Hosts recognise this error only by its text.
        Error::UnknownTask(_) => Status::not_found(text),
        Error::Refused { .. } | Error::NoPrivatePort(_) => Status::invalid_argument(text),
        Error::Unsupported { .. } => Status::unimplemented(text),
        Error::TaskExists(_)
        | Error::StillRunning(_)
        | Error::HasEnded(_)
        | Error::Start { .. }
        | Error::Failed { .. } => Status::unknown(text),
    }
}

fn meant(name: &str) -> Result<Signal, Status> {
    if name.is_empty() {
        return Ok(Signal::TERM);
    }
    name.parse().map_err(|error: crate::InvalidSignal| Status::invalid_argument(error.to_string()))
}
