//! Fills in templates: Go's `text/template`, with the functions of Optimus and the most used ones of sprig.

use std::collections::BTreeMap;
use std::fmt;

use gotmpl::{MissingKey, Template, TemplateError, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::job;

mod dates;
#[cfg(test)]
mod tests;

/// The values that templates refer to, by name. Those of the [`SCOPES`] have theirs before a dot.
pub(crate) type Values = BTreeMap<String, String>;

const SCOPES: [&str; 4] = ["inst", "proj", "task", "secret"];

/// The most bytes of one rendered text. Assets have 5 MiB at most, and macros are replaced by short values.
const RENDERED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The most rounds of all loops of one template. Nothing in it is that long.
const ROUNDS_MAX: u64 = 100_000;

/// Files that are passed on as they are: they are for the task's own engine, or for inclusion in others.
const UNRENDERED: [&str; 4] = [".gtpl", ".j2", ".tmpl", ".tpl"];

/// Renders a value of a configuration, without the white space around it.
pub(crate) fn render(text: &str, values: &Values) -> Result<String, String> {
    // Most values are no templates.
    if !text.contains("{{") {
        return Ok(text.trim().to_owned());
    }
    let template = parse("value", text)?;
    let rendered = write(|output| template.execute_fmt(output, &data(values)))?;
    Ok(rendered.trim().to_owned())
}

/// Renders files, which can include each other by name.
pub(crate) fn render_files(
    files: &BTreeMap<String, String>,
    values: &Values,
) -> Result<BTreeMap<String, String>, String> {
    let is_rendered = |name: &str| !UNRENDERED.iter().any(|ending| name.ends_with(ending));
    let mut all = engine("files");
    for (name, content) in files {
        match parse(name, content) {
            Ok(file) => {
                for part in file.templates() {
                    if let Some(tree) = file.lookup(part) {
                        all = all.add_parse_tree(part, tree.clone());
                    }
                }
            }
            Err(error) if is_rendered(name) => return Err(error),
            // It is written in another language.
            Err(_) => {}
        }
    }
    let data = data(values);
    let render = |(name, content): (&String, &String)| {
        let rendered = if !is_rendered(name) || !content.contains("{{") {
            Ok(content.clone())
        } else if all.lookup(name).is_none() {
            Ok(String::new()) // it only defines parts for other files
        } else {
            write(|output| all.execute_template_fmt(output, name, &data))
        };
        rendered.map(|rendered| (name.clone(), rendered)).map_err(|reason| format!("{name}: {reason}"))
    };
    files.iter().map(render).collect()
}

/// gotmpl takes an `end` or `else` that closes nothing for the end of the template. Then it misses a fault after it too.
fn parse(name: &str, text: &str) -> Result<Template, String> {
    let template = engine(name).parse(text).map_err(|error| explain(&error))?;
    let ends_early = |text: &str| engine(name).parse(&format!("{text}\n{{{{ if }}}}")).is_ok();
    if !text.contains("{{") || !ends_early(text) {
        return Ok(template);
    }
    let ends: Vec<_> = text.match_indices('\n').map(|(place, _)| place).collect();
    let line = ends.partition_point(|end| !ends_early(text.get(..*end).unwrap_or_default())) + 1;
    Err(format!("template: {name}:{line}: an `end` or `else` closes nothing"))
}

fn data(values: &Values) -> Value {
    let below = |prefix: &str| {
        let values = values.iter().filter_map(|(name, value)| {
            Some((name.strip_prefix(prefix)?.to_owned(), Value::from(value.as_str())))
        });
        values.collect::<BTreeMap<_, _>>()
    };
    let mut all = below("");
    all.retain(|name, _| name.split_once('.').is_none_or(|(scope, _)| !SCOPES.contains(&scope)));
    all.extend(SCOPES.map(|scope| (scope.to_owned(), Value::from(below(&format!("{scope}."))))));
    Value::from(all)
}

/// The secrets that a template names, as `.secret.NAME` or `index .secret "NAME"`.
pub(crate) fn secrets(text: &str) -> impl Iterator<Item = &str> {
    let actions = text.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    actions.flat_map(|action| action.split(".secret").skip(1)).filter_map(|rest| {
        match rest.strip_prefix('.') {
            Some(name) => name.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next(),
            None => rest.trim_start().strip_prefix(['"', '`'])?.split(['"', '`']).next(),
        }
    })
}

fn write(render: impl FnOnce(&mut Bounded) -> gotmpl::Result<()>) -> Result<String, String> {
    let mut output = Bounded(String::new());
    render(&mut output).map_err(|error| explain(&error))?;
    Ok(output.0)
}

fn explain(error: &TemplateError) -> String {
    if let TemplateError::MissingKey { key } = error {
        return format!("there is no value called {key:?}");
    }
    if matches!(error, TemplateError::Write) {
        return format!("the result has more than {RENDERED_BYTES_MAX} bytes");
    }
    error.to_string()
}

/// A text of limited length.
struct Bounded(String);

impl fmt::Write for Bounded {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.0.len() + text.len() > RENDERED_BYTES_MAX {
            return Err(fmt::Error);
        }
        self.0.push_str(text);
        Ok(())
    }
}

fn engine(name: &str) -> Template {
    let mut engine = Template::new(name).missing_key(MissingKey::Error).max_range_iters(ROUNDS_MAX);
    for (name, arguments, function) in FUNCTIONS.into_iter().chain(dates::FUNCTIONS) {
        engine = engine.func(name, move |given| {
            if given.len() != arguments {
                return Err(TemplateError::ArgCount {
                    name: name.to_owned(),
                    expected: arguments,
                    got: given.len(),
                });
            }
            let texts: Vec<String> = given.iter().map(ToString::to_string).collect();
            function(&texts.iter().map(String::as_str).collect::<Vec<_>>())
        });
    }
    engine.func("dict", dict).func("list", |given| Ok(given.to_vec().into())).func("join", join)
}

type Function = fn(&[&str]) -> gotmpl::Result<Value>;

/// Functions of strings, with the number of their arguments. The subject is the last one, as pipelines pass it there.
const FUNCTIONS: [(&str, usize, Function); 15] = [
    ("Date", 1, date),
    ("contains", 2, |given| binary(given, |part, text| Value::Bool(text.contains(part)))),
    ("default", 2, |given| {
        binary(given, |other, text| Value::from(if text.is_empty() { other } else { text }))
    }),
    ("hasPrefix", 2, |given| binary(given, |part, text| Value::Bool(text.starts_with(part)))),
    ("hasSuffix", 2, |given| binary(given, |part, text| Value::Bool(text.ends_with(part)))),
    ("lower", 1, |given| unary(given, str::to_lowercase)),
    ("quote", 1, |given| unary(given, |text| format!("{text:?}"))),
    ("replace", 3, replace),
    ("splitList", 2, |given| {
        binary(given, |separator, text| {
            Value::from(text.split(separator).map(Value::from).collect::<Vec<_>>())
        })
    }),
    ("squote", 1, |given| unary(given, |text| format!("'{text}'"))),
    ("trim", 1, |given| unary(given, |text| text.trim().to_owned())),
    ("trimPrefix", 2, |given| binary(given, |part, text| text.strip_prefix(part).unwrap_or(text).into())),
    ("trimSuffix", 2, |given| binary(given, |part, text| text.strip_suffix(part).unwrap_or(text).into())),
    ("trunc", 2, truncate),
    ("upper", 1, |given| unary(given, str::to_uppercase)),
];

fn unary(given: &[&str], function: impl Fn(&str) -> String) -> gotmpl::Result<Value> {
    Ok(function(given.first().copied().unwrap_or_default()).into())
}

fn binary(given: &[&str], function: impl Fn(&str, &str) -> Value) -> gotmpl::Result<Value> {
    let [option, text] = given else {
        return Err(TemplateError::Exec("two arguments are needed".to_owned()));
    };
    Ok(function(option, text))
}

/// Returns the date of a time, such as `2021-05-25`.
fn date(given: &[&str]) -> gotmpl::Result<Value> {
    let text = given.first().copied().unwrap_or_default();
    let time = OffsetDateTime::parse(text, &Rfc3339)
        .map_err(|_| TemplateError::Exec(format!("{text:?} is not a time, such as 2021-05-25T02:00:00Z")))?;
    Ok(job::format_date(time.date()).into())
}

fn replace(given: &[&str]) -> gotmpl::Result<Value> {
    let [old, new, text] = given else {
        return Err(TemplateError::Exec("three arguments are needed".to_owned()));
    };
    let longest = (text.len() + 1).saturating_mul(new.len().max(1));
    if longest > RENDERED_BYTES_MAX {
        return Err(TemplateError::Write);
    }
    Ok(text.replace(old, new).into())
}

fn truncate(given: &[&str]) -> gotmpl::Result<Value> {
    let [length, text] = given else {
        return Err(TemplateError::Exec("two arguments are needed".to_owned()));
    };
    let length: i64 =
        length.parse().map_err(|_| TemplateError::Exec(format!("{length:?} is not a length")))?;
    Ok(text.chars().take(length.try_into().unwrap_or(usize::MAX)).collect::<String>().into())
}

fn join(given: &[Value]) -> gotmpl::Result<Value> {
    let [separator, Value::List(items)] = given else {
        return Err(TemplateError::Exec("join needs a separator and a list".to_owned()));
    };
    let (separator, mut joined) = (separator.to_string(), Bounded(String::new()));
    for (number, item) in items.iter().enumerate() {
        fmt::Write::write_fmt(
            &mut joined,
            format_args!("{}{item}", if number == 0 { "" } else { &separator }),
        )
        .map_err(|_| TemplateError::Write)?;
    }
    Ok(joined.0.into())
}

/// Returns an object of alternating names and values, to pass several values to an included file.
fn dict(given: &[Value]) -> gotmpl::Result<Value> {
    let pairs = given.chunks(2).map(|pair| match pair {
        [name, value] => Ok((name.to_string(), value.clone())),
        _ => Err(TemplateError::Exec("dict needs a value for each name".to_owned())),
    });
    Ok(Value::from(pairs.collect::<gotmpl::Result<BTreeMap<_, _>>>()?))
}
