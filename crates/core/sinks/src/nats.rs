//! Delivers events to NATS JetStream.

mod config;
mod login;

use std::error::Error as _;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_nats::connection::State;
use async_nats::jetstream::context::{Context, PublishError, PublishErrorKind};
use async_nats::jetstream::{self, ErrorCode, message::PublishMessage};
use async_nats::{Client, ConnectOptions};
use gossamer_events::{Event, LogId, Summary, TimelineId};
use tokio::sync::OnceCell;
use tracing::{info, warn};

use crate::SinkName;
use crate::envelope::Envelope;
use crate::sink::{DeliveryError, OpenError, Sink};
use gossamer_failure::chain;

pub use self::config::NatsConfig;

/// The longest pause between attempts to connect.
const RECONNECT_PAUSE_MAX: Duration = Duration::from_secs(5);

/// The first pause between attempts to connect.
const RECONNECT_PAUSE_MIN: Duration = Duration::from_millis(50);

/// Messages that wait for a connection. Deliveries do not pile up here: none starts without a connection.
const CLIENT_CAPACITY: usize = 256;

/// A NATS server, or several of one cluster, with JetStream.
///
/// An event is delivered when the stream has acknowledged it. `Nats-Msg-Id` is the event's id, so the stream drops
/// redeliveries within its duplicate window. Servers that a connected server advertises are ignored: only configured
/// servers are used.
#[derive(Clone, Debug)]
pub struct Nats {
    config: Arc<NatsConfig>,
    envelope: Envelope,
    /// Created by the first delivery, which has a runtime. From then on it reconnects by itself.
    connection: Arc<OnceCell<Connection>>,
}

#[derive(Clone, Debug)]
struct Connection {
    client: Client,
    context: Context,
}

// === impl NatsConfig ===

impl NatsConfig {
    /// Checks everything that can be checked without a connection. Reads files, and blocks for that.
    pub fn open(self, mesh: &str) -> Result<Nats, OpenError> {
        if let (Some(path), Err(source)) = (self.credentials_file.clone(), self.login()) {
            return Err(OpenError::File { sink: self.name, key: "credentials_file", path, source });
        }
        let files = [
            ("ca_file", &self.ca_file),
            ("certificate_file", &self.certificate_file),
            ("key_file", &self.key_file),
        ];
        for (key, path) in files {
            let Some(path) = path else { continue };
            std::fs::File::open(path).map_err(|source| OpenError::File {
                sink: self.name.clone(),
                key,
                path: path.clone(),
                source,
            })?;
        }
        if self.certificate_file.is_some() != self.key_file.is_some() {
            return Err(OpenError::HalfCertificate { sink: self.name });
        }
        let envelope =
            Envelope { mesh: mesh.to_owned(), mode: self.mode, manifest_bytes_max: self.manifest_bytes_max };
        Ok(Nats { config: Arc::new(self), envelope, connection: Arc::default() })
    }

    fn login(&self) -> io::Result<ConnectOptions> {
        match (&self.credentials_file, self.url.login()) {
            (Some(_), Some(_)) => Err(io::Error::other("url holds credentials too; keep one of them")),
            (Some(path), None) => login::file_options(path),
            (None, Some(login)) => Ok(login.clone().options()),
            (None, None) => Ok(ConnectOptions::new()),
        }
    }

    async fn connect(&self) -> Result<Connection, DeliveryError> {
        let unreachable = |reason: String| DeliveryError::Unreachable { reason };
        // Someone who configures certificates does not want a connection without TLS.
        let wants_tls = self.ca_file.is_some() || self.certificate_file.is_some();
        let (name, last) = (self.name.clone(), Mutex::new(None));
        let mut options = self
            .login()
            .map_err(|error| unreachable(format!("credentials_file: {}", chain(&error))))?
            .event_callback(move |event| {
                report(&name, &last, &event);
                std::future::ready(())
            })
            .name(format!("gossamer {}", self.name))
            .require_tls(wants_tls)
            .client_capacity(CLIENT_CAPACITY)
            .connection_timeout(self.timeout())
            .reconnect_delay_callback(pause)
            .ignore_discovered_servers()
            .retry_on_initial_connect();
        if let Some(path) = &self.ca_file {
            options = options.add_root_certificates(path.clone());
        }
        if let (Some(certificate), Some(key)) = (&self.certificate_file, &self.key_file) {
            options = options.add_client_certificate(certificate.clone(), key.clone());
        }
        let connected = options.connect(self.url.servers().to_vec()).await;
        let client = connected.map_err(|error| unreachable(chain(&error)))?;
        let context = jetstream::context::ContextBuilder::new().timeout(self.timeout()).build(client.clone());
        Ok(Connection { client, context })
    }
}

/// Logs each change of the connection once. A wrong password or a missing permission is reported in no other way.
fn report(sink: &SinkName, last: &Mutex<Option<async_nats::Event>>, event: &async_nats::Event) {
    if last.lock().unwrap_or_else(PoisonError::into_inner).replace(event.clone()).as_ref() == Some(event) {
        return;
    }
    if *event == async_nats::Event::Connected {
        info!(%sink, "Connected to NATS");
    } else if *event != async_nats::Event::Closed {
        warn!(%sink, reason = %event, "Cannot publish to NATS; events wait");
    }
}

fn pause(attempts: usize) -> Duration {
    gossamer_failure::backoff(
        RECONNECT_PAUSE_MIN,
        RECONNECT_PAUSE_MAX,
        attempts.try_into().unwrap_or(u32::MAX),
    )
}

// === impl Nats ===

impl Nats {
    pub fn config(&self) -> &NatsConfig {
        &self.config
    }
}

impl Sink for Nats {
    async fn deliver(&self, log: LogId, event: &Event) -> Result<(), DeliveryError> {
        self.deliver_in(log, TimelineId::first_of(log), event).await
    }

    async fn deliver_in(&self, log: LogId, timeline: TimelineId, event: &Event) -> Result<(), DeliveryError> {
        self.deliver_summarised(log, timeline, event, &Summary::of(event)).await
    }

    async fn deliver_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        summary: &Summary,
    ) -> Result<(), DeliveryError> {
        let Connection { client, context } =
            self.connection.get_or_try_init(|| self.config.connect()).await?;
        if client.connection_state() != State::Connected {
            return Err(DeliveryError::Unreachable { reason: "not connected to any NATS server".to_owned() });
        }
        let message = self.envelope.wrap_summarised(log, timeline, event, summary).map_err(|error| {
            DeliveryError::Refused { reason: format!("cannot write the event as JSON: {error}") }
        })?;
        let subject = self.config.subject.subject(&self.envelope.mesh, event);
        let mut publish = PublishMessage::build().message_id(&message.id).payload(message.body);
        for (name, value) in &message.headers {
            publish = publish.header(name.as_str(), value.as_str());
        }
        if let Some(stream) = &self.config.stream {
            publish = publish.expected_stream(stream);
        }
        let published = context.send_publish(subject, publish).await.map_err(|error| classify(&error))?;
        published.await.map(drop).map_err(|error| classify(&error))
    }
}

/// The only error that concerns the event itself is that it is too large for the server or the stream.
fn classify(error: &PublishError) -> DeliveryError {
    match error.kind() {
        PublishErrorKind::MaxPayloadExceeded => DeliveryError::Refused {
            reason: format!("{}; lower manifest_bytes_max, or raise the server's max_payload", chain(error)),
        },
        PublishErrorKind::Other if exceeds_stream(error) => DeliveryError::Refused {
            reason: format!("{}; lower manifest_bytes_max, or raise the stream's max_msg_size", chain(error)),
        },
        PublishErrorKind::StreamNotFound => {
            DeliveryError::Later { reason: "no stream takes this subject: create one that does".to_owned() }
        }
        PublishErrorKind::BrokenPipe => DeliveryError::Unreachable { reason: chain(error) },
        PublishErrorKind::WrongLastMessageId
        | PublishErrorKind::WrongLastSequence
        | PublishErrorKind::TimedOut
        | PublishErrorKind::MaxAckPending
        | PublishErrorKind::Other => DeliveryError::Later { reason: chain(error) },
    }
}

fn exceeds_stream(error: &PublishError) -> bool {
    let code = error.source().and_then(|source| source.downcast_ref()).map(jetstream::Error::error_code);
    matches!(code, Some(ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM | ErrorCode::STREAM_HEADER_EXCEEDS_MAXIMUM))
}

#[cfg(test)]
mod tests;
