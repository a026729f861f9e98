//! The only integration test binary. Each module covers one topic, and test names are sentences.

mod admission;
mod agent;
mod agreement;
mod any_core;
mod artifacts;
mod attacks;
mod auth;
mod authority;
mod availability;
mod backup;
mod bad_input;
mod bridge;
mod building;
mod clients;
mod collection;
mod command_line;
mod compat;
mod confinement;
mod conformance;
mod cores;
mod crash;
mod deploying;
mod doctor;
mod drivers;
mod dry_runs;
mod events;
mod events_cli;
mod events_crash;
mod events_kept;
mod events_owners;
mod evicted_core;
mod explain;
mod failures;
mod faults;
mod files;
mod formats;
mod forwarding;
mod git_dependency;
mod goplugin;
mod governed;
mod identity;
mod in_force;
mod install;
mod isolation;
mod jobs;
mod lifecycle;
mod logs;
mod manual;
mod migrate;
mod mounts;
mod names;
mod network;
mod observability;
mod ownership;
mod plugin_kit;
mod policies;
mod pypi;
mod recovery;
mod refusal_codes;
mod registry;
mod reports;
mod resources;
mod rotation;
mod served;
mod services;
mod sidecar;
mod sinks;
mod stores;
mod subscribers;
mod teams;
mod tidy;
mod units;
mod upkeep;
mod uploads;
mod yum;

use gossamer_tests::mesh::{Programs, TestMesh};

const PROGRAMS: Programs = Programs {
    gossamer: env!("CARGO_BIN_EXE_gossamer-under-test"),
    guest: env!("CARGO_BIN_EXE_guest-plugin"),
};

/// A core without other members.
async fn core() -> TestMesh {
    TestMesh::start(PROGRAMS).await
}
