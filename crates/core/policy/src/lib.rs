#![doc = include_str!("../README.md")]

mod attempt;
mod blobs;
mod checks;
mod clock;
mod decision;
mod difference;
mod engine;
mod error;
mod evaluation;
mod evaluator;
mod facts;
mod files;
mod headers;
mod host;
mod input;
mod lookups;
mod memo;
mod meter;
mod observed;
mod output;
mod overlaps;
pub mod parts;
mod policies;
mod policy;
mod presentation;
mod recorded;
mod recorder;
pub mod rollout;
pub mod routes;
mod source;
mod strikes;
pub mod suite;
mod table;
pub mod token_places;
mod trail;
mod trusted;

pub use attempt::{Attempt, Unanswered};
pub use blobs::{BlobRead, BlobReference, BlobText};
pub use decision::Decision;
pub use difference::{Difference, RuleDifference};
pub use error::{EvalError, Refused, StartError};
pub use evaluator::evaluator_main;
pub use files::{ReadError, read_policy, rego_files};
pub use gossamer_rego::{BodyOutcome, BodyVerdict, Explanation, RuleOutcome, SourceLine};
pub use headers::Headers;
pub use input::{BODY_BYTES_MAX, Body, Input};
pub use lookups::{
    Answer, ArtifactReference, FoundBlob, FoundManifest, InvalidArtifactReference, Lookup, LookupError,
    Lookups, Selector,
};
pub use observed::Observed;
pub use overlaps::{Overlap, Owners, Party, Side, Witness};
pub use policies::{Config, Policies, Tuning};
pub use policy::Policy;
pub use presentation::{Presentation, Shows, Verb};
pub use source::{InvalidSource, PolicySource};
pub use table::{
    Claim, Conflict, Mount, PassedOver, Request, Route, RouteTable, Selected, Selection, WhyNot,
};
pub use trail::{How, Trail};
