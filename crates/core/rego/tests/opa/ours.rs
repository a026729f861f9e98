//! Gossamer's answer to a case.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use gossamer_rego::{Dialect, Host, Loaded, Machine, Purpose, RunError, Value, join_files};
use serde_json::json;

use crate::answer::Answer;
use crate::case::Case;

const TIME_MAX: Duration = Duration::from_secs(10);

/// Stack size of the evaluating thread, in bytes: enough for any chain of calls that the compiler allows.
const STACK_BYTES: usize = 64 * 1024 * 1024;

/// A host without functions, and with the time at which it was made.
struct Clock(i64);

impl Host for Clock {
    type Error = RunError;

    fn call(&mut self, name: &str, _: &[Value]) -> Result<Value, RunError> {
        panic!("plain Rego has no function {name}")
    }

    fn now_ns(&mut self) -> Result<i64, RunError> {
        Ok(self.0)
    }
}

pub(crate) fn ours(case: &Case) -> Answer {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || answer(case));
        thread.unwrap().join().unwrap_or_else(|_| Answer::Panicked("the thread broke".to_owned()))
    })
}

/// As in a core, the policy sees only those parts of the input that the compiler says it reads.
fn answer(case: &Case) -> Answer {
    let purpose = if case.is_in_test { Purpose::Test } else { Purpose::Decide };
    let loaded = match Loaded::new(&text(case), case.data.clone().into(), &Dialect::PLAIN, purpose, TIME_MAX)
    {
        Ok(loaded) => loaded,
        Err(why) => return Answer::Refused(why.to_string()),
    };
    let paths: Vec<_> = loaded.program().input_paths.iter().map(Vec::as_slice).collect();
    let input = Value::from_json_str(&projected(&case.input(), &paths).to_string()).unwrap();
    let clock = Clock(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos().try_into().unwrap());
    match Machine::new(Arc::new(loaded)).output(input, clock).map_err(|why| why.to_string()) {
        Ok(Value::Undefined) => Answer::Undefined,
        Ok(value) => Answer::Value(tagged(&value)),
        Err(why) if why.contains("panicked") || why.contains("--> compiled") => Answer::Panicked(why),
        Err(why) => Answer::Failed(why),
    }
}

fn text(case: &Case) -> String {
    if let [only] = case.modules.as_slice() {
        return only.clone();
    }
    let named = (0..).zip(&case.modules).map(|(number, text)| (format!("{number}.rego"), text.clone()));
    join_files(&named.collect::<Vec<_>>()).unwrap()
}

/// `value` without the fields to which no path leads.
fn projected(value: &serde_json::Value, paths: &[&[String]]) -> serde_json::Value {
    let Some(fields) = value.as_object() else { return value.clone() };
    if paths.iter().any(|path| path.is_empty()) {
        return value.clone();
    }
    let kept = fields.iter().filter_map(|(key, field)| {
        let below: Vec<_> = paths.iter().filter(|path| path[0] == *key).map(|path| &path[1..]).collect();
        (!below.is_empty()).then(|| (key.clone(), projected(field, &below)))
    });
    serde_json::Value::Object(kept.collect())
}

/// JSON that keeps sets, keys that are not strings, and all digits.
fn tagged(value: &Value) -> serde_json::Value {
    match value {
        Value::Null => json!(null),
        Value::Bool(value) => json!(value),
        Value::Number(number) => json!({"number": number.format_decimal()}),
        Value::String(text) => json!(**text),
        Value::Array(items) => items.iter().map(tagged).collect(),
        Value::Set(items) => json!({"set": items.iter().map(tagged).collect::<Vec<_>>()}),
        Value::Object(fields) => {
            let pairs = fields.iter().map(|(key, value)| [tagged(key), tagged(value)]);
            json!({"object": pairs.collect::<Vec<_>>()})
        }
        Value::Undefined => json!({"undefined": true}),
    }
}
