//! Gossamer's own functions, which turn Rego values into lookups, and answers into Rego values.
//!
//! No network, no files and no randomness: a decision depends only on the input and on recorded answers.

use std::collections::BTreeMap;

use gossamer_oci::Reference;
use gossamer_rego::{Value, shorten};

use super::dialect::{BLOB, BLOB_DIGEST, MANIFEST, REQUEST_BODY, TAGS};
use crate::host::Host;
use crate::{Answer, ArtifactReference, BlobReference, EvalError, Lookup, Selector};

/// Answers a policy's calls from a host. A wrong argument makes a call undefined, as with any builtin.
pub(crate) struct Functions(pub(crate) Box<dyn Host>);

impl gossamer_rego::Host for Functions {
    type Error = EvalError;

    fn call(&mut self, name: &str, arguments: &[Value]) -> Result<Value, EvalError> {
        let host = self.0.as_mut();
        match name {
            BLOB => blob(host, arguments),
            BLOB_DIGEST => blob_digest(host, arguments),
            MANIFEST => manifest(host, arguments),
            TAGS => tags(host, arguments),
            REQUEST_BODY => body(host),
            unknown => Err(EvalError::Policy(format!("the function {unknown} is not defined"))),
        }
    }

    fn now_ns(&mut self) -> Result<i64, EvalError> {
        self.0.now_ns()
    }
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

/// `request.body()`: the body as JSON, or null if there is none.
fn body(host: &mut dyn Host) -> Result<Value, EvalError> {
    match host.body()? {
        None => Ok(Value::Null),
        Some(text) => {
            Value::from_json_str(&text).map_err(|error| EvalError::BodyInvalid(shorten(error.to_string())))
        }
    }
}
