//! `gossamer adopt`: overrules a core's refusal of its store or its catalog.

use anyhow::Context as _;
use gossamer_server::Settings;
use serde_json::json;

use crate::cli::{Adopt, Output};
use crate::{logging, print};

pub(super) async fn run(command: Adopt, output: Output) -> anyhow::Result<()> {
    logging::start("warn");
    let (json, text) = match command {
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
