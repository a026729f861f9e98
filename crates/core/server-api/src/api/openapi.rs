//! The admin API in OpenAPI 3.1, generated from the table of calls and their types.

use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::transform::{ReplaceBoolSchemas, Transform as _};
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};

use super::Problem;
use super::calls::{Endpoint, Method, OPERATIONS};

type Describe = fn(&mut SchemaGenerator) -> Schema;

/// One call with the schemas of its types. They are no part of a `Call`, so that only this crate compiles them.
pub(super) struct Operation {
    endpoint: Endpoint,
    status: u16,
    summary: &'static str,
    input: Option<Describe>,
    answer: Describe,
}

/// The document that cores serve at `/api/v1/openapi.json`.
pub fn openapi() -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .with_transform(without_booleans);
    let mut answers = settings.clone().for_serialize().into_generator();
    let mut requests = settings.with(|settings| settings.inline_subschemas = true).into_generator();
    let mut paths = Map::new();
    for operation in OPERATIONS {
        let path = operation.endpoint.pattern.replace('*', "");
        let described = operation.describe(path.trim_start_matches("/api/v1/"), &mut requests, &mut answers);
        if let Value::Object(methods) = paths.entry(path).or_insert_with(|| json!({})) {
            methods.insert(word(operation.endpoint.method).to_owned(), described);
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Gossamer admin API", "version": env!("CARGO_PKG_VERSION"),
            "description": "A call needs the right `administer`, or `observe` for a GET, unless it says otherwise.",
        },
        "security": [{ "password": [] }, { "token": [] }, {}],
        "paths": paths,
        "components": {
            "schemas": answers.take_definitions(true),
            "securitySchemes": { "password": { "type": "http", "scheme": "basic" }, "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// Writes the schema `true` as `{}`, which means the same and which generators of clients can read.
fn without_booleans(schema: &mut Schema) {
    let mut replace = ReplaceBoolSchemas::default();
    replace.skip_additional_properties = true;
    replace.transform(schema);
}

fn schema_of(describe: Describe, generator: &mut SchemaGenerator) -> Schema {
    let mut schema = describe(generator);
    without_booleans(&mut schema);
    schema
}

fn word(method: Method) -> &'static str {
    match method {
        Method::Get => "get",
        Method::Post => "post",
        Method::Put => "put",
        Method::Delete => "delete",
    }
}

fn success(path: &str, status: u16, schema: &Schema) -> Value {
    if status == 303 {
        return json!({ "description": "A redirect", "headers": { "Location": { "schema": { "type": "string" } } } });
    }
    let content = if path == "events/tail" {
        // The same lines as text, for clients that know no NDJSON.
        json!({ "application/x-ndjson": { "schema": schema }, "text/plain": { "schema": { "type": "string" } } })
    } else if ["content/blob", "content/download"].contains(&path) {
        json!({ "application/octet-stream": { "schema": { "type": "string", "format": "binary" } } })
    } else {
        json!({ "application/json": { "schema": schema } })
    };
    json!({ "description": "Success", "content": content })
}

impl Operation {
    pub(super) const fn new<A: JsonSchema>(endpoint: Endpoint, status: u16, summary: &'static str) -> Self {
        Self { endpoint, status, summary, input: None, answer: SchemaGenerator::subschema_for::<A> }
    }

    pub(super) const fn taking<I: JsonSchema>(self) -> Self {
        Self { input: Some(I::json_schema), ..self }
    }

    fn describe(&self, path: &str, requests: &mut SchemaGenerator, answers: &mut SchemaGenerator) -> Value {
        let Self { endpoint: Endpoint { method, .. }, status, summary, input, answer } = *self;
        let (query, body) = input.map(|input| schema_of(input, requests)).map_or((None, None), |input| {
            if method == Method::Get { (Some(input), None) } else { (None, Some(input)) }
        });
        let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
        let mut parameters: Vec<_> = names.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } })).collect();
        let required = query.as_ref().and_then(|query| query.get("required")?.as_array());
        for (name, schema) in
            query.as_ref().and_then(|query| query.get("properties")?.as_object()).into_iter().flatten()
        {
            let is_required = required.is_some_and(|required| required.iter().any(|one| one == name));
            parameters
                .push(json!({ "name": name, "in": "query", "required": is_required, "schema": schema }));
        }
        let words = [word(method)]
            .into_iter()
            .chain(path.split(['/', '-', '.', '{', '}']))
            .filter(|word| !word.is_empty());
        let mut described = json!({
            "operationId": words.collect::<Vec<_>>().join("_"), "summary": summary, "parameters": parameters,
            "responses": {
                status.to_string(): success(path, status, &schema_of(answer, answers)),
                "default": {
                    "description": "Failure",
                    "headers": { "gossamer-code": { "description": "The problem's `code`", "schema": { "type": "string" } } },
                    "content": { "application/problem+json": { "schema": answers.subschema_for::<Problem>() } },
                },
            },
        });
        if let Some((fields, body)) = described.as_object_mut().zip(body) {
            fields.insert(
                "requestBody".to_owned(),
                json!({ "required": true, "content": { "application/json": { "schema": body } } }),
            );
        }
        described
    }
}
