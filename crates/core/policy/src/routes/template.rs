//! The templates of a route: its path, which binds variables, and texts that use them. Pure.

mod examples;

use std::ops::Range;

/// More than any format's URL has.
const VARIABLES_MAX: usize = 8;

/// Of a template. With the two limits below, matching a route takes a bounded time however long the path is.
const SEGMENTS_MAX: usize = 32;

/// The segments that `{name+}` tries before another variable of several segments. The longest repository has as many.
const TRIES_MAX: usize = 128;

const REPOSITORY_BYTES_MAX: usize = 255;

/// A longer text is neither a name nor a part, so it is not completed.
const TEXT_BYTES_MAX: usize = 1024;

/// The variable that names the repository.
const REPOSITORY: &str = "repository";

/// What follows `/artifacts/PLUGIN` in the paths of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PathTemplate {
    segments: Vec<Segment>,
    /// In the order of their segments.
    variables: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Literal(String),
    /// `before{name}after`.
    One {
        before: String,
        after: String,
    },
    /// `{name+}`.
    Several,
    /// `{name*}`.
    Rest,
}

/// A text with variables of the path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TextTemplate(Vec<Piece>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    Variable(usize),
}

/// What follows `/artifacts/PLUGIN/` in a request, split once for all routes.
pub(super) struct RequestPath<'p> {
    text: &'p str,
    segments: Vec<Range<usize>>,
    /// How many segments come before the first empty one.
    filled: usize,
}

/// The value of each variable of a path.
pub(super) type Values<'p> = [&'p str; VARIABLES_MAX];

// === impl PathTemplate ===

impl PathTemplate {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text.starts_with("/artifacts/") {
            return Err("leave out /artifacts/PLUGIN at the start".to_owned());
        }
        let texts: Vec<&str> =
            text.strip_prefix('/').ok_or("it must start with a slash")?.split('/').collect();
        if texts.len() > SEGMENTS_MAX {
            return Err(format!("it can have at most {SEGMENTS_MAX} segments"));
        }
        let mut template = Self { segments: Vec::new(), variables: Vec::new() };
        for (position, text) in texts.iter().enumerate() {
            let segment = template.segment(text)?;
            if position + 1 < texts.len() && (segment == Segment::Rest || text.is_empty()) {
                return Err("only the last segment can be empty or {name*}".to_owned());
            }
            template.segments.push(segment);
        }
        if template.variables.len() > VARIABLES_MAX || template.long_variables() > 2 {
            return Err(format!("it can have {VARIABLES_MAX} variables, two of them with + or *"));
        }
        Ok(template)
    }

    /// Reads one segment, and notes its variable.
    fn segment(&mut self, text: &str) -> Result<Segment, String> {
        if matches!(text, "." | "..") || text.contains('?') {
            return Err(format!("no path has the segment {text}"));
        }
        let Some((before, variable, after)) = split(text)? else {
            return Ok(Segment::Literal(text.to_owned()));
        };
        let (name, segment) = match (variable.strip_suffix('+'), variable.strip_suffix('*')) {
            (Some(name), _) => (name, Segment::Several),
            (_, Some(name)) => (name, Segment::Rest),
            (None, None) => (variable, Segment::One { before: before.to_owned(), after: after.to_owned() }),
        };
        let is_alone = before.is_empty() && after.is_empty();
        if split(after)?.is_some() || !(is_alone || matches!(segment, Segment::One { .. })) {
            return Err(format!("in {text}: a segment has one variable, and nothing beside one with + or *"));
        }
        if !is_words(name, &['_']) || self.variables.iter().any(|known| known == name) {
            return Err(format!("in {text}: each variable needs a name of its own, in lower case"));
        }
        if name == REPOSITORY && segment == Segment::Rest {
            return Err("a repository cannot be empty: write {repository+}".to_owned());
        }
        self.variables.push(name.to_owned());
        Ok(segment)
    }

    pub(super) fn has(&self, variable: &str) -> bool {
        self.position(variable).is_some()
    }

    /// Whether the last segment is this variable and nothing else.
    pub(super) fn ends_with(&self, variable: &str) -> bool {
        self.segments.last() == Some(&Segment::One { before: String::new(), after: String::new() })
            && self.variables.last().is_some_and(|last| last == variable)
    }

    pub(super) fn has_repository(&self) -> bool {
        self.has(REPOSITORY)
    }

    pub(super) fn has_nested_repository(&self) -> bool {
        let mut variables = self.segments.iter().filter(|segment| !matches!(segment, Segment::Literal(_)));
        self.position(REPOSITORY).and_then(|position| variables.nth(position)) == Some(&Segment::Several)
    }

    pub(super) fn repository<'p>(&self, values: &Values<'p>) -> Option<&'p str> {
        values.get(self.position(REPOSITORY)?).copied()
    }

    fn position(&self, variable: &str) -> Option<usize> {
        self.variables.iter().position(|known| known == variable)
    }

    fn long_variables(&self) -> usize {
        self.segments.iter().filter(|segment| matches!(segment, Segment::Several | Segment::Rest)).count()
    }

    /// The number of segments.
    pub(super) fn length(&self) -> usize {
        self.segments.len()
    }

    /// In how many ways [`Self::values`] may divide the path among the variables.
    pub(super) fn tries(&self, path: &RequestPath<'_>) -> usize {
        if self.long_variables() < 2 { 1 } else { path.segments.len().min(TRIES_MAX) }
    }

    /// The values, if the path matches. Of two long variables, the first gets as few segments as let the rest match.
    pub(super) fn values<'p>(&self, path: &RequestPath<'p>) -> Option<Values<'p>> {
        let long = self.long_variables();
        let spare = path.segments.len().checked_sub(self.segments.len() - long)?;
        match long {
            0 if spare > 0 => None,
            0 | 1 => self.bind(path, [spare, 0]),
            _ => (1..=spare.min(TRIES_MAX)).find_map(|first| self.bind(path, [first, spare - first])),
        }
    }

    /// The values if the long variables have these numbers of segments.
    fn bind<'p>(&self, path: &RequestPath<'p>, lengths: [usize; 2]) -> Option<Values<'p>> {
        let mut values = Values::default();
        let mut slots = values.iter_mut();
        let mut lengths = lengths.into_iter();
        let mut end = 0;
        for segment in &self.segments {
            let start = end;
            end += if matches!(segment, Segment::Several | Segment::Rest) { lengths.next()? } else { 1 };
            let text = path.text(start..end);
            let value = match segment {
                Segment::Literal(literal) if literal == text => continue,
                Segment::One { before, after } => {
                    text.strip_prefix(before)?.strip_suffix(after).filter(|value| !value.is_empty())?
                }
                Segment::Several if start < end && end <= path.filled => text,
                Segment::Rest => text,
                Segment::Literal(_) | Segment::Several => return None,
            };
            *slots.next()? = value;
        }
        let is_valid =
            |name: &str| name.len() <= REPOSITORY_BYTES_MAX && is_words(name, &['/', '.', '_', '-']);
        self.repository(&values).is_none_or(is_valid).then_some(values)
    }

    /// A path that matches.
    pub(super) fn sample(&self) -> String {
        let sample = |segment: &Segment| match segment {
            Segment::Literal(text) => format!("/{text}"),
            Segment::One { before, after } => format!("/{before}a{after}"),
            Segment::Several | Segment::Rest => "/a".to_owned(),
        };
        self.segments.iter().map(sample).collect()
    }
}

impl<'p> RequestPath<'p> {
    /// `text` is None if not even a slash follows the plugin's name.
    pub(super) fn new(text: Option<&'p str>) -> Self {
        let mut segments = Vec::with_capacity(8);
        let mut start = 0;
        for segment in text.into_iter().flat_map(|text| text.split('/')) {
            segments.push(start..start + segment.len());
            start += segment.len() + 1;
        }
        let filled = segments.iter().position(Range::is_empty).unwrap_or(segments.len());
        Self { text: text.unwrap_or_default(), segments, filled }
    }

    fn text(&self, positions: Range<usize>) -> &'p str {
        let segments = self.segments.get(positions).unwrap_or_default();
        let ends = segments.first().zip(segments.last());
        ends.and_then(|(first, last)| self.text.get(first.start..last.end)).unwrap_or_default()
    }
}

/// The text before the first variable, what is in its braces, and the text after it.
fn split(text: &str) -> Result<Option<(&str, &str, &str)>, String> {
    let parts = text.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?)));
    match parts {
        Some((before, (variable, after))) if !before.contains('}') => Ok(Some((before, variable, after))),
        None if !text.contains(['{', '}']) => Ok(None),
        Some(_) | None => Err(format!("the braces in {text} are not paired")),
    }
}

/// Whether the text is words of lower-case letters and digits, with one separator between them.
pub(super) fn is_words(text: &str, separators: &[char]) -> bool {
    let is_letter = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    text.split(separators).all(|word| !word.is_empty() && word.bytes().all(is_letter))
}

// === impl TextTemplate ===

impl TextTemplate {
    pub(super) fn parse(mut text: &str, path: &PathTemplate) -> Result<Self, String> {
        let mut pieces = Vec::new();
        while let Some((before, variable, after)) = split(text)? {
            let position =
                path.position(variable).ok_or_else(|| format!("the path has no {{{variable}}}"))?;
            pieces.extend([Piece::Text(before.to_owned()), Piece::Variable(position)]);
            text = after;
        }
        pieces.push(Piece::Text(text.to_owned()));
        Ok(Self(pieces))
    }

    pub(super) fn fill(&self, values: &Values<'_>) -> String {
        let mut text = String::new();
        for piece in &self.0 {
            if text.len() > TEXT_BYTES_MAX {
                break;
            }
            text.push_str(match piece {
                Piece::Text(text) => text,
                Piece::Variable(position) => values.get(*position).copied().unwrap_or_default(),
            });
        }
        text
    }

    /// The text if every variable is `a`.
    pub(super) fn sample(&self) -> String {
        self.fill(&["a"; VARIABLES_MAX])
    }
}
