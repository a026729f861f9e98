//! The functions that a policy may call: a closed list of builtins, and Gossamer's own.
//!
//! No network, no files and no randomness: a decision depends only on the input and on recorded answers.

use std::collections::BTreeMap;

use gossamer_oci::Reference;
use regorus::Value;

use super::{Host, builtins};
use crate::{Answer, ArtifactReference, BlobReference, EvalError, Lookup, Selector};

/// One of Gossamer's own functions. A wrong argument makes the call undefined, as with any builtin; an error ends the
/// evaluation.
pub(super) type Function = fn(&mut dyn Host, &[Value]) -> Result<Value, EvalError>;

pub(crate) const REQUEST_BODY: &str = "request.body";
pub(crate) const BLOB: &str = "oci.blob";
const NOW: &str = "time.now_ns";

/// Released versions did not have these, so a policy may mean something of its own by their names.
pub(crate) const ADDED: [&str; 2] = [BLOB, NOW];

/// Name, number of arguments, function.
pub(super) const OURS: &[(&str, u8, Function)] = &[
    (BLOB, 1, blob),
    ("oci.blob_digest", 3, blob_digest),
    ("oci.manifest", 1, manifest),
    ("oci.tags", 1, tags),
    (REQUEST_BODY, 0, body),
    (NOW, 0, now_ns),
];

/// The number of arguments of the function of this name, if a policy may call it. The compiler knows `print` and `walk`.
pub(crate) fn arity(name: &str) -> Option<usize> {
    let ours = || OURS.iter().find(|(ours, _, _)| *ours == name).map(|(_, arity, _)| usize::from(*arity));
    builtins::named(name).map(|builtin| builtin.parameters.len()).or_else(ours)
}

// === the registry ===

/// `oci.blob(ref)`: the content as a string, or undefined.
fn blob(host: &mut dyn Host, arguments: &[Value]) -> Result<Value, EvalError> {
    let [Value::String(text)] = arguments else { return Ok(Value::Undefined) };
    let invalid = || EvalError::Policy(format!("oci.blob expects name@digest, not \"{text:.300}\""));
    Ok(host.blob(BlobReference::parse(text).ok_or_else(invalid)?)?.map_or(Value::Undefined, Value::String))
}

/// `oci.blob_digest(ref, "mediatype" | "annotation", value)`: the layer's digest in hex, or `""` if there is none.
fn blob_digest(host: &mut dyn Host, arguments: &[Value]) -> Result<Value, EvalError> {
    let [Value::String(reference), Value::String(kind), Value::String(value)] = arguments else {
        return Ok(Value::Undefined);
    };
    let reference = artifact(reference)?;
    if !matches!(reference.reference, Reference::Tag(_)) {
        return Err(EvalError::Policy(format!("oci.blob_digest expects a tag, not {reference}")));
    }
    let selector = match &**kind {
        "mediatype" => Selector::MediaType(value.to_string()),
        "annotation" => annotation(value)?,
        _ => return Ok(Value::from("")),
    };
    match host.lookup(&Lookup::BlobDigest { reference, selector })? {
        Answer::BlobDigest(found) => Ok(Value::from(found.map_or(String::new(), |found| found.digest.hex()))),
        Answer::Manifest(_) | Answer::Tags(_) => Err(mismatched()),
    }
}

fn annotation(text: &str) -> Result<Selector, EvalError> {
    let (key, value) = text
        .split_once('=')
        .ok_or_else(|| EvalError::Policy("oci.blob_digest expects an annotation as key=value".to_owned()))?;
    Ok(Selector::Annotation { key: key.to_owned(), value: value.to_owned() })
}

/// `oci.manifest(ref)`: `{digest, media_type, content}`, or null.
fn manifest(host: &mut dyn Host, arguments: &[Value]) -> Result<Value, EvalError> {
    let [Value::String(reference)] = arguments else { return Ok(Value::Undefined) };
    match host.lookup(&Lookup::Manifest { reference: artifact(reference)? })? {
        Answer::Manifest(None) => Ok(Value::Null),
        Answer::Manifest(Some(found)) => Ok(Value::from(BTreeMap::from([
            (Value::from("digest"), Value::from(found.digest.to_string())),
            (Value::from("media_type"), Value::from(found.media_type.as_str())),
            (Value::from("content"), Value::from(found.content.clone())),
        ]))),
        Answer::BlobDigest(_) | Answer::Tags(_) => Err(mismatched()),
    }
}

/// `oci.tags(name)`: the tags of a repository, in lexical order.
fn tags(host: &mut dyn Host, arguments: &[Value]) -> Result<Value, EvalError> {
    let [Value::String(name)] = arguments else { return Ok(Value::Undefined) };
    let repository = name.parse().map_err(|error| EvalError::Policy(format!("oci.tags: {error}")))?;
    match host.lookup(&Lookup::Tags { repository })? {
        Answer::Tags(tags) => {
            Ok(Value::from(tags.iter().map(|tag| Value::from(tag.as_str())).collect::<Vec<_>>()))
        }
        Answer::BlobDigest(_) | Answer::Manifest(_) => Err(mismatched()),
    }
}

fn artifact(text: &str) -> Result<ArtifactReference, EvalError> {
    text.parse().map_err(|error: crate::InvalidArtifactReference| EvalError::Policy(error.to_string()))
}

fn mismatched() -> EvalError {
    EvalError::Lookup("the registry's answer does not match the lookup".to_owned())
}

// === the request ===

/// `time.now_ns()`: nanoseconds since 1970.
pub(super) fn now_ns(host: &mut dyn Host, _: &[Value]) -> Result<Value, EvalError> {
    host.now_ns().map(Value::from)
}

/// `request.body()`: the body as JSON, or null if there is none.
fn body(host: &mut dyn Host, _: &[Value]) -> Result<Value, EvalError> {
    match host.body()? {
        None => Ok(Value::Null),
        Some(text) => Value::from_json_str(&text)
            .map_err(|error| EvalError::BodyInvalid(super::shorten(error.to_string()))),
    }
}
