//! `gossamer events dead`: events that a plugin or sink rejected.

use gossamer_server::api::{self, ChosenLetters, Dropped, Letter, LettersQuery, Redriven};
use reqwest::{Method, RequestBuilder};

use super::second;
use crate::api::Api;
use crate::cli::{Dead, Letters, Output};
use crate::print;

pub(super) async fn run(command: Dead, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Dead::List { plugin, repository, limit } => {
            let mut query = LettersQuery::default();
            query.subscriber = plugin;
            query.repository = repository;
            query.limit = Some(limit);
            api.call(api.request(Method::GET, "/api/v1/events/dead").query(&query)).await?.print(output, list)
        }
        Dead::Redrive(letters) => api
            .call(request(api, "redrive", letters))
            .await?
            .print(output, |done: &Redriven| println!("{} dead letters redriven", done.redriven)),
        Dead::Drop(letters) => api
            .call(request(api, "drop", letters))
            .await?
            .print(output, |done: &Dropped| println!("{} dead letters dropped", done.dropped)),
    }
}

fn list(answer: &api::Letters) {
    let row = |Letter { subscriber, sequence, repository, cause, attempts, since, reason, .. }| {
        [subscriber, sequence.to_string(), repository, cause, attempts.to_string(), second(&since), reason]
    };
    let rows: Vec<_> = answer.letters.iter().cloned().map(row).collect();
    print::table(["FOR", "SEQUENCE", "REPOSITORY", "CAUSE", "ATTEMPTS", "SINCE", "REASON"], &rows);
    if answer.next.is_some() {
        println!("There are more: select a plugin or repository, or raise --limit.");
    }
}

fn request(api: &Api, verb: &str, Letters { plugin, all, repository, sequence }: Letters) -> RequestBuilder {
    let mut chosen = ChosenLetters::default();
    (chosen.subscriber, chosen.all, chosen.repository, chosen.sequence) = (plugin, all, repository, sequence);
    api.request(Method::POST, &format!("/api/v1/events/dead/{verb}")).json(&chosen)
}
