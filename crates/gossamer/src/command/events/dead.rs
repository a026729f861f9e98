//! `gossamer events dead`: events that a plugin or sink rejected.

use gossamer_server::api::{
    self, ChosenLetters, Letter, LettersQuery,
    calls::{self, Call},
};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::second;
use crate::api::Api;
use crate::cli::{Dead, Letters, Output};
use crate::{names, print};

/// How many letters are asked for at once, to see which repositories have some.
const PAGE: usize = 1000;

pub(super) async fn run(command: Dead, api: &Api, output: Output) -> anyhow::Result<()> {
    let (count, done): (u64, &str) = match command {
        Dead::List { plugin, repository, limit } => {
            return show(&list(api, plugin, repository, limit).await?, output);
        }
        Dead::Redrive(letters) => {
            let answers = change(api, calls::REDRIVE_LETTERS, letters).await?;
            (answers.iter().map(|answer| answer.redriven).sum(), "redriven")
        }
        Dead::Drop(letters) => {
            let answers = change(api, calls::DROP_LETTERS, letters).await?;
            (answers.iter().map(|answer| answer.dropped).sum(), "dropped")
        }
    };
    match output {
        Output::Json => print::json(&json!({ done: count }))?,
        Output::Text => println!("{count} dead letters {done}"),
    }
    Ok(())
}

async fn list(
    api: &Api,
    plugin: Option<String>,
    repository: Option<String>,
    limit: usize,
) -> anyhow::Result<api::Letters> {
    let mut query = LettersQuery::default();
    query.subscriber = plugin.clone();
    query.limit = Some(limit);
    let mut all = api::Letters::default();
    let mut has_more = false;
    for part in parts(api, plugin, repository).await? {
        query.repository = part;
        let page = read(api, &query).await?;
        has_more |= page.next.is_some();
        all.letters.extend(page.letters);
    }
    all.letters.sort_by_key(|letter| (letter.subscriber.clone(), letter.sequence));
    if has_more || all.letters.len() > limit {
        all.letters.truncate(limit);
        all.next = all.letters.last().map(|last| format!("{}/{}", last.subscriber, last.sequence));
    }
    Ok(all)
}

fn show(answer: &api::Letters, output: Output) -> anyhow::Result<()> {
    if output == Output::Json {
        return print::json(answer);
    }
    let row = |Letter { subscriber, sequence, repository, cause, attempts, since, reason, .. }| {
        [subscriber, sequence.to_string(), repository, cause, attempts.to_string(), second(&since), reason]
    };
    let rows: Vec<_> = answer.letters.iter().cloned().map(row).collect();
    print::table(["FOR", "SEQUENCE", "REPOSITORY", "CAUSE", "ATTEMPTS", "SINCE", "REASON"], &rows);
    if answer.next.is_some() {
        println!("There are more: select a plugin or repository, or raise --limit.");
    }
    Ok(())
}

/// Returns an answer for each part.
async fn change<T: DeserializeOwned>(
    api: &Api,
    call: Call<ChosenLetters, T>,
    letters: Letters,
) -> anyhow::Result<Vec<T>> {
    let Letters { plugin, all, repository, sequence } = letters;
    let mut chosen = ChosenLetters::default();
    chosen.subscriber = plugin.clone();
    chosen.all = all;
    chosen.sequence = sequence;
    let mut answers = Vec::new();
    for part in parts(api, plugin, repository).await? {
        chosen.repository = part;
        answers.push(api.ask_with(call.clone(), &chosen).await?.typed);
    }
    Ok(answers)
}

/// The values for the parameter `repository`, which takes one part. `None` stands for all repositories.
async fn parts(
    api: &Api,
    plugin: Option<String>,
    repository: Option<String>,
) -> anyhow::Result<Vec<Option<String>>> {
    let Some(given) = repository.as_deref().filter(|given| names::may_have_parts(given)) else {
        return Ok(vec![repository.clone()]);
    };
    // The letters tell the parts, and the registry does not: they outlive a deleted repository.
    let mut query = LettersQuery::default();
    query.subscriber = plugin;
    query.limit = Some(PAGE);
    let mut candidates = Vec::new();
    loop {
        let page = read(api, &query).await?;
        candidates.extend(page.letters.into_iter().map(|letter| letter.repository));
        query.after = page.next;
        if query.after.is_none() {
            break;
        }
    }
    let parts = names::parts(api, given, &candidates).await?;
    Ok(parts.into_iter().map(Some).collect())
}

async fn read(api: &Api, query: &LettersQuery) -> anyhow::Result<api::Letters> {
    Ok(api.ask_with(calls::DEAD_LETTERS, query).await?.typed)
}
