//! `gossamer job create`: the survey for a new job, with answers from options, from a file or from the terminal.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, IsTerminal as _, Write as _, stdin, stdout};
use std::path::Path;

use anyhow::Context as _;
use gossamer_drivers::manifest::Name;
use gossamer_jobs::plugin::Question;
use gossamer_jobs::survey::{self, NoAnswer, Respondent, Topic};
use gossamer_jobs::workspace::{self, Workspace};
use serde_json::{Value, json};
use time::OffsetDateTime;

use crate::cli::{JobCreate, Output};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn create(options: JobCreate, output: Output) -> anyhow::Result<()> {
    let JobCreate { hooks, answers, file, directory, catch_up } = options;
    let mut given = match &file {
        Some(file) => read(file)?,
        None => BTreeMap::new(),
    };
    for answer in &answers {
        let (question, value) =
            answer.split_once('=').with_context(|| format!("{answer:?} is not QUESTION=VALUE"))?;
        given.insert(question.to_owned(), value.to_owned());
    }
    let hooks = hooks.iter().map(|hook| hook.parse::<Name>()).collect::<Result<Vec<_>, _>>()?;
    std::fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let jobs = Workspace::around(&directory)?.jobs();
    let taken: BTreeSet<_> = jobs.into_iter().flatten().map(|job| job.job.value.name.to_string()).collect();
    let plugins = super::plugins()?;
    let mut respondent = Answers { given, asks: stdin().is_terminal() && stdout().is_terminal() };
    let today = OffsetDateTime::now_utc().date();
    let mut job = survey::ask(&plugins, &hooks, &taken, today, &mut respondent).await?;
    job.behavior.catch_up = catch_up;
    if let Some(unused) = respondent.given.keys().next() {
        let failure = Failure::new(Class::Failed, format!("there is no question called {unused:?}"));
        return Err(failure.advise("No job was created.").into());
    }
    let directory = directory.join(job.name.as_str());
    workspace::create_recommended(&directory, &job)
        .with_context(|| format!("cannot create {}", directory.display()))?;
    match output {
        Output::Json => print::json(&json!({ "job": job.name.as_str(), "directory": directory })),
        Output::Text => {
            println!("created {}", directory.join(workspace::JOB_FILE).display());
            Ok(())
        }
    }
}

/// Reads answers from a file, those of a plugin in an object of their own. Returns them as `PLUGIN.QUESTION`.
fn read(file: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let text = gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let answers: BTreeMap<String, Value> =
        serde_json::from_str(&text).with_context(|| format!("cannot parse {}", file.display()))?;
    let mut given = BTreeMap::new();
    for (name, value) in answers {
        if let Value::Object(questions) = &value {
            let of_plugin =
                questions.iter().map(|(question, value)| (format!("{name}.{question}"), plain(value)));
            given.extend(of_plugin);
        } else {
            given.insert(name, plain(&value));
        }
    }
    Ok(given)
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Prepared answers, and a person at the terminal for the others.
struct Answers {
    /// Those that nobody has asked for yet.
    given: BTreeMap<String, String>,
    asks: bool,
}

impl Respondent for Answers {
    fn answer(
        &mut self,
        topic: Topic<'_>,
        question: &Question,
        complaint: Option<&str>,
    ) -> Result<String, NoAnswer> {
        let name = match topic {
            Topic::Job => question.name.clone(),
            Topic::Plugin(_, plugin) => format!("{plugin}.{}", question.name),
        };
        match (self.given.remove(&name), complaint) {
            (Some(answer), None) => Ok(answer),
            (_, complaint) if self.asks => ask(question, complaint),
            (_, None) => Ok(String::new()), // the default
            (_, Some(complaint)) => {
                Err(NoAnswer(format!("{name}: {complaint}; answer with --answer '{name}=…'")))
            }
        }
    }
}

/// Asks the person at the terminal.
fn ask(question: &Question, complaint: Option<&str>) -> Result<String, NoAnswer> {
    let Question { name, prompt, help, default, choices, .. } = question;
    if let Some(complaint) = complaint {
        println!("  {complaint}");
    }
    let prompt = if prompt.is_empty() { name } else { prompt };
    print!("? {prompt}");
    if !help.is_empty() {
        print!(" ({help})");
    }
    for (number, choice) in choices.iter().enumerate() {
        print!("\n  {}) {choice}", number + 1);
    }
    print!("{}", if choices.is_empty() { " " } else { "\n  " });
    if !default.is_empty() {
        print!("[{default}] ");
    }
    let mut line = String::new();
    let read = stdout().flush().and_then(|()| stdin().lock().read_line(&mut line));
    if !matches!(read, Ok(1..)) {
        return Err(NoAnswer("nobody answered; no job was created".to_owned()));
    }
    let answer = line.trim();
    // A choice can be given by its number, unless a choice has that name.
    let number = answer.parse::<usize>().ok().filter(|_| !choices.iter().any(|choice| choice == answer));
    let chosen = number.and_then(|number| choices.get(number.checked_sub(1)?));
    Ok(chosen.map_or(answer, String::as_str).to_owned())
}
