//! Compiles the services of the go-plugin fixtures without protoc, and chooses how many tests run at once and how their
//! programs are linked.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs, thread};

use prost::Message;

/// Both are called `proto` upstream and have messages with equal names but different fields, so each has its own
/// folder.
const SERVICES: [&str; 2] = ["kv", "counter"];

fn main() -> Result<(), Box<dyn Error>> {
    // Cargo also sets this variable when it runs the tests of this package, and of no other.
    println!("cargo:rerun-if-env-changed=RUST_TEST_THREADS");
    if env::var_os("RUST_TEST_THREADS").is_none() {
        // Tests with processes wait on timers for part of their time. Two keep a processor busy.
        let threads = thread::available_parallelism()?.get() * 2;
        println!("cargo:rustc-env=RUST_TEST_THREADS={threads}");
    }
    if env::var("TARGET")?.ends_with("linux-gnu") {
        // Else the loader would relocate 700 000 addresses at each of the thousands of starts.
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
    for service in SERVICES {
        let file = format!("fixtures/goplugin/{service}.proto");
        println!("cargo:rerun-if-changed={file}");
        let files = protox::compile([&file], ["fixtures/goplugin"])?;
        let out = PathBuf::from(env::var("OUT_DIR")?).join(service);
        fs::create_dir_all(&out)?;
        fs::write(out.join("descriptors.bin"), files.encode_to_vec())?;
        tonic_prost_build::configure().build_transport(false).out_dir(out).compile_fds(files)?;
    }
    Ok(())
}
