//! How fast new and dead members are noticed, and what it costs, in virtual time.
//!
//! Started by `run` in the folder above, with the parts to run as arguments. Prints tables.

#[cfg(feature = "crowd")]
mod crowd;
mod simulated;
#[path = "../table.rs"]
mod table;

/// A part of the measurements and its name.
type Part = (&'static str, fn());

const PARTS: &[Part] = &[
    ("simulated", simulated::run),
    ("machine", simulated::machine),
    ("hours", simulated::hours),
    #[cfg(feature = "crowd")]
    ("crowd", crowd::run),
];

fn main() {
    // Cargo adds `--bench`.
    let wanted: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    for unknown in wanted.iter().filter(|name| PARTS.iter().all(|(part, _)| part != name)) {
        eprintln!("unknown part: {unknown:?}");
    }
    for (name, run) in PARTS {
        if wanted.is_empty() || wanted.iter().any(|part| part == name) {
            println!("\n== {name}");
            run();
        }
    }
}
