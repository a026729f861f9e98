//! Finds the line of a key in YAML, by its path as problems name it.

use granit_parser::{Event, Parser};

/// A list or object that has begun, with the path of the value that comes next. Before a key there is none.
struct Open {
    path: String,
    items: Option<usize>,
    next: Option<String>,
}

/// The line, from 1, of the longest beginning of `path` that the text has, and the length of that beginning.
pub(crate) fn find(yaml: &str, path: &str) -> (usize, usize) {
    let (mut open, mut best) = (Vec::<Open>::new(), (1, 0));
    let mut note = |found: &str, line| {
        let is_above =
            path.strip_prefix(found).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        if is_above && found.len() > best.1 {
            best = (line, found.len());
        }
    };
    for parsed in Parser::new_from_str(yaml) {
        let (event, span) = match parsed {
            Ok(parsed) => parsed,
            Err(error) => return (error.marker().line(), 0),
        };
        let is_list = matches!(event, Event::SequenceStart { .. });
        let begins = is_list || matches!(event, Event::MappingStart { .. });
        if matches!(event, Event::SequenceEnd { .. } | Event::MappingEnd { .. }) {
            open.pop();
        } else if begins || matches!(event, Event::Scalar { .. } | Event::Alias { .. }) {
            let key = if let Event::Scalar { value, .. } = &event { value.as_ref() } else { "" };
            let here = open.last_mut().map(|parent| parent.advance(key)).unwrap_or_default();
            note(&here, span.start.line());
            open.extend(begins.then_some(Open { path: here, items: is_list.then_some(0), next: None }));
        }
    }
    best
}

impl Open {
    /// The path of the next node, which is called `key` if it is one.
    fn advance(&mut self, key: &str) -> String {
        if let Some(count) = &mut self.items {
            *count += 1;
            return format!("{}[{}]", self.path, *count - 1);
        }
        let joint = if self.path.is_empty() { "" } else { "." };
        self.next.take().unwrap_or_else(|| self.next.insert(format!("{}{joint}{key}", self.path)).clone())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_path_leads_to_its_line_or_to_that_of_what_is_around_it() {
        let yaml = "# about\nname: x\ntask:\n  name: y\n  config:\n    A.B: |\n      name: z\nhooks:\n  - name: a\n  - { name: b,\n      config: {} }\n";
        let lines = [
            ("name", 2),
            ("task.name", 4),
            ("task.config.A.B", 6),
            ("task.window.size", 3),
            ("hooks[0]", 9),
            ("hooks[1].config", 11),
            ("names", 1),
            ("", 1),
        ];
        for (path, line) in lines {
            assert_eq!(super::find(yaml, path).0, line, "{path}");
        }
        assert_eq!(super::find("a: 1\nb: 2\n  c: 3\n", "").0, 3);
    }
}
