//! `gossamer search`: finds repositories, packages, files, tags and digests.

use gossamer_server::api::{SearchMatch, SearchQuery, SearchResults, calls};

use super::answer::{cell, short};
use crate::api::Api;
use crate::cli::{Output, Search};
use crate::exit::{Class, Failure};
use crate::{names, print};

pub(super) async fn run(options: Search, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut query = SearchQuery::default();
    query.words = options.words.join(" ");
    query.kind = options.kind;
    query.limit = options.limit;
    let answer = api.ask_with(calls::SEARCH, &query).await?;
    let SearchResults { matches, cut, is_incomplete, .. } = answer.typed;
    match output {
        Output::Json => {
            for line in serde_json::to_string_pretty(&answer.json)?.lines() {
                println!("{}", escaped(line));
            }
        }
        Output::Text if matches.is_empty() => eprintln!("Found nothing that you may pull."),
        Output::Text => {
            print::table(
                ["KIND", "REPOSITORY", "NAME", "DIGEST"],
                &matches.iter().map(row).collect::<Vec<_>>(),
            );
        }
    }
    if !cut.is_empty() {
        eprintln!(
            "There are more matches ({}). Add a word, or raise --limit.",
            print::visible(&cut.join(", "))
        );
    }
    if is_incomplete {
        let failure =
            Failure::new(Class::Failed, "the core could not search all names, so matches may be missing");
        return Err(failure.advise("Try again shortly. If this lasts, see the core's log.").into());
    }
    Ok(())
}

fn row(found: &SearchMatch) -> [String; 4] {
    let name = match (found.kind.as_str(), &found.version) {
        ("repository" | "manifest", _) => String::new(),
        (_, Some(version)) => format!("{} {version}", found.name),
        (_, None) => found.name.clone(),
    };
    let repository = names::short(&found.repository);
    [found.kind.clone(), repository.to_owned(), name, short(&cell(&found.digest))]
}

/// A line of JSON with the same value in printable ASCII, so that no name can control a terminal or reverse text.
fn escaped(json: &str) -> String {
    let shown = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        Ok(_) | Err(_) => format!("\\u{unit:04x}"),
    };
    json.encode_utf16().map(shown).collect()
}
