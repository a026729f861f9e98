//! A few paths that stand for all paths of a template, so that templates can be compared by matching them. Pure.

use super::{PathTemplate, Piece, REPOSITORY, Segment, TextTemplate};

impl PathTemplate {
    /// Paths of every form that the template has, with up to `segments_max` segments in a long variable.
    ///
    /// Each variable has the value that the fewest other routes accept. It begins and ends with `letter`, and is a
    /// repository or a part only where it must be one. `part` is that of the template's route.
    pub(in crate::routes) fn examples(
        &self,
        part: Option<&TextTemplate>,
        letter: char,
        segments_max: usize,
    ) -> impl Iterator<Item = String> {
        let mut choices = Vec::new();
        let mut position = 0;
        for segment in &self.segments {
            let is_in_part = part.is_some_and(|part| part.0.contains(&Piece::Variable(position)));
            let value = if is_in_part {
                letter.to_string()
            } else if self.position(REPOSITORY) == Some(position) {
                format!("{letter}.{letter}")
            } else {
                format!("{letter}X{letter}")
            };
            choices.push(forms(segment, &value, segments_max.max(1)));
            if !matches!(segment, Segment::Literal(_)) {
                position += 1;
            }
        }
        let count: usize = choices.iter().map(Vec::len).product();
        (0..count).map(move |number| combination(&choices, number))
    }
}

/// The texts that can stand in the place of the segment. There is at least one.
fn forms(segment: &Segment, value: &str, segments_max: usize) -> Vec<String> {
    let one = format!("/{value}");
    match segment {
        Segment::Literal(text) => vec![format!("/{text}")],
        Segment::One { before, after } => vec![format!("/{before}{value}{after}")],
        Segment::Several => (1..=segments_max).map(|count| one.repeat(count)).collect(),
        Segment::Rest => {
            let mut texts = Vec::new();
            for count in 0..=segments_max {
                let filled = one.repeat(count);
                texts.push(format!("{filled}/"));
                texts.push(format!("{filled}/{one}"));
                texts.push(filled);
            }
            texts
        }
    }
}

/// The path with this number, among all that take one text of each choice.
fn combination(choices: &[Vec<String>], mut number: usize) -> String {
    let mut path = String::new();
    for texts in choices {
        path.push_str(texts.get(number % texts.len()).map_or("", String::as_str));
        number /= texts.len();
    }
    path
}
