//! What crosses to a plugin's program, and the conversions. The generated types stay here and in `program.rs`.

use prost_types::{Duration, Timestamp};

use super::{Answer, Question, Rules, SubQuestions};
use crate::assets::{Assets, InvalidAsset};
use crate::context::{Datum, DatumKind, Instance};
use crate::project::Project;
use crate::proto::instance_spec_data::Type;
use crate::proto::plugin_question::SubQuestion;
use crate::proto::{
    InstanceSpecData, PluginAnswer, PluginOptions, PluginQuestion, ProjectSpecification, TaskAssets,
    TaskConfigs, TaskWindow, task_assets, task_configs,
};
use crate::window::{Period, Window};

/// Plugins written in Go read the options of every request, without checking whether there are any.
pub(super) fn options(dry_run: bool) -> Option<PluginOptions> {
    Some(PluginOptions { dry_run })
}

pub(super) fn question(wire: PluginQuestion) -> Question {
    let PluginQuestion {
        name,
        prompt,
        help,
        default,
        multiselect: choices,
        sub_questions_if_value,
        sub_questions,
        conditional_questions,
    } = wire;
    let nested = |questions: Vec<PluginQuestion>| questions.into_iter().map(question).collect();
    // Only one of the two forms is in use, depending on the age of the plugin.
    let first = (!sub_questions.is_empty())
        .then(|| SubQuestions { if_value: sub_questions_if_value, questions: nested(sub_questions) });
    let others = conditional_questions
        .into_iter()
        .map(|SubQuestion { if_value, questions }| SubQuestions { if_value, questions: nested(questions) });
    let sub_questions = first.into_iter().chain(others).collect();
    Question { name, prompt, help, default, choices, sub_questions, rules: Rules::default() }
}

pub(super) fn answer(answer: &Answer) -> PluginAnswer {
    PluginAnswer { question: Some(wire_question(&answer.question)), value: answer.value.clone() }
}

fn wire_question(question: &Question) -> PluginQuestion {
    let Question { name, prompt, help, default, choices, sub_questions, rules: _ } = question;
    let nested = |sub: &SubQuestions| sub.questions.iter().map(wire_question).collect::<Vec<_>>();
    let first = sub_questions.first();
    PluginQuestion {
        name: name.clone(),
        prompt: prompt.clone(),
        help: help.clone(),
        default: default.clone(),
        multiselect: choices.clone(),
        sub_questions_if_value: first.map(|sub| sub.if_value.clone()).unwrap_or_default(),
        sub_questions: first.map(nested).unwrap_or_default(),
        conditional_questions: sub_questions
            .iter()
            .map(|sub| SubQuestion { if_value: sub.if_value.clone(), questions: nested(sub) })
            .collect(),
    }
}

pub(super) fn configs(config: &[(String, String)]) -> TaskConfigs {
    let item =
        |(name, value): &(String, String)| task_configs::Config { name: name.clone(), value: value.clone() };
    TaskConfigs { configs: config.iter().map(item).collect() }
}

pub(super) fn config(wire: Option<TaskConfigs>) -> Vec<(String, String)> {
    let configs = wire.unwrap_or_default().configs;
    configs.into_iter().map(|task_configs::Config { name, value }| (name, value)).collect()
}

pub(super) fn wire_assets(assets: &Assets) -> TaskAssets {
    let asset =
        |(name, value): (&str, &str)| task_assets::Asset { name: name.to_owned(), value: value.to_owned() };
    TaskAssets { assets: assets.iter().map(asset).collect() }
}

pub(super) fn assets(wire: Option<TaskAssets>) -> Result<Assets, InvalidAsset> {
    let assets = wire.unwrap_or_default().assets;
    Assets::collect(assets.into_iter().map(|task_assets::Asset { name, value }| (name, value)))
}

/// Plugins compute the period themselves, by version 1 and in UTC. Where that would not give the run's, they get a window
/// that does.
pub(super) fn window(window: &Window, instance: &Instance) -> TaskWindow {
    let differs = |period: &Period| Some(*period) != window.period(instance.scheduled_at);
    let (size, offset, truncate_to) = match instance.period().filter(differs) {
        Some(Period { start, end }) => {
            (end - start, end - instance.scheduled_at.truncate_to_second(), String::new())
        }
        None => (window.size.duration(), window.offset.duration(), window.truncate_to.to_string()),
    };
    let duration = |length: time::Duration| Duration {
        seconds: length.whole_seconds(),
        nanos: length.subsec_nanoseconds(),
    };
    TaskWindow { size: Some(duration(size)), offset: Some(duration(offset)), truncate_to }
}

pub(super) fn schedule(instance: &Instance) -> Timestamp {
    Timestamp { seconds: instance.scheduled_at.unix_timestamp(), nanos: 0 }
}

pub(crate) fn datum(datum: &Datum) -> InstanceSpecData {
    let Datum { name, value, kind } = datum;
    let kind = match kind {
        DatumKind::Variable => Type::Env,
        DatumKind::File => Type::File,
    };
    InstanceSpecData { name: name.clone(), value: value.clone(), r#type: kind.into() }
}

/// The project without its secrets: the host has none that a plugin could need.
pub(crate) fn project(project: &Project) -> ProjectSpecification {
    ProjectSpecification {
        name: project.name.clone(),
        config: project.config.clone().into_iter().collect(),
        secrets: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::{answer, question};
    use crate::plugin::Answer;
    use crate::proto::PluginQuestion;

    /// A field with a length, below 128 bytes.
    fn field(number: u8, content: &[u8]) -> Vec<u8> {
        [&[number << 3 | 2, u8::try_from(content.len()).unwrap()], content].concat()
    }

    #[test]
    fn sub_questions_of_either_age_are_understood_and_returned() {
        let inner = field(1, b"Table");
        let old = [field(1, b"Store"), field(6, b"table"), field(7, &inner)].concat();
        let new = [field(1, b"Store"), field(8, &[field(1, b"table"), field(2, &inner)].concat())].concat();
        for bytes in [old, new] {
            let question = question(PluginQuestion::decode(bytes.as_slice()).unwrap());
            let [sub] = question.sub_questions.as_slice() else { panic!("{question:?}") };
            assert_eq!((sub.if_value.as_str(), sub.questions[0].name.as_str()), ("table", "Table"));
            let returned = answer(&Answer { question, value: String::new() }).encode_to_vec();
            let contains = |part: &[u8]| returned.windows(part.len()).any(|window| window == part);
            assert!(contains(&field(7, &inner)) && contains(&field(2, &inner)));
        }
    }
}
