//! A log, subscribers with inboxes, and what a core knows of them.

use std::sync::Arc;
use std::time::Duration;

use gossamer_events::subscription::{Limit, Subscribed, Subscription};
use gossamer_events::{Event, Origin, Owner, Sequence};
use gossamer_wire::NodeId;
use tokio::sync::watch;
use tokio::time::sleep;

use super::directory::Directory;
use super::inboxes::Inboxes;
use super::log::Log;
use super::{Running, event, instance, name};
use crate::fanout::Config;

pub(super) struct World {
    pub(super) log: Log,
    pub(super) inboxes: Inboxes,
    pub(super) directory: watch::Sender<Arc<Directory>>,
    head: watch::Sender<Sequence>,
}

impl World {
    /// Neither the network nor the log takes any time.
    pub(super) fn new() -> Self {
        Self::with_latency(Duration::ZERO)
    }

    /// Each message and each write to the log takes this long.
    pub(super) fn with_latency(latency: Duration) -> Self {
        let log = Log::default();
        log.0.lock().unwrap().latency = latency;
        Self {
            log,
            inboxes: Inboxes::with_latency(latency),
            directory: watch::Sender::new(Arc::default()),
            head: watch::Sender::new(Sequence::ZERO),
        }
    }

    pub(super) fn start_core(&self) -> Running {
        Running::start(Config {
            log: self.log.clone(),
            head: self.head.subscribe(),
            destinations: self.directory.subscribe(),
            transport: self.inboxes.clone(),
            sinks: Vec::new(),
            delivery: gossamer_events::delivery::Config::default(),
            grace: Duration::from_secs(10),
        })
    }

    /// Sets the patterns of repositories that the plugin subscribes to.
    pub(super) fn subscribe(&self, plugin: &str, patterns: &[&str]) {
        let repositories = patterns.iter().map(|pattern| pattern.parse().unwrap()).collect();
        let subscription = Subscription { repositories, ..Subscription::default() };
        let subscribed = Subscribed { subscription, limit: Limit::default() };
        self.directory.send_modify(|directory| {
            Arc::make_mut(directory).subscriptions.insert(name(plugin), subscribed);
        });
    }

    /// Starts an instance with an empty disk. The core does not know of it before [`Self::notice`].
    pub(super) fn start_instance(&self, plugin: &str) -> NodeId {
        let number = self.inboxes.count() as u128 + 1;
        let node = NodeId::from_bytes(number.to_be_bytes());
        self.inboxes.add(instance(&name(plugin), node));
        node
    }

    /// Starts an instance, and lets the core notice it and every other change.
    pub(super) fn join(&self, plugin: &str) -> NodeId {
        let node = self.start_instance(plugin);
        self.notice();
        node
    }

    /// The core learns which instances run and can be reached.
    pub(super) fn notice(&self) {
        let instances = self.inboxes.answering();
        self.directory.send_modify(|directory| Arc::make_mut(directory).instances = instances);
    }

    pub(super) fn kill(&self, node: NodeId) {
        self.inboxes.with(node, |inbox| inbox.is_running = false);
    }

    pub(super) fn set_reachable(&self, node: NodeId, is_reachable: bool) {
        self.inboxes.with(node, |inbox| inbox.is_reachable = is_reachable);
    }

    /// From now on, the instance asks the core to try these events again.
    pub(super) fn postpone(&self, node: NodeId, sequences: &[u64]) {
        self.inboxes.with(node, |inbox| inbox.postponed = sequences.iter().copied().collect());
    }

    /// A user pushes to each of the repositories, in this order.
    pub(super) fn push(&self, repositories: &[&str]) {
        for repository in repositories {
            self.push_by(Origin::External { principal: "ann".into() }, repository);
        }
    }

    pub(super) fn push_by(&self, origin: Origin, repository: &str) {
        let sequence = self.head.borrow().next();
        self.log.0.lock().unwrap().events.push(Event { origin, ..event(sequence, repository) });
        self.head.send_replace(sequence);
    }

    /// The instance handles so many events, and then reports what is left.
    pub(super) fn handle(&self, node: NodeId, count: usize) {
        for _ in 0..count {
            self.inboxes.with(node, |inbox| inbox.handle_next()).expect("an event waits in the inbox");
        }
        self.report(node);
    }

    /// The instance tells the log what it has not handled.
    pub(super) fn report(&self, node: NodeId) {
        let (receipt, backlog) = self.inboxes.with(node, |inbox| (inbox.receipt, inbox.backlog()));
        self.log.report_backlog(owner(node), receipt, backlog);
    }

    /// The sequences that the instance has acknowledged, in the order of arrival.
    pub(super) fn received(&self, node: NodeId) -> Vec<u64> {
        self.inboxes.with(node, |inbox| inbox.received.iter().map(|event| event.sequence.get()).collect())
    }

    /// Like [`Self::received`], for one repository.
    pub(super) fn received_of(&self, node: NodeId, repository: &str) -> Vec<u64> {
        self.inboxes.with(node, |inbox| {
            let events = inbox.received.iter().filter(|event| event.repository.as_str() == repository);
            events.map(|event| event.sequence.get()).collect()
        })
    }
}

pub(super) fn owner(node: NodeId) -> Owner {
    Owner::from_bytes(*node.as_bytes())
}

/// Outlasts the longest pause between two attempts, so that the dispatcher has done all that it can.
pub(super) async fn settle() {
    sleep(Duration::from_secs(150)).await;
}
