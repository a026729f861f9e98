//! What a file undoes, by histories that are written down here.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

/// The oldest entry first. An entry's time is its position.
#[derive(Default)]
struct History(Vec<HistoryRow>);

impl History {
    fn append(&mut self, item: &str, record: String) {
        let previous = self.0.iter().rfind(|row| row.item == item).map(|row| row.record.clone());
        self.0.push(HistoryRow { id: self.next(), item: item.to_owned(), record, previous });
    }

    fn next(&self) -> u64 {
        self.0.len() as u64 + 1
    }

    fn change(&mut self, user: &str, item: &str, before: &Value, after: &Value) {
        let entry = json!({
            "time": self.next(), "user": user, "action": "change", "resource": item, "before": before, "after": after,
        });
        self.append(item, entry.to_string());
    }

    fn configure(&mut self, part: &str, after: &Value) {
        let repository = "artifacts/npm/shop";
        let entry = json!({
            "time": self.next(), "user": "olga", "action": "configure", "repository": repository, "after": after,
        });
        self.append(&format!("{repository}/{part}"), entry.to_string());
    }

    fn export(&self, file: i64) -> Stamp {
        let position = self.0.len() as u64;
        let time = OffsetDateTime::from_unix_timestamp(position.cast_signed()).unwrap();
        Stamp::new(time + time::Duration::nanoseconds(file), position)
    }

    fn since<'a>(&self, stamp: Option<&'a Stamp>, items: &'a BTreeSet<String>) -> ChangesSince<'a> {
        let mut since = ChangesSince::new(stamp, items);
        for row in self.0.iter().rev() {
            since.add(row);
        }
        since.is_complete = true;
        since
    }

    fn undone(&self, stamp: Option<&Stamp>, item: &str, before: &Value, after: &Value) -> Vec<String> {
        let lines = self.since(stamp, &[item.to_owned()].into()).undone_by(&plan(item, before, after));
        lines.iter().map(|line| line.split(" at 1970").next().unwrap().to_owned()).collect()
    }

    fn apply(&mut self, stamp: Option<&Stamp>, item: &str, before: &Value, after: &Value) {
        let entry = self.plan(stamp, item, before, after);
        if before != after {
            self.change("ada", item, before, after);
        }
        if let Some(entry) = entry {
            self.append(&entry.item, entry.record);
        }
    }

    /// The entry with which ada's application of the file will end.
    fn plan(&self, stamp: Option<&Stamp>, item: &str, before: &Value, after: &Value) -> Option<HistoryEntry> {
        self.since(stamp, &[item.to_owned()].into()).as_applied(
            &plan(item, before, after),
            "ada",
            self.next(),
        )
    }
}

fn plan(item: &str, before: &Value, after: &Value) -> Vec<api::ResourceChange> {
    let (kind, name) = item.split_once('/').unwrap();
    let change = json!({ "kind": kind, "name": name, "before": before, "after": after });
    Vec::from_iter((before != after).then(|| serde_json::from_value(change).unwrap()))
}

#[test]
fn only_the_values_that_others_have_changed_are_listed() {
    let mut history = History::default();
    let team =
        |quota: u8, members: Value| json!({ "name": "shop", "quota_bytes": quota, "members": members });
    history.change("ada", "team/shop", &Value::Null, &team(1, json!({})));
    let stamp = history.export(0);
    let present = team(1, json!({ "robot/shop/ci": "developer" }));
    history.change("olga", "team/shop", &team(1, json!({})), &present);

    let undone = history.undone(Some(&stamp), "team/shop", &present, &team(2, json!({})));
    assert_eq!(undone, ["team shop: members robot/shop/ci: developer -> none (changed by olga"]);
    let with_robot = team(2, json!({ "robot/shop/ci": "developer" }));
    assert!(history.undone(Some(&stamp), "team/shop", &present, &with_robot).is_empty());
}

#[test]
fn what_was_deleted_does_not_come_back_unasked() {
    let mut history = History::default();
    let stamp = history.export(0);
    let rule = json!({ "name": "public", "principals": ["anonymous"] });
    history.change("olga", "rule/public", &rule, &Value::Null);
    let undone = history.undone(Some(&stamp), "rule/public", &Value::Null, &rule);
    assert_eq!(undone, ["rule public: create it (changed by olga"]);
}

#[test]
fn the_settings_that_a_format_keeps_count_too() {
    let mut history = History::default();
    let item = "repository/artifacts/npm/shop";
    history.configure("settings:tag", &json!({ "includes": ["a", "b"], "refresh_seconds": 1 }));
    let stamp = history.export(0);
    history
        .configure("settings:tag", &json!({ "includes": ["b", "a"], "refresh_seconds": 1, "upstream": "x" }));
    history.configure("gossamer.retention:retention", &json!({ "keep_versions": 9 }));
    let present = json!({
        "settings": { "includes": ["b", "a"], "refresh_seconds": 1 }, "upstream": { "url": "x" }, "keep": { "versions": 9 },
    });
    let wanted = json!({ "settings": { "includes": ["a", "b"], "refresh_seconds": 2 } });
    let expected =
        ["keep versions: 9 -> none", "settings includes: change their order", "upstream url: x -> none"];
    let expected = expected.map(|line| format!("repository npm/shop: {line} (changed by olga"));
    assert_eq!(history.undone(Some(&stamp), item, &present, &wanted), expected);

    // The history has only a digest of some formats' settings.
    history.configure("settings:tag", &json!("sha256:00"));
    assert_eq!(history.undone(Some(&stamp), item, &present, &wanted).len(), 4);
}

#[test]
fn a_file_knows_only_the_changes_to_the_resources_that_it_had() {
    let mut history = History::default();
    let stamp = history.export(0);
    let [open, closed] = [json!({ "readers": ["anonymous"] }), json!({})];
    history.change("olga", "repository/a", &open, &closed);
    history.change("olga", "repository/b", &open, &closed);
    history.apply(Some(&stamp), "repository/a", &closed, &closed);
    assert!(history.undone(Some(&stamp), "repository/a", &closed, &open).is_empty());
    assert_eq!(history.undone(Some(&stamp), "repository/b", &closed, &open).len(), 1);
}

#[test]
fn a_change_by_somebody_else_while_a_file_is_applied_stays_unknown_to_it() {
    let mut history = History::default();
    let stamp = history.export(0);
    let [open, closed] = [json!({ "readers": ["anonymous"] }), json!({})];
    let entry = history.plan(Some(&stamp), "repository/a", &closed, &open).unwrap();
    history.change("ada", "repository/a", &closed, &open);
    history.change("olga", "repository/a", &open, &closed);
    history.append(&entry.item, entry.record);
    assert_eq!(history.undone(Some(&stamp), "repository/a", &closed, &open).len(), 1);
}

#[test]
fn after_a_restore_the_time_of_the_stamp_counts() {
    let stamp: Stamp = "0.4.0 1970-01-01T00:00:00.5Z 5000".parse().unwrap();
    assert_eq!(stamp.to_string(), "0.4.0 1970-01-01T00:00:00.5Z 5000");
    let mut history = History::default();
    let [open, closed] = [json!({ "readers": ["anonymous"] }), json!({})];
    history.change("olga", "repository/a", &open, &closed);
    assert_eq!(history.undone(Some(&stamp), "repository/a", &closed, &open).len(), 1);
    for damaged in ["", "0.4.0", "0.4.0 yesterday 5", "0.4.0 1970-01-01T00:00:00Z -1"] {
        assert!(damaged.parse::<Stamp>().is_err(), "{damaged}");
    }
}

/// The model remembers for each file which keys anything but that file has changed since it last saw them.
#[test]
fn a_file_is_asked_about_exactly_the_keys_that_changed_behind_it() {
    for seed in 0..100 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut history = History::default();
        let mut present = json!({ "name": "t", "a": 0, "b": 0, "c": 0 });
        let mut files = [0, 1].map(|file| (history.export(file), present.clone(), BTreeSet::new()));
        for step in 1..40 {
            let key = ["a", "b", "c"][random.random_range(0..3)];
            let file = random.random_range(0..2);
            let before = present.clone();
            let mut applier = None;
            match random.random_range(0..4) {
                0 => files[file] = (history.export(step + 1), present.clone(), BTreeSet::new()),
                1 => files[file].1[key] = json!(step),
                2 => {
                    present[key] = json!(step);
                    history.change(["ada", "olga"][file], "team/t", &before, &present);
                }
                _ => {
                    let (stamp, wanted, unseen) = &mut files[file];
                    let expected = unseen.iter().filter(|key| wanted[**key] != before[**key]).count();
                    assert_eq!(
                        history.undone(Some(stamp), "team/t", &before, wanted).len(),
                        expected,
                        "seed {seed}"
                    );
                    history.apply(Some(stamp), "team/t", &before, wanted);
                    present = wanted.clone();
                    unseen.clear();
                    applier = Some(file);
                }
            }
            let changed: Vec<&str> =
                ["a", "b", "c"].into_iter().filter(|key| before[key] != present[key]).collect();
            for (_, (_, _, unseen)) in
                files.iter_mut().enumerate().filter(|(place, _)| Some(*place) != applier)
            {
                unseen.extend(changed.iter().copied());
            }
        }
    }
}
