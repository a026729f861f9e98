//! The plugin processes of `gossamer dev`: starts them, restarts them when they exit or change, and stops them together.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Context;
use tokio::process::Child;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::instance::{self, Instance};
use crate::program::Program;

/// How often the sources of plugins are compared.
const LOOK_EVERY: Duration = Duration::from_millis(150);

/// The pause before a plugin that exited is restarted, so that a broken one does not restart in a tight loop.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// How long a plugin may drain before it is killed.
const STOP_PATIENCE: Duration = Duration::from_secs(15);

/// The running plugin processes.
#[derive(Debug, Default)]
pub(super) struct Plugins {
    keepers: JoinSet<()>,
    stopping: CancellationToken,
    /// By plugin: tells its processes to start again.
    changes: BTreeMap<String, watch::Sender<()>>,
}

impl Plugins {
    /// Starts `instance` and keeps it running until [`Plugins::stop`]. Returns the process id.
    pub(super) fn start(&mut self, instance: Instance) -> anyhow::Result<u32> {
        let child = instance.spawn()?;
        let id = child.id().context("the plugin exited at once")?;
        let changed = self.changes.entry(instance.program.plugin.clone()).or_default().subscribe();
        self.keepers.spawn(keep_running(instance, child, changed, self.stopping.clone()));
        Ok(id)
    }

    /// Restarts the processes of each program that changes, unless it no longer builds. Never returns.
    pub(super) async fn reload_changed(&self, programs: &[Program]) {
        let mut seen: Vec<_> = programs.iter().map(Program::fingerprint).collect();
        loop {
            sleep(LOOK_EVERY).await;
            for (program, seen) in programs.iter().zip(&mut seen) {
                let now = program.fingerprint();
                if std::mem::replace(seen, now.clone()) == now {
                    continue;
                }
                match program.rebuild().await {
                    Ok(()) => {
                        eprintln!("{} has changed, restarting it", program.plugin);
                        self.changes.get(&program.plugin).inspect(|changes| changes.send_replace(()));
                    }
                    Err(error) => eprintln!("{} keeps running as it was: {error:#}", program.plugin),
                }
            }
        }
    }

    /// Asks every plugin to drain and stop, and waits until all have exited.
    pub(super) async fn stop(mut self) {
        self.stopping.cancel();
        while self.keepers.join_next().await.is_some() {}
    }
}

async fn keep_running(
    instance: Instance,
    mut child: Child,
    mut changed: watch::Receiver<()>,
    stopping: CancellationToken,
) {
    loop {
        let mut delay = tokio::select! {
            biased;
            () = stopping.cancelled() => return end(&mut child).await,
            Ok(()) = changed.changed() => {
                end(&mut child).await;
                Duration::ZERO
            }
            ended = child.wait() => {
                warn!(plugin = instance.program.plugin, log = %instance.log.display(), status = describe(ended), "A plugin exited unexpectedly and will be restarted");
                RESTART_DELAY
            }
        };
        child = loop {
            tokio::select! {
                biased;
                () = stopping.cancelled() => return,
                () = sleep(std::mem::replace(&mut delay, RESTART_DELAY)) => changed.mark_unchanged(),
            }
            match instance.spawn() {
                Ok(child) => break child,
                Err(error) => {
                    warn!(plugin = instance.program.plugin, error = %error, "Cannot start a plugin")
                }
            }
        };
    }
}

async fn end(child: &mut Child) {
    if instance::stop(child, STOP_PATIENCE).await.is_none() {
        warn!("A plugin did not drain in time and was killed");
    }
}

fn describe(ended: std::io::Result<ExitStatus>) -> String {
    match ended {
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    }
}
