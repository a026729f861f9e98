//! A separate host for each process of a test: network namespaces behind one switch, and faults between them.
//!
//! Packets between hosts are dropped where they arrive, so the sender is not notified. Delay, jitter and duplicates
//! come from netem if the kernel has it, otherwise from a box in user space. Everything is deleted with the [`Net`];
//! what a killed test has left behind is removed by the next test.

mod delay_box;
mod impairment;
mod mesh;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use self::delay_box::{DelayBox, Gate};
pub use self::impairment::Impairment;
pub use self::mesh::NetMesh;
use crate::tool;

/// Prefix of the namespaces of all tests, followed by the id of the process that made them.
const PREFIX: &str = "gossamer-test-";

/// The name of each host's one interface.
const INTERFACE: &str = "eth0";

/// Counts the nets of this process.
static NETS: AtomicU32 = AtomicU32::new(0);

/// Seed for the random numbers of the box.
const SEED: u64 = 1;

/// A switch and the hosts behind it, which all reach each other.
#[derive(Debug)]
pub struct Net {
    programs: Programs,
    name: String,
    hosts: BTreeMap<String, Ipv4Addr>,
    shaper: OnceLock<Shaper>,
}

/// What delays packets on this machine.
#[derive(Debug)]
enum Shaper {
    Netem,
    Box(DelayBox),
}

/// One of the two directions of a host's traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// What it sends.
    From,
    /// What is sent to it.
    To,
}

/// The programs of iproute2 and nftables.
#[derive(Clone, Debug)]
struct Programs {
    ip: PathBuf,
    tc: PathBuf,
    nft: PathBuf,
}

// === impl Net ===

impl Net {
    /// Creates hosts with these names. Where that is not possible, reports that the calling test is skipped.
    pub fn of(hosts: &[&str]) -> Option<Self> {
        let programs = Programs { ip: tool::find("ip")?, tc: tool::find("tc")?, nft: tool::find("nft")? };
        tool::root()?;
        programs.clear_away();
        let name = format!("{PREFIX}{}-{}", std::process::id(), NETS.fetch_add(1, Ordering::Relaxed));
        let addresses = (1..).map(|last| Ipv4Addr::new(10, 77, 0, last));
        let hosts = hosts.iter().map(|host| (*host).to_owned()).zip(addresses).collect();
        let net = Self { programs, name, hosts, shaper: OnceLock::new() };
        if !net.try_ip(&["netns", "add", &net.switch()]) {
            return tool::skip("network namespaces are not permitted here");
        }
        if !net.try_ip(&["-n", &net.switch(), "link", "add", "br0", "type", "bridge"]) {
            return tool::skip("the kernel has no bridges");
        }
        net.ip(&["-n", &net.switch(), "link", "set", "br0", "up"]);
        for (port, (host, address)) in net.hosts.iter().enumerate() {
            net.plug(host, *address, &format!("port{port}"));
        }
        Some(net)
    }

    /// Creates a host and the cable from it to the switch.
    fn plug(&self, host: &str, address: Ipv4Addr, port: &str) {
        let (host, switch) = (self.namespace(host), self.switch());
        self.ip(&["netns", "add", &host]);
        let cable = ["link", "add", port, "type", "veth", "peer", "name", INTERFACE, "netns", &host];
        self.ip(&[&["-n", &switch], &cable[..]].concat());
        self.ip(&["-n", &switch, "link", "set", port, "master", "br0", "up"]);
        self.ip(&["-n", &host, "address", "add", &format!("{address}/24"), "dev", INTERFACE]);
        // A link-local address would appear a few seconds later, and Chromium drops its requests when an address does.
        self.ip(&["-n", &host, "link", "set", INTERFACE, "addrgenmode", "none"]);
        self.ip(&["-n", &host, "link", "set", INTERFACE, "up"]);
        self.ip(&["-n", &host, "link", "set", "lo", "up"]);
        let chain = "add chain inet faults arriving { type filter hook input priority 0; }";
        self.nft(&host, &format!("add table inet faults; {chain}"));
    }

    /// A command that runs `program` on a host.
    pub fn command(&self, host: &str, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(&self.programs.ip);
        command.args(["netns", "exec", &self.namespace(host)]).arg(program.as_ref());
        command
    }

    pub fn address(&self, host: &str) -> Ipv4Addr {
        self.hosts[host]
    }

    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts.keys().map(String::as_str)
    }

    // === faults, which end with `heal` ===

    /// Drops everything that `from` sends to `to`. The other direction is unaffected.
    pub fn drop_one_way(&self, from: &str, to: &str) {
        self.fault(to, &format!("ip saddr {} drop", self.address(from)));
    }

    /// Separates the hosts on the left from those on the right.
    pub fn partition(&self, left: &[&str], right: &[&str]) {
        for (left, right) in left.iter().flat_map(|left| right.iter().map(move |right| (left, right))) {
            self.drop_one_way(left, right);
            self.drop_one_way(right, left);
        }
    }

    /// Every host loses this percentage of the packets that arrive.
    pub fn lose(&self, percent: u8) {
        for host in self.hosts() {
            self.fault(host, &format!("iifname {INTERFACE} numgen random mod 100 < {percent} drop"));
        }
    }

    /// A firewall in front of `host` lets no UDP in or out.
    pub fn block_udp(&self, host: &str) {
        self.fault(host, &format!("iifname {INTERFACE} meta l4proto udp drop"));
        for other in self.hosts().filter(|other| *other != host) {
            self.fault(other, &format!("ip saddr {} meta l4proto udp drop", self.address(host)));
        }
    }

    /// A firewall in front of `host` lets no TCP in.
    pub fn block_tcp(&self, host: &str) {
        self.fault(host, &format!("iifname {INTERFACE} tcp flags syn / syn,ack drop"));
    }

    /// Removes all faults.
    pub fn heal(&self) {
        for host in self.hosts() {
            self.nft(&self.namespace(host), "flush chain inet faults arriving");
        }
        if self.shaper.get().is_some() {
            for host in self.hosts() {
                self.shape(host, Direction::From, Impairment::default());
                self.shape(host, Direction::To, Impairment::default());
            }
        }
    }

    /// Limits the length of packets that leave `host`.
    pub fn narrow(&self, host: &str, bytes: u16) {
        let bytes = bytes.to_string();
        self.ip(&["-n", &self.namespace(host), "link", "set", INTERFACE, "mtu", &bytes]);
    }

    /// Adds this delay to everything that goes from one host to another.
    pub fn delay(&self, milliseconds: u64) {
        let delay = Duration::from_millis(milliseconds);
        for host in self.hosts() {
            self.shape(host, Direction::From, Impairment { delay, ..Impairment::default() });
        }
    }

    /// From now on, packets in one direction of `host` are treated like this.
    pub fn shape(&self, host: &str, direction: Direction, impairment: Impairment) {
        let port = self.hosts().position(|other| other == host).unwrap();
        match self.shaper.get_or_init(|| self.shaper()) {
            Shaper::Box(delays) => delays.shape(port, usize::from(direction == Direction::From), impairment),
            Shaper::Netem => {
                assert!(self.try_netem(host, direction, impairment), "netem accepts {impairment:?}")
            }
        }
    }

    fn shaper(&self) -> Shaper {
        let mut hosts = self.hosts();
        if hosts.all(|host| self.try_netem(host, Direction::From, Impairment::default())) {
            return Shaper::Netem;
        }
        println!("this kernel has no netem (CONFIG_NET_SCH_NETEM): a box in user space delays packets");
        let gates = (0..self.hosts.len()).map(|port| self.insert_gate(port)).collect();
        Shaper::Box(DelayBox::start(gates, SEED).unwrap())
    }

    fn try_netem(&self, host: &str, direction: Direction, impairment: Impairment) -> bool {
        let (namespace, device) = match direction {
            Direction::From => (self.namespace(host), INTERFACE.to_owned()),
            Direction::To => {
                let port = self.hosts().position(|other| other == host).unwrap();
                (self.switch(), format!("port{port}"))
            }
        };
        let mut command = Command::new(&self.programs.tc);
        command.args(["-n", &namespace, "qdisc", "replace", "dev", &device, "root", "netem"]);
        tool::output(command.args(impairment.as_netem())).status.success()
    }

    /// Disconnects a host's port from the switch and puts a bridge and two taps between them.
    fn insert_gate(&self, port: usize) -> Gate {
        let names = ["h", "s"].map(|side| format!("gs{}{side}{port}", self.number()));
        let gate = Gate::of(names.each_ref().map(String::as_str)).unwrap();
        let [to_host, to_switch] = &names;
        let (switch, bridge, port) = (self.switch(), format!("gate{port}"), format!("port{port}"));
        for name in &names {
            self.ip(&["link", "set", name, "netns", &switch]);
        }
        let in_switch = |arguments: &[&str]| self.ip(&[&["-n", &switch], arguments].concat());
        in_switch(&["link", "add", &bridge, "type", "bridge"]);
        in_switch(&["link", "set", to_host, "master", &bridge, "up"]);
        in_switch(&["link", "set", to_switch, "master", "br0", "up"]);
        in_switch(&["link", "set", &bridge, "up"]);
        in_switch(&["link", "set", &port, "master", &bridge]);
        gate
    }

    /// A short identifier that no other net on this machine has.
    fn number(&self) -> String {
        self.name.trim_start_matches(PREFIX).replace('-', "n")
    }

    fn fault(&self, host: &str, rule: &str) {
        self.nft(&self.namespace(host), &format!("add rule inet faults arriving {rule}"));
    }

    fn nft(&self, namespace: &str, ruleset: &str) {
        let mut command = Command::new(&self.programs.ip);
        tool::run(command.args(["netns", "exec", namespace]).arg(&self.programs.nft).arg(ruleset));
    }

    fn ip(&self, arguments: &[&str]) {
        tool::run(Command::new(&self.programs.ip).args(arguments));
    }

    fn try_ip(&self, arguments: &[&str]) -> bool {
        tool::output(Command::new(&self.programs.ip).args(arguments)).status.success()
    }

    fn switch(&self) -> String {
        self.namespace("switch")
    }

    fn namespace(&self, host: &str) -> String {
        format!("{}-{host}", self.name)
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        let hosts: Vec<_> = self.hosts().map(|host| self.namespace(host)).chain([self.switch()]).collect();
        for namespace in hosts {
            self.try_ip(&["netns", "delete", &namespace]); // it may never have been created
        }
    }
}

// === impl Programs ===

impl Programs {
    /// Deletes the namespaces of test processes that have exited.
    fn clear_away(&self) {
        let listed = tool::output(Command::new(&self.ip).args(["netns", "list"])).stdout;
        for line in String::from_utf8_lossy(&listed).lines() {
            let Some(name) = line.split_whitespace().next() else { continue };
            let process = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
            if process.is_some_and(|process| !Path::new("/proc").join(process).exists()) {
                tool::output(Command::new(&self.ip).args(["netns", "delete", name]));
            }
        }
    }
}
