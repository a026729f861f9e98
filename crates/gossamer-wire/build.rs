//! Compiles `proto/*.proto` without protoc.

use std::error::Error;

const FILES: [&str; 8] = [
    "proto/mesh.proto",
    "proto/join.proto",
    "proto/event.proto",
    "proto/handshake.proto",
    "proto/backlog.proto",
    "proto/rollout.proto",
    "proto/summary.proto",
    "proto/assignment.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    for file in FILES {
        println!("cargo:rerun-if-changed={file}");
    }
    let files = protox::compile(FILES, ["proto"])?;
    prost_build::Config::new().bytes(["."]).btree_map(["."]).compile_fds(files)?;
    Ok(())
}
