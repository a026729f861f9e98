//! Compares the tables of `docs/reference/settings.md` with [`Settings`]: keys, defaults and examples.
//!
//! A key is written as on that page, such as `access.rules[].actions`. The type is only asked by parsing files.

use std::collections::BTreeSet;

use toml::{Table, Value};

use crate::settings::{Settings, parse};

const PAGE: &str = include_str!("../../../../../../docs/reference/settings.md");

/// The keys that do not show as fields in `Debug`, so that it cannot be seen whether they are unset.
const OPAQUE: [&str; 3] = ["registry.postgres.", "registry.objects.", "join.rules[].agent"];

#[derive(Clone)]
struct Row {
    key: String,
    /// The cell with a type or with examples.
    examples: &'static str,
    /// A value, `required`, or words for a key that is unset.
    default: &'static str,
}

#[test]
fn the_page_has_exactly_the_keys_of_the_type() {
    let listed: BTreeSet<_> = rows().into_iter().map(|row| row.key).collect();
    let known = BTreeSet::from_iter(keys_below("").unwrap());
    let missing: Vec<_> = known.difference(&listed).collect();
    assert!(missing.is_empty(), "docs/reference/settings.md lacks {missing:?}");
    let unknown: Vec<_> = listed.difference(&known).collect();
    assert!(unknown.is_empty(), "a core does not know {unknown:?}");
}

#[test]
fn the_page_has_the_real_defaults() {
    let rows = rows();
    for row in &rows {
        let key = &row.key;
        let omitted = read(&file(&rows, key, None));
        if row.is_required() {
            assert!(omitted.is_err(), "{key} is not required");
            continue;
        }
        let omitted = omitted.unwrap_or_else(|error| panic!("{key} is required: {error}"));
        let given = |value| read(&file(&rows, key, Some(value))).unwrap();
        if let Some(default) = values(row.default).pop() {
            assert_eq!(first_difference(&omitted, &given(default)), None, "{key} has another default");
        } else if !OPAQUE.iter().any(|opaque| key.starts_with(opaque)) {
            let is = first_difference(&omitted, &given(row.example()));
            assert!(is.is_some_and(|line| line.ends_with(": None,")), "{key} has a default: {is:?}");
        }
    }
}

#[test]
fn the_examples_of_the_page_can_be_parsed() {
    let rows = rows();
    for row in &rows {
        for example in values(row.examples) {
            assert_eq!(read(&file(&rows, &row.key, Some(example))).err(), None, "{}", row.key);
        }
    }
}

impl Row {
    fn is_required(&self) -> bool {
        self.default.starts_with("required")
    }

    fn example(&self) -> Value {
        values(self.examples).pop().unwrap_or_else(|| panic!("{} needs an example", self.key))
    }
}

/// The rows of the page. One that says that its table is like another stands for copies of that one's rows.
fn rows() -> Vec<Row> {
    let row = |line: &'static str| {
        let cells: Vec<_> = line.strip_prefix("| `")?.split(" | ").collect();
        let [key, examples, default, _meaning] = cells[..] else { return None };
        Some(Row { key: key.trim_end_matches('`').to_owned(), examples, default })
    };
    let (references, mut rows): (Vec<_>, Vec<_>) =
        PAGE.lines().filter_map(row).partition(|row| row.examples.starts_with("like "));
    for reference in references {
        let other = reference.examples.split('`').nth(1).unwrap();
        let copy =
            |row: &Row| Some(Row { key: reference.key.clone() + row.key.strip_prefix(other)?, ..*row });
        rows.extend(rows.iter().filter_map(copy).collect::<Vec<_>>());
    }
    rows
}

/// The TOML values between the backticks of a cell.
fn values(cell: &str) -> Vec<Value> {
    let parse = |text| format!("value = {text}").parse::<Table>().unwrap().remove("value").unwrap();
    cell.split('`').skip(1).step_by(2).map(parse).collect()
}

/// All keys of the type below `prefix`, which is empty or ends in a dot. `None` if there is no table of fixed keys. Serde
/// lists the keys of a table when it meets an unknown one.
fn keys_below(prefix: &str) -> Option<Vec<String>> {
    let mut file = Table::new();
    set(&mut file, &format!("{prefix}unknown"), Some(Value::Integer(0)));
    let error = read(&file).err()?;
    let names = error.strip_prefix("unknown field `unknown`")?.split('`').skip(1).step_by(2);
    let below = |name| {
        let key = format!("{prefix}{name}");
        keys_below(&format!("{key}.")).or_else(|| keys_below(&format!("{key}[]."))).unwrap_or(vec![key])
    };
    Some(names.flat_map(below).collect())
}

/// The smallest file with the table of `key`, in which the key has this value or is omitted.
fn file(rows: &[Row], key: &str, value: Option<Value>) -> Table {
    let name = format!("`{}`", key.rsplit('.').next().unwrap());
    let mut file = Table::new();
    for row in rows.iter().filter(|row| row.is_required()) {
        let table = row.key.trim_end_matches(|letter| letter != '.');
        let is_replaced = value.is_some() && row.default.ends_with(&format!("without {name}"));
        if key.starts_with(table) && !is_replaced {
            set(&mut file, &row.key, Some(row.example()));
        }
    }
    set(&mut file, key, value);
    file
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

/// The settings of a file with one field on each line, or the error.
fn read(file: &Table) -> Result<String, String> {
    let settings = parse::<Settings>(&file.to_string()).map_err(|error| error.message().to_owned())?;
    Ok(format!("{settings:#?}"))
}

/// The first line of `one` that differs from that of `other`.
fn first_difference<'a>(one: &'a str, other: &str) -> Option<&'a str> {
    one.lines().zip(other.lines()).find(|(ours, theirs)| ours != theirs).map(|(ours, _)| ours.trim())
}
