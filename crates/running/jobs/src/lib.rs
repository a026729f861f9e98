#![doc = include_str!("../README.md")]

pub mod assets;
pub mod bundle;
pub mod check;
mod clock;
pub mod context;
pub mod dependencies;
pub mod document;
pub mod interval;
pub mod job;
mod lines;
pub mod mask;
pub mod output;
pub mod plan;
pub mod plugin;
pub mod project;
mod proto;
pub mod run;
pub mod runtime;
pub mod survey;
mod template;
pub mod window;
pub mod workspace;
