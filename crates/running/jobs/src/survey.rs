//! Asks the author of a new job for what it needs: first what every job has, then what its plugins want to know.

use std::collections::BTreeSet;
use std::str::FromStr;

use gossamer_drivers::manifest::Name;
use time::Date;

use crate::interval::Interval;
use crate::job::{Behavior, Job, JobName, Schedule, Unit, check_owner, format_date, parse_date};
use crate::plugin::{Answer, Kind, Plugin, PluginError, Plugins, Question};
use crate::window::{Span, Truncation, Window};

#[cfg(test)]
mod tests;

/// Gives the answers: a person, or a file.
pub trait Respondent {
    /// Answers `question`. An empty answer means its default. `complaint` says why the last answer to the same question
    /// was not accepted.
    ///
    /// # Errors
    ///
    /// There is no answer. The reason ends the survey.
    fn answer(
        &mut self,
        topic: Topic<'_>,
        question: &Question,
        complaint: Option<&str>,
    ) -> Result<String, NoAnswer>;
}

/// What a question is about. Plugins choose the names of their questions without knowing those of others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic<'a> {
    Job,
    Plugin(Kind, &'a Name),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoAnswer(pub String);

#[derive(Debug, thiserror::Error)]
pub enum SurveyError {
    #[error(transparent)]
    NoAnswer(#[from] NoAnswer),
    #[error("the plugin cannot be used")]
    Plugin(#[from] PluginError),
}

/// The choices of windows, with their size in hours and their truncation.
const WINDOWS: [(&str, i64, Truncation); 4] = [
    ("hourly", 1, Truncation::Hour),
    ("daily", 24, Truncation::Hour),
    ("weekly", 168, Truncation::Week),
    ("monthly", 720, Truncation::Month),
];

/// Asks for a new job, with `hooks`. `taken` are the names of the project's jobs.
///
/// # Errors
///
/// There is no answer to a question, or a plugin cannot be used.
pub async fn ask(
    plugins: &Plugins,
    hooks: &[Name],
    taken: &BTreeSet<String>,
    today: Date,
    respondent: &mut impl Respondent,
) -> Result<Job, SurveyError> {
    let name = about_job(respondent, &base("name", "What is the job name?", ""), |name| {
        let name: JobName = word(name)?;
        if taken.contains(name.as_str()) {
            Err(format!("there is already a job called {name}"))
        } else {
            Ok(name)
        }
    })?;
    let owner = about_job(respondent, &base("owner", "Who is the owner of this job?", ""), |owner| {
        check_owner(owner).map(|()| owner.to_owned())
    })?;
    let tasks = plugins.names(Kind::Task).map(ToString::to_string).collect();
    let task = Question { choices: tasks, ..base("task", "Which task to run?", "") };
    let task: Name = about_job(respondent, &task, word)?;
    let start = base("start_date", "Specify the start date", &format_date(today));
    let start_date = about_job(respondent, &start, parse_date)?;
    let interval = base("interval", "Specify the interval (in crontab notation)", "0 2 * * *");
    let interval: Interval = about_job(respondent, &interval, word)?;
    let window = base("window", "Transformation window", "daily");
    let window = Question { choices: WINDOWS.map(|(name, ..)| name.to_owned()).to_vec(), ..window };
    let window = about_job(respondent, &window, |name| Ok(named_window(name)))?;

    let plugin = plugins.get(Kind::Task, &task).await?;
    let answers = about_plugin(plugin, &name, respondent).await?;
    let config = plugin.default_config(&answers, &[]).await?;
    let assets = plugin.default_assets(&answers, false).await?;
    let mut job = Job {
        name,
        owner,
        description: String::new(),
        schedule: Schedule { start_date, end_date: None, interval },
        behavior: Behavior::default(),
        task: Unit { name: task, config },
        window,
        assets,
        labels: vec![("orchestrator".to_owned(), "optimus".to_owned())],
        dependencies: Vec::new(),
        hooks: Vec::new(),
    };
    for hook in hooks {
        let plugin = plugins.get(Kind::Hook, hook).await?;
        let answers = about_plugin(plugin, &job.name, respondent).await?;
        let config = plugin.default_config(&answers, &job.task.config).await?;
        job.hooks.push(Unit { name: hook.clone(), config });
    }
    Ok(job)
}

/// Asks the questions of `plugin`, each followed by those that its answer leads to.
async fn about_plugin(
    plugin: &Plugin,
    job: &JobName,
    respondent: &mut impl Respondent,
) -> Result<Vec<Answer>, SurveyError> {
    let schema = plugin.schema();
    let topic = Topic::Plugin(schema.role.kind(), &schema.name);
    let mut open = plugin.questions(job).await?;
    open.reverse();
    let mut answers = Vec::new();
    while let Some(question) = open.pop() {
        let mut complaint = None;
        let value = loop {
            let value = respondent.answer(topic, &question, complaint.as_deref())?;
            let answer = Answer { value: or_default(value, &question), question: question.clone() };
            complaint = match choice(&question, &answer.value) {
                Some(complaint) => Some(complaint),
                None => plugin.complaint(&answer).await?,
            };
            if complaint.is_none() {
                break answer.value;
            }
        };
        let follow = question.sub_questions.iter().filter(|sub| sub.if_value == value);
        open.extend(follow.flat_map(|sub| &sub.questions).rev().cloned());
        answers.push(Answer { question, value });
    }
    Ok(answers)
}

fn base(name: &str, prompt: &str, default: &str) -> Question {
    Question {
        name: name.to_owned(),
        prompt: prompt.to_owned(),
        default: default.to_owned(),
        ..Question::default()
    }
}

/// Asks until the answer can be parsed.
fn about_job<T>(
    respondent: &mut impl Respondent,
    question: &Question,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, NoAnswer> {
    let mut complaint = None;
    loop {
        let value = or_default(respondent.answer(Topic::Job, question, complaint.as_deref())?, question);
        match choice(question, &value).map_or_else(|| parse(&value), Err) {
            Ok(value) => return Ok(value),
            Err(reason) => complaint = Some(reason),
        }
    }
}

fn word<T: FromStr<Err: std::fmt::Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

fn or_default(answer: String, question: &Question) -> String {
    if answer.is_empty() { question.default.clone() } else { answer }
}

/// Returns a complaint unless `answer` is one of the question's choices, if it has any.
fn choice(question: &Question, answer: &str) -> Option<String> {
    let choices = &question.choices;
    let is_wrong = !choices.is_empty() && !choices.iter().any(|choice| choice == answer);
    is_wrong.then(|| format!("{answer:?} is none of {}", choices.join(", ")))
}

fn named_window(name: &str) -> Window {
    let otherwise = Window::default();
    let known = WINDOWS.into_iter().find(|(known, ..)| *known == name);
    known.map_or(otherwise, |(_, hours, truncate_to)| Window {
        size: Span::hours(hours),
        truncate_to,
        ..otherwise
    })
}
