#![doc = include_str!("../README.md")]

mod config;
pub mod envelope;
mod filter;
mod nats;
mod retry;
pub mod signature;
mod sink;
mod subject;
#[cfg(test)]
mod testing;
mod webhook;

pub use config::{Config, InvalidSinks, SinkName};
pub use filter::{Filter, InvalidMediaPattern, MediaPattern};
pub use nats::{Nats, NatsConfig};
pub use retry::RetryPolicy;
pub use sink::Attempt;
pub use sink::{DeliveryError, OpenError, Sink};
pub use subject::{InvalidTemplate, Template};
pub use webhook::{StoredWebhook, without_path};
pub use webhook::{Webhook, WebhookConfig};

fn takes_derived() -> bool {
    true
}
