//! The keys of one configuration file, and what its parser says about them when it is given small files.

use toml::{Table, Value};

use super::printed;
use crate::reference_tests::source::{self, Field};

/// A table of the file as the prefix of its keys, the source file of the struct that parses it, and that struct's name.
pub(super) type Struct = (&'static str, &'static str, &'static str);

/// Parses a file. Returns the result as `{:#?}` prints it, or the error.
type Read = fn(Table) -> Result<String, String>;

pub(super) struct File {
    read: Read,
    /// One for each field, including the fields that are tables.
    entries: Vec<Setting>,
}

pub(super) struct Setting {
    /// As on the page, such as `access.issuers[].name`.
    pub(super) key: String,
    pub(super) meaning: String,
    pub(super) example: Option<String>,
    /// The key of the same table without which this one is required.
    pub(super) replaced_by: Option<&'static str>,
    is_table: bool,
    field: Field,
}

// === impl File ===

impl File {
    /// A table has exactly one of the two keys in `either`, which no type can show. The second is given without its table.
    pub(super) fn new(structs: &[Struct], read: Read, either: (&str, &'static str)) -> Self {
        let mut entries = Vec::new();
        for (table, path, name) in structs {
            for field in source::fields(path, name) {
                let key = format!("{table}{}", field.key);
                let (meaning, example) = split_example(&field.doc);
                let replaced_by = (key == either.0).then_some(either.1);
                let is_table = structs.iter().any(|(prefix, ..)| key_of(prefix) == key);
                entries.push(Setting { key, meaning, example, replaced_by, is_table, field });
            }
        }
        Self { read, entries }
    }

    /// The keys that take a value, and are no table of further keys.
    pub(super) fn settings(&self) -> impl Iterator<Item = &Setting> {
        self.entries.iter().filter(|entry| !entry.is_table)
    }

    /// Parses the smallest file with the table of `setting`, in which the setting has this value or is omitted.
    pub(super) fn read_with(&self, setting: &Setting, value: Option<Value>) -> Result<String, String> {
        let mut file = Table::new();
        for required in self.settings().filter(|other| other.is_required()) {
            let table = required.key.trim_end_matches(|letter| letter != '.');
            let Some(below) = setting.key.strip_prefix(table) else { continue };
            if value.is_none() || required.replaced_by != Some(below) {
                let example = required.example.as_deref().map(literal);
                assert!(example.is_some(), "the doc comment of {} needs an example", required.key);
                set(&mut file, &required.key, example);
            }
        }
        set(&mut file, &setting.key, value);
        (self.read)(file)
    }

    /// The value that has the same effect as omitting the key. `None` if the key is then not set.
    pub(super) fn default_of(&self, setting: &Setting) -> Option<Value> {
        let key = &setting.key;
        let omitted = self.read_with(setting, None).unwrap_or_else(|error| panic!("{key}: {error}"));
        let mut guesses = match printed::field(&omitted, &self.field_names(key)) {
            Some(printed) if printed == ["None"] => return None,
            Some(printed) => printed::guesses(&printed),
            None => vec![empty_value(setting)?],
        };
        guesses.extend(self.choices(setting));
        let default = guesses.into_iter().find(|guess| {
            let given = self.read_with(setting, Some(guess.clone()));
            given.is_ok_and(|given| given == omitted)
        });
        Some(default.unwrap_or_else(|| panic!("cannot tell the default of {key} from its `Debug`")))
    }

    /// The words that a key takes if it is an enum. Serde lists them when it meets an unknown one.
    pub(super) fn choices(&self, setting: &Setting) -> Vec<Value> {
        let error = self.read_with(setting, Some("?".into())).err().unwrap_or_default();
        let words = listed_after(&error, "unknown variant `?`").unwrap_or_default();
        words.into_iter().map(Value::from).collect()
    }

    /// All keys that the parser knows below `prefix`, which is empty or ends in a dot. `None` if there is no table of
    /// fixed keys. Serde lists the keys of a table when it meets an unknown one.
    pub(super) fn keys_below(&self, prefix: &str) -> Option<Vec<String>> {
        let mut file = Table::new();
        set(&mut file, &format!("{prefix}unknown"), Some(Value::Integer(0)));
        let error = (self.read)(file).err()?;
        let mut keys = Vec::new();
        for name in listed_after(&error, "unknown field `unknown`")? {
            let key = format!("{prefix}{name}");
            let below = self.keys_below(&format!("{key}.")).or_else(|| self.keys_below(&format!("{key}[].")));
            keys.extend(below.unwrap_or(vec![key]));
        }
        Some(keys)
    }

    /// The names of the fields that lead to `key`.
    fn field_names(&self, key: &str) -> Vec<&str> {
        let tables = key.match_indices('.').map(|(dot, _)| key_of(&key[..dot]));
        let entries = tables.chain([key]).map(|key| self.entries.iter().find(|entry| entry.key == key));
        entries.map(|entry| entry.unwrap().field.name.as_str()).collect()
    }
}

// === impl Setting ===

impl Setting {
    pub(super) fn is_required(&self) -> bool {
        self.field.is_required || self.replaced_by.is_some()
    }
}

/// A value as TOML writes it. Anything else is taken for a string without its quotes.
pub(super) fn literal(text: &str) -> Value {
    let table = format!("value = {text}").parse::<Table>();
    table.map_or(Value::from(text), |table| table["value"].clone())
}

/// The key of a table, such as `access.issuers` of `access.issuers[].`.
fn key_of(table: &str) -> &str {
    table.trim_end_matches('.').trim_end_matches("[]")
}

fn split_example(doc: &str) -> (String, Option<String>) {
    match doc.strip_suffix("`.").and_then(|rest| rest.split_once(" Example: `")) {
        Some((meaning, example)) => (meaning.to_owned(), Some(example.to_owned())),
        None => (doc.to_owned(), None),
    }
}

/// The default of a field that `Debug` does not show, because it may hold a secret or is kept elsewhere.
fn empty_value(setting: &Setting) -> Option<Value> {
    match setting.field.rust_type.split('<').next().unwrap() {
        "Option" => None,
        "bool" => Some(false.into()),
        "Vec" => Some(Value::Array(Vec::new())),
        "BTreeMap" => Some(Table::new().into()),
        _ => panic!("`Debug` does not show the default of {}", setting.key),
    }
}

/// The names in backticks that follow `complaint` on its line of an error.
fn listed_after<'a>(error: &'a str, complaint: &str) -> Option<Vec<&'a str>> {
    let (_, rest) = error.split_once(complaint)?;
    Some(rest.lines().next()?.split('`').skip(1).step_by(2).collect())
}

/// Creates the tables on the way to `key`, and sets or removes it.
fn set(table: &mut Table, key: &str, value: Option<Value>) {
    let Some((first, rest)) = key.split_once('.') else {
        table.remove(key);
        table.extend(value.map(|value| (key.to_owned(), value)));
        return;
    };
    let inner = match first.strip_suffix("[]") {
        Some(list) => &mut table.entry(list).or_insert(vec![Table::new()].into())[0],
        None => table.entry(first).or_insert(Table::new().into()),
    };
    set(inner.as_table_mut().unwrap(), rest, value);
}
