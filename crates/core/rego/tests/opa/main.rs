//! The differential test: OPA itself and Gossamer answer the same cases, and no answer may differ.
//!
//! `tests/fixtures/opa/peers target/opa-peers` builds the oracle. `GOSSAMER_SEED=n` selects other generated cases,
//! `GOSSAMER_CASES=n` sets their number per generator, and `GOSSAMER_REFUSALS=1` prints the refused ones.

#[cfg(test)]
mod answer;
#[cfg(test)]
mod builtins;
#[cfg(test)]
mod case;
#[cfg(test)]
mod compare;
#[cfg(test)]
mod language;
#[cfg(test)]
mod mutations;
#[cfg(test)]
mod oracle;
#[cfg(test)]
mod ours;
#[cfg(test)]
mod random;
