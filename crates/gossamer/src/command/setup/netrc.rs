//! Reads and replaces the login for one machine in a `.netrc`. Pure.

use std::ops::Range;

#[derive(Default)]
struct Entry<'a> {
    machine: &'a str,
    password: &'a str,
    place: Range<usize>,
}

/// The password of each entry for the machine.
pub(super) fn get(text: &str, machine: &str) -> Vec<String> {
    of(text, machine).map(|entry| entry.password.to_owned()).collect()
}

/// Leaves only one entry, since clients differ in which of two they take. It comes first, and so before any `default`.
pub(super) fn set(text: &mut String, machine: &str, password: &str) {
    let places: Vec<_> = of(text, machine).map(|entry| entry.place).collect();
    for Range { start, end } in places.into_iter().rev() {
        let begins_line = text.get(..start).is_some_and(|before| before.is_empty() || before.ends_with('\n'));
        let is_whole = begins_line && text.as_bytes().get(end) == Some(&b'\n');
        text.replace_range(start..end + usize::from(is_whole), "");
    }
    text.insert_str(0, &format!("machine {machine} login token password {password}\n"));
}

fn of<'a>(text: &'a str, machine: &'a str) -> impl Iterator<Item = Entry<'a>> {
    let mut entries = Vec::<Entry<'_>>::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        match word(&mut rest) {
            comment if comment.starts_with('#') => {
                rest = rest.split_once('\n').map_or("", |(_, after)| after)
            }
            "macdef" => rest = rest.split_once("\n\n").map_or("", |(_, after)| after),
            "default" => entries.push(Entry::default()),
            key => {
                let value = word(&mut rest);
                entries.extend((key == "machine").then(|| Entry {
                    machine: value,
                    place: start..start,
                    ..Entry::default()
                }));
                if let Some(entry) = entries.last_mut() {
                    entry.place.end = text.len() - rest.len();
                    if key == "password" {
                        entry.password = value;
                    }
                }
            }
        }
        rest = rest.trim_start();
    }
    entries.into_iter().filter(move |entry| entry.machine.eq_ignore_ascii_case(machine))
}

fn word<'a>(rest: &mut &'a str) -> &'a str {
    let text = rest.trim_start();
    let quoted = text
        .strip_prefix('"')
        .and_then(|inner| inner.split_once('"'))
        .filter(|(word, _)| !word.contains('\n'));
    let (word, after) =
        quoted.unwrap_or_else(|| text.split_at(text.find(char::is_whitespace).unwrap_or(text.len())));
    *rest = after;
    word
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_any_order_of_entries_only_those_of_the_machine_change() {
        const OTHERS: [&str; 4] = [
            "machine b login machine password \"machine a\"\n",
            "# machine a\n",
            "macdef m\nmachine a\n\n",
            "default login x\n",
        ];
        let all =
            [OTHERS.as_slice(), &["machine a login u password #p\n", "machine A\n  login u\n  password p\n"]]
                .concat();
        for number in 0..6_usize.pow(4) {
            let pieces = (0..4).map(|place| all[number / 6_usize.pow(place) % 6]);
            let mut text: String = pieces.clone().collect();
            set(&mut text, "a", "new");
            let kept: String = pieces.filter(|piece| OTHERS.contains(piece)).collect();
            assert_eq!(text, format!("machine a login token password new\n{kept}"));
            assert_eq!(get(&text, "a"), ["new"]);
        }
    }
}
