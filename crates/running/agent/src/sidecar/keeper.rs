//! Runs the program and the plugin that represents it. A program that a call has crashed is restarted in place.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::try_join;
use gossamer_events::envelope::Envelope;
use gossamer_node::{Health, Notifier};
use gossamer_sdk::{Context, Ending, Inbox, Options, PluginError, RunError, run_declared};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::endpoint::Endpoint;
use super::format::FormatPlugin;
use super::gate::Gate;
use super::proxy::PluginProxy;
use super::running::{Launch, Over, Running, RunningError};
use super::{EventsAt, Sidecar, Tools};
use crate::restarts::{RunOutcome, Stop, now};
use crate::supervision::{End, EndKind, Restart};

/// Maximum length of the program's name in its task IDs, whose length is limited.
const NAME_MAX: usize = 96;

/// How long a start may continue after the sidecar was told to stop.
const START_GRACE: Duration = Duration::from_secs(1);

/// How long the plugin stays in the mesh without its program. After that, other instances serve its callers better.
const STAY_MAX: Duration = Duration::from_secs(5);

/// What all runs of the program share.
pub(super) struct Keeper {
    pub(super) sidecar: Sidecar,
    pub(super) options: Options,
    pub(super) tools: Tools,
    pub(super) endpoint: Endpoint,
    pub(super) health: Health,
    pub(super) gate: Arc<Gate>,
    /// When the sidecar restarts a program that has ended during a call or an event.
    pub(super) restart: Restart,
    /// Reaches whatever supervises a sidecar with `--once`.
    pub(super) supervisor: Notifier,
    /// Random, to make task IDs unique on this machine: containers and control groups are named after them.
    pub(super) mark: u32,
    pub(super) starts: AtomicU64,
}

impl Keeper {
    /// Tells the supervisor that the program has ended, and how.
    pub(super) fn tell_down(&self, end: &End) {
        self.supervisor.try_notify(&format!("X_PROGRAM_DOWN=1\nSTATUS=the program {}", end.reason));
    }

    /// Runs the program and the plugin, in the only valid order, until the program ends for another reason than a call.
    pub(super) async fn run_once(&self, stop: &Stop) -> Result<RunOutcome, RunError> {
        // 1. Start the program, and wait until it is healthy.
        self.health.not_serving("waits for the program to be healthy");
        let mut program = match self.start(stop).await {
            Ok(program) => Some(program),
            Err(outcome) => return Ok(outcome),
        };
        // 2. Run the plugin for as long as the program is kept running.
        let lived = loop {
            let (tell_ending, ending) = mpsc::unbounded_channel();
            let keeping = async {
                let outcome = self.keep_program(&mut program, stop, &tell_ending).await;
                let is_stopped = matches!(outcome, Some(RunOutcome::Stopped));
                // A plugin that has failed or left does not listen.
                let _ = tell_ending.send(if is_stopped { Ending::Drained } else { Ending::AtOnce });
                Ok::<_, RunError>(outcome)
            };
            let life = try_join(keeping, self.run_plugin(ending)).await;
            self.endpoint.connect(None);
            match life {
                Ok((None, _)) => info!("The plugin joins the mesh again"),
                Ok((Some(outcome), has_event_crashed)) => break Ok((outcome, has_event_crashed)),
                Err(error) => break Err(error),
            }
        };
        // 3. Stop the program, which gets no more requests.
        self.gate.close();
        if let Some(program) = program {
            program.stop().await;
        }
        let (mut outcome, has_event_crashed) = lived?;
        // The inbox has counted the crash against the event, so it is no failure of the program.
        if let RunOutcome::Ended { end, .. } = &mut outcome
            && has_event_crashed
            && self.may_restart(end)
        {
            end.kind = EndKind::NotYet;
        }
        Ok(outcome)
    }

    /// Starts the program, and lets calls through once it is healthy.
    async fn start(&self, stop: &Stop) -> Result<Running<'_>, RunOutcome> {
        let Sidecar { mesh_config, probes, .. } = &self.sidecar;
        let started = tokio::select! {
            biased;
            started = Running::start(self.launch(), mesh_config, *probes, &*self.tools.driver) => started,
            // A driver that is interrupted while it creates something may leave it behind.
            () = stop.clone().then(|()| sleep(START_GRACE)) => return Err(RunOutcome::Stopped),
        };
        let program = started.map_err(|error| RunOutcome::Ended { end: error.into(), ready: None })?;
        let well = tokio::select! {
            biased;
            well = program.until_well(mesh_config.ready_max) => Some(well),
            () = stop.clone() => None,
        };
        let Some(well) = well else {
            program.stop().await;
            return Err(RunOutcome::Stopped);
        };
        if let Err(error) = well {
            if matches!(error, RunningError::NeverWell { .. }) {
                program.stop_hung().await;
            } else {
                program.stop().await;
            }
            return Err(RunOutcome::Ended { end: error.into(), ready: None });
        }
        self.gate.open(Arc::clone(&program.monitor));
        Ok(program)
    }

    /// Restarts the program whenever a call has crashed it. Returns when it has ended for another reason, or on `stop`.
    /// Returns `None` if it is back after a restart so slow that the plugin was told to leave.
    async fn keep_program<'a>(
        &'a self,
        program: &mut Option<Running<'a>>,
        stop: &Stop,
        tell_ending: &mpsc::UnboundedSender<Ending>,
    ) -> Option<RunOutcome> {
        let ready = Some(now());
        let outcome = loop {
            let Some(running) = program.as_ref() else { break RunOutcome::Stopped };
            let Over { end, is_crash } = tokio::select! {
                biased;
                over = running.over() => over,
                // The gate stays open while the plugin drains.
                () = stop.clone() => return Some(RunOutcome::Stopped),
            };
            self.tell_down(&end);
            let is_of_call = is_crash && self.may_restart(&end) && self.gate.count_crash(&running.monitor);
            if !is_of_call {
                break RunOutcome::Ended { end, ready };
            }
            warn!(reason = end.reason, "The program has crashed during a call, restarting it");
            let mut restarting = pin!(self.replace(program.take(), stop));
            let in_time = timeout(STAY_MAX, restarting.as_mut()).await;
            let has_left = in_time.is_err();
            let started = match in_time {
                Ok(started) => started,
                Err(_) => {
                    warn!("The program is not back yet, leaving the mesh until it is");
                    self.gate.close();
                    // Ending at once would count a crash against the events that only wait.
                    let _ = tell_ending.send(Ending::Drained);
                    restarting.await
                }
            };
            match started {
                Ok(next) => *program = Some(next),
                Err(RunOutcome::Ended { end, .. }) => break RunOutcome::Ended { end, ready },
                Err(RunOutcome::Stopped) => break RunOutcome::Stopped,
            }
            info!("The program is back");
            self.supervisor.try_notify("X_PROGRAM_DOWN=0\nSTATUS=serving");
            if has_left {
                return None;
            }
        };
        self.gate.close();
        Some(outcome)
    }

    async fn replace(&self, crashed: Option<Running<'_>>, stop: &Stop) -> Result<Running<'_>, RunOutcome> {
        if let Some(crashed) = crashed {
            crashed.stop().await;
        }
        if timeout(self.gate.pause(), stop.clone()).await.is_ok() {
            return Err(RunOutcome::Stopped);
        }
        self.start(stop).await
    }

    fn may_restart(&self, end: &End) -> bool {
        match end.kind {
            EndKind::Done => self.restart == Restart::Always,
            EndKind::Failed | EndKind::NotYet => self.restart != Restart::Never,
            EndKind::ForGood => false,
        }
    }

    /// Runs the plugin until the first of `endings` says how it is to end. Returns whether that has interrupted an event.
    async fn run_plugin(&self, mut endings: mpsc::UnboundedReceiver<Ending>) -> Result<bool, RunError> {
        let ending = async move { endings.recv().await.unwrap_or(Ending::AtOnce) };
        let declaration = &self.sidecar.mesh_config.declaration;
        let options = self.options.clone();
        let gate = Arc::clone(&self.gate);
        if let Some(format) = &self.sidecar.format {
            let make = |context| FormatPlugin::start(format, declaration, gate, context);
            run_declared(declaration.clone(), options, make, ending).await?;
            // The handler of a format's host calls no function, so no event can have crashed the program.
            return Ok(false);
        }
        let inbox = OnceLock::new();
        let endpoint = self.endpoint.clone();
        let events = self.sidecar.mesh_config.events.clone();
        let concurrency = self.sidecar.events_concurrency;
        let make = |context: Context| {
            inbox.get_or_init(|| context.inbox.clone());
            std::future::ready(Ok::<_, PluginError>(plugin_proxy(
                gate,
                endpoint,
                events,
                concurrency,
                &context,
            )))
        };
        run_declared(declaration.clone(), options, make, ending).await?;
        Ok(inbox.get().is_some_and(Inbox::has_crashed))
    }

    fn launch(&self) -> Option<Launch<'_>> {
        let Sidecar { manifest, is_attached, format, .. } = &self.sidecar;
        let name = manifest.name.to_string();
        let start = self.starts.fetch_add(1, Ordering::Relaxed) + 1;
        let id = format!("{name:.NAME_MAX$}.{:08x}.{start}", self.mark).parse().ok()?;
        let directory = self.options.data.clone()?.join("program");
        (!*is_attached).then_some(Launch {
            manifest,
            secrets: &self.tools.secrets,
            id,
            directory,
            registry: format.is_none().then(|| self.endpoint.url()),
        })
    }
}

fn plugin_proxy(
    gate: Arc<Gate>,
    endpoint: Endpoint,
    events: Option<EventsAt>,
    concurrency: Option<usize>,
    context: &Context,
) -> PluginProxy {
    let mesh = context.mesh.to_string();
    let events = events.map(|at| {
        let envelope = Envelope { mesh, mode: at.mode, manifest_bytes_max: at.manifest_bytes_max };
        (at, envelope)
    });
    endpoint.connect(Some(context.registry.clone()));
    PluginProxy { endpoint, gate, inbox: context.inbox.clone(), events, concurrency }
}
