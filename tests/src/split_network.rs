//! Two network namespaces on one bridge, and a cut between them. Processes in either can always be reached from
//! outside.

use std::process::{Command, id};
use std::sync::atomic::{AtomicU8, Ordering};

use crate::mesh::Environment;
use crate::tool;

/// Gives tests that run in parallel separate networks.
static NEXT: AtomicU8 = AtomicU8::new(0);

/// Two namespaces, deleted when this is dropped.
#[derive(Debug)]
pub struct SplitNetwork {
    name: String,
    network: String,
}

/// One of the two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Left,
    Right,
}

// === impl SplitNetwork ===

impl SplitNetwork {
    /// Creates them. Without permission to do so, reports that the calling test is skipped.
    pub fn new() -> Option<Self> {
        tool::find("ip")?;
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("gs{}n{number}", id());
        // One of the networks reserved for benchmarks (RFC 2544) that this process has not used.
        let network = format!("198.18.{}", (id() % 25) * 10 + u32::from(number % 10));
        let split = Self { name, network };
        if !ip(&["link", "add", &split.name, "type", "bridge"]) {
            return tool::skip("there is no right to make network namespaces");
        }
        let address = format!("{}.1/24", split.network);
        must(&["addr", "add", &address, "dev", &split.name]);
        must(&["link", "set", &split.name, "up"]);
        for side in [Side::Left, Side::Right] {
            split.make(side);
        }
        Some(split)
    }

    fn make(&self, side: Side) {
        let (space, port) = (self.space(side), self.port(side));
        must(&["netns", "add", &space]);
        must(&["link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &space]);
        must(&["link", "set", &port, "master", &self.name, "up"]);
        let address = format!("{}/24", self.environment(side).ip);
        must(&["-n", &space, "addr", "add", &address, "dev", "eth0"]);
        must(&["-n", &space, "link", "set", "eth0", "up"]);
        must(&["-n", &space, "link", "set", "lo", "up"]);
    }

    /// Where processes of this side run.
    pub fn environment(&self, side: Side) -> Environment {
        let host = match side {
            Side::Left => 2,
            Side::Right => 3,
        };
        let enter = ["ip", "netns", "exec"].map(str::to_owned).into_iter().chain([self.space(side)]);
        Environment { ip: format!("{}.{host}", self.network), enter: enter.collect() }
    }

    /// From now on no packet passes between the sides in either direction, and neither side is notified.
    pub fn cut(&self) {
        self.isolate("on");
    }

    /// Packets pass again.
    pub fn heal(&self) {
        self.isolate("off");
    }

    /// Isolated ports of a bridge reach the bridge and everything behind it, but not each other.
    fn isolate(&self, isolated: &str) {
        for side in [Side::Left, Side::Right] {
            must(&["link", "set", "dev", &self.port(side), "type", "bridge_slave", "isolated", isolated]);
        }
    }

    fn space(&self, side: Side) -> String {
        self.port(side)
    }

    fn port(&self, side: Side) -> String {
        match side {
            Side::Left => format!("{}l", self.name),
            Side::Right => format!("{}r", self.name),
        }
    }
}

impl Drop for SplitNetwork {
    fn drop(&mut self) {
        for side in [Side::Left, Side::Right] {
            ip(&["link", "del", &self.port(side)]);
            ip(&["netns", "del", &self.space(side)]);
        }
        ip(&["link", "del", &self.name]);
    }
}

fn ip(arguments: &[&str]) -> bool {
    Command::new("ip").args(arguments).output().is_ok_and(|output| output.status.success())
}

fn must(arguments: &[&str]) {
    tool::run(Command::new("ip").args(arguments));
}
