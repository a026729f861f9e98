//! Stops a plugin: asks it to exit, waits, then kills it.

use std::time::Duration;

use tokio::time::timeout;
use tonic::transport::Endpoint;

use super::Plugin;
use crate::process::describe;
use crate::proto::Empty;
use crate::proto::grpc_controller_client::GrpcControllerClient;

/// The time from the request until the process must have exited. (go-plugin `client.go`)
const GRACE: Duration = Duration::from_secs(2);

/// A killed process that has not exited within this time is stuck in the kernel.
const REAPED_WITHIN: Duration = Duration::from_secs(5);

/// How long to wait for the last lines of the log.
const LAST_WORDS: Duration = Duration::from_millis(200);

/// How a plugin was stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stopped {
    /// It exited by itself after the request. The text describes how.
    Orderly(String),
    /// It did not react and was killed.
    Killed,
    /// It was killed, but is stuck in the kernel.
    Stuck,
}

impl Plugin {
    /// Asks the plugin to exit, gives it two seconds, and then kills it and what it started. Its sockets are removed.
    pub async fn stop(mut self) -> Stopped {
        self.broker.close().await;
        // Dropping the channel closes the connection, for which a plugin in Python waits before it exits.
        let channel =
            std::mem::replace(&mut self.channel, Endpoint::from_static("http://unused").connect_lazy());
        let asked = timeout(GRACE, async {
            // Go plugins exit inside the call, so its result means nothing.
            let _ = GrpcControllerClient::new(channel).shutdown(Empty {}).await;
            self.process.exited().await
        });
        let stopped = match asked.await {
            Ok(exit) => Stopped::Orderly(describe(exit)),
            Err(_) => {
                self.process.kill();
                match timeout(REAPED_WITHIN, self.process.exited()).await {
                    Ok(_) => Stopped::Killed,
                    Err(_) => Stopped::Stuck,
                }
            }
        };
        self.readers.close();
        // The last output may take a moment to arrive, and processes that the plugin left behind may hold the pipe open
        // for ever.
        let _ = timeout(LAST_WORDS, self.readers.wait()).await;
        self.reattach.clean();
        drop(self.directory.take());
        stopped
    }
}
