//! Evaluator children: the processes that parse, check and run untrusted Rego.
//!
//! A child runs this same program, with a socket to this process as its standard input and nothing else: no
//! environment, no files, bounded memory and time. It serves one evaluation at a time, so that it is known which one
//! killed it.

mod child;
mod conversation;
mod frames;
mod pool;
mod run_to_completion;
mod spawner;

pub use child::evaluator_main;
pub(crate) use pool::{Pool, Task};
