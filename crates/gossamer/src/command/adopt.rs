//! `gossamer adopt`: overrules a core's refusal of its store or its catalog, or gives a registry safe defaults.

use anyhow::Context as _;
use gossamer_oci::escape;
use gossamer_server::Settings;
use gossamer_server::api::ResourceChanges;
use reqwest::Method;
use serde_json::json;

use super::resource;
use crate::api::{Answer, Api};
use crate::cli::{Adopt, Output};
use crate::{logging, print};

pub(super) async fn run(command: Adopt, address: &str, output: Output) -> anyhow::Result<()> {
    logging::start("warn");
    let (json, text) = match command {
        Adopt::Default { names } => return defaults(&Api::new(address)?, &names, output).await,
        Adopt::Store(target) => {
            let settings = Settings::read(&target.config)?;
            eprintln!("Looking for each blob of the catalog");
            let adopted = settings.adopt_store().await.context("the store was not adopted")?;
            let mut text = format!("The store {} now belongs to this catalog.", adopted.store);
            if adopted.missing > 0 {
                text +=
                    &format!(" It lacks {} blobs: `gossamer verify --config` lists them.", adopted.missing);
            }
            (json!(adopted), text)
        }
        Adopt::Catalog(target) => {
            let mesh = Settings::read(&target.config)?
                .adopt_catalog()
                .await
                .context("the catalog was not adopted")?;
            (json!({ "mesh": mesh }), format!("The catalog now belongs to the mesh {mesh}."))
        }
    };
    match output {
        Output::Json => print::json(&json)?,
        Output::Text => println!("{text}"),
    }
    Ok(())
}

async fn defaults(api: &Api, names: &[String], output: Output) -> anyhow::Result<()> {
    let mut all = ResourceChanges::default();
    for (place, name) in names.iter().enumerate() {
        let request = api.request(Method::PUT, &format!("/api/v1/defaults/{}", escape::component(name)));
        let answer = api.call::<ResourceChanges>(request).await.with_context(|| match place {
            0 => format!("cannot adopt {name}"),
            _ => format!("only the defaults before {name} were adopted"),
        })?;
        all.changes.extend(answer.typed.changes);
        all.notes.extend(answer.typed.notes);
    }
    resource::print_changes(&Answer { json: json!(all), typed: all }, false, output)
}
