//! `gossamer plugin call` and `services`: access to a bridged program through a core.

use anyhow::Context as _;
use reqwest::{Method, header};
use serde_json::Value;

use super::super::answer::{items, text};
use crate::api::Api;
use crate::cli::{Output, PluginCall};
use crate::print;

/// Calls a method and prints the response, which is always JSON.
pub(super) async fn call(options: PluginCall, api: &Api) -> anyhow::Result<()> {
    let PluginCall { name, method, request } = options;
    let request = match request.as_str() {
        "-" => gossamer_disk::text::read_from(std::io::stdin()).context("cannot read standard input")?,
        _ => request,
    };
    let request = api
        .request(Method::POST, &format!("/artifacts/{name}/call/{method}"))
        .header(header::CONTENT_TYPE, "application/json")
        .body(request);
    let answer: Value = api.send(request).await?.json().await.context("the answer is not JSON")?;
    print::json(&answer)
}

pub(super) async fn services(name: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    let answer = api.get(&format!("/artifacts/{name}/services")).await?;
    if output == Output::Json {
        return print::json(&answer);
    }
    let mut rows = Vec::new();
    for service in items(&answer, "services") {
        for method in items(service, "methods") {
            let path = format!("{}/{}", text(service, "name"), text(method, "name"));
            rows.push([path, text(method, "input"), text(method, "output")]);
        }
    }
    print::table(["METHOD", "REQUEST", "RESPONSE"], &rows);
    Ok(())
}
