//! `gossamer plugin remove`.

use gossamer_oci::escape;
use gossamer_server::api::RemovedPlugin;
use reqwest::Method;

use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};

pub(super) async fn run(name: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    let request = api.request(Method::DELETE, &format!("/api/v1/plugins/{}", escape::component(name)));
    let answer = api.call::<RemovedPlugin>(request).await?;
    let unheard = answer.typed.unheard.join(", ");
    answer.print(output, |_| {
        println!(
            "Removed the routes, pins, claims and lanes of {name}. Its artifacts stay: see `gossamer ls`."
        );
    })?;
    anyhow::ensure!(
        unheard.is_empty(),
        Failure::new(Class::Unavailable, format!("these cores have not confirmed it: {unheard}"))
            .advise("Run this again once they answer, are upgraded, and see no instance of the plugin.")
    );
    Ok(())
}
