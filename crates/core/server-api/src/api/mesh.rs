//! Members, plugins, routes, processes and diagnoses.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

answers! {
    struct Version {
        name: String,
        version: String,
    }

    /// The cluster as the answering core sees it.
    struct Members {
        members: Vec<Member>,
        suspicions: Vec<Suspicion>,
    }

    struct Member {
        node: String,
        /// Whether it is the answering core.
        me: bool,
        address: String,
        /// `alive` or `suspect`.
        state: String,
        /// `core`, `agent` or `plugin/NAME`.
        role: Option<String>,
        version: Option<String>,
        generation: Option<u64>,
        service: Option<String>,
        announcement: Option<String>,
        route_table: Option<String>,
        leaving: bool,
        seen_seconds: u64,
    }

    struct Suspicion {
        accused: String,
        accuser: String,
        seconds_ago: u64,
        outcome: String,
    }

    /// The requests that each core has answered since it started. Two answers give a rate.
    struct Traffic {
        cores: Vec<CoreTraffic>,
        /// The cores whose requests are missing.
        unheard: Vec<String>,
    }

    struct CoreTraffic {
        node: String,
        /// Below `/v2`.
        registry: RequestCount,
        /// What was routed by each plugin's policy, also if the core served the file itself.
        plugins: BTreeMap<String, RequestCount>,
    }

    struct RequestCount {
        requests: u64,
        /// Those that the registry answered with 5xx, or for which a policy failed or no instance answered.
        failures: u64,
    }

    struct Plugins {
        plugins: Vec<Plugin>,
        conflicts: Vec<Conflict>,
        route_table: String,
    }

    struct Plugin {
        name: String,
        active: Option<ActiveVersion>,
        instances: Vec<Announcement>,
        held_back: Vec<HeldBack>,
    }

    struct ActiveVersion {
        version: String,
        policy: String,
        media_types: Vec<String>,
        kinds: Vec<String>,
        /// Whether its policy runs in the core's process.
        trusted: bool,
        /// What in its policy has no effect.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        warning: Option<String>,
        #[doc(hidden)]
        subscription: Option<super::Subscription>,
    }

    /// A version that is not used for routing.
    struct HeldBack {
        version: String,
        policy: String,
        media_types: Vec<String>,
        reason: String,
    }

    /// What one instance has announced.
    struct Announcement {
        node: String,
        announcement: String,
        /// `pulling`, `retrying`, `judging`, `admitted`, `held_back` or `refused`.
        state: String,
        attempts: Option<u32>,
        reason: Option<String>,
        version: Option<String>,
        generation: Option<u64>,
        service: Option<String>,
        policy: Option<String>,
    }

    /// Claims or policies that contradict each other. The further fields depend on the kind.
    struct Conflict {
        summary: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        witness: Option<Witness>,
        #[serde(skip_serializing_if = "Option::is_none")]
        by: Option<Side>,
        #[serde(skip_serializing_if = "Option::is_none")]
        first: Option<Side>,
        #[serde(skip_serializing_if = "Option::is_none")]
        second: Option<Side>,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    /// A request that shows a conflict.
    struct Witness {
        method: String,
        path: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        accept: Option<Vec<String>>,
    }

    struct Side {
        plugin: String,
        policy: String,
        decision: super::Decision,
        /// With their lines.
        rules: Vec<(String, u32)>,
    }

    struct Routes {
        digest: String,
        routes: Vec<Route>,
        mounts: Vec<Mount>,
        conflicts: Vec<Conflict>,
        cores: Vec<CoreRoutes>,
    }

    struct Route {
        plugin: String,
        version: String,
        policy: String,
        media_types: Vec<String>,
        instances: Vec<Instance>,
        /// A plugin without instances keeps its last route, and its blobs are still served.
        since_ms: Option<u64>,
        #[doc(hidden)]
        subscription: Option<super::Subscription>,
    }

    struct Instance {
        node: String,
        version: String,
        generation: u64,
        service: String,
    }

    struct Mount {
        host: Option<String>,
        prefix: Option<String>,
        plugin: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
    }

    /// How the table of a core compares with that of the answering one.
    struct CoreRoutes {
        node: String,
        me: bool,
        generation: Option<u64>,
        digest: Option<String>,
        agrees: Option<bool>,
        differing_seconds: Option<f64>,
        differs: Option<Vec<RouteDifference>>,
        mounts_differ: Option<bool>,
        /// Why it could not be asked.
        reason: Option<String>,
    }

    struct RouteDifference {
        plugin: String,
        here: Option<RoutedVersion>,
        there: Option<RoutedVersion>,
    }

    struct RoutedVersion {
        version: String,
        policy: String,
        media_types: Vec<String>,
    }

    struct Agents {
        agents: Vec<Agent>,
    }

    struct Agent {
        node: String,
        version: Option<String>,
        kinds: Option<Vec<String>>,
        drivers: Option<Vec<Driver>>,
        processes: Option<Vec<Process>>,
        /// Why its processes are not known.
        reason: Option<String>,
    }

    struct Driver {
        name: String,
        health: String,
        description: String,
        attributes: BTreeMap<String, String>,
    }

    struct Process {
        name: String,
        instance: u16,
        state: String,
        reason: Option<String>,
        failures: u32,
        driver: String,
        plugin: Option<String>,
        node: Option<String>,
        pid: Option<u32>,
        running_seconds: u64,
        memory_bytes: u64,
        cpu_percent: f64,
    }

    struct Diagnosis {
        findings: Vec<Finding>,
        /// What works, but should be changed. These do not make `gossamer doctor` fail.
        warnings: Vec<Finding>,
        /// How many nodes have answered.
        heard: usize,
        unheard: Vec<String>,
        /// What the nodes have reported.
        observations: Value,
    }

    struct Finding {
        cause: String,
        /// In percent.
        confidence: u8,
        nodes: Vec<String>,
        evidence: Vec<String>,
        advice: String,
    }
}
