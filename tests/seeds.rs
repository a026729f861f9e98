//! Selects the seeds of a simulation. The tests of several crates include this file.

/// Every eleventh of `count` seeds, or all with `GOSSAMER_ALL_SEEDS`, or the one in `GOSSAMER_SEED`.
///
/// Some simulations choose their kind by a remainder of the seed. With a prime step, every kind still occurs.
pub(crate) fn seeds(count: u64) -> Vec<u64> {
    if let Ok(seed) = std::env::var("GOSSAMER_SEED") {
        return vec![seed.parse().expect("GOSSAMER_SEED is a number")];
    }
    let step = if std::env::var_os("GOSSAMER_ALL_SEEDS").is_some() { 1 } else { 11 };
    (0..count).step_by(step).collect()
}
