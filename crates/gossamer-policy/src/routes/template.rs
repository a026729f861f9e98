//! The templates of a route: its path, which binds variables, and texts that use them. Pure.

/// More than any format's URL has.
const VARIABLES_MAX: usize = 8;

/// The segments that `{name+}` tries before another variable of several segments. The longest repository has as many.
const SEGMENTS_MAX: usize = 128;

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
        let mut template = Self { segments: Vec::new(), variables: Vec::new() };
        for (position, text) in texts.iter().enumerate() {
            let segment = template.segment(text)?;
            if position + 1 < texts.len() && (segment == Segment::Rest || text.is_empty()) {
                return Err("only the last segment can be empty or {name*}".to_owned());
            }
            template.segments.push(segment);
        }
        let is_long = |segment: &&Segment| matches!(segment, Segment::Several | Segment::Rest);
        if template.variables.len() > VARIABLES_MAX || template.segments.iter().filter(is_long).count() > 2 {
            return Err(format!("it can have {VARIABLES_MAX} variables, two of them with + or *"));
        }
        Ok(template)
    }

    /// Reads one segment, and notes its variable.
    fn segment(&mut self, text: &str) -> Result<Segment, String> {
        let Some((before, variable, after)) = split(text)? else {
            let is_sent = !matches!(text, "." | "..") && !text.contains('?');
            let segment = is_sent.then(|| Segment::Literal(text.to_owned()));
            return segment.ok_or_else(|| format!("no path has the segment {text}"));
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

    pub(super) fn has_repository(&self) -> bool {
        self.has(REPOSITORY)
    }

    pub(super) fn repository<'p>(&self, values: &Values<'p>) -> Option<&'p str> {
        values.get(self.position(REPOSITORY)?).copied()
    }

    fn position(&self, variable: &str) -> Option<usize> {
        self.variables.iter().position(|known| known == variable)
    }

    /// The values, if the path matches. `path` is what follows `/artifacts/PLUGIN/`; None if not even the slash does.
    pub(super) fn values<'p>(&self, path: Option<&'p str>) -> Option<Values<'p>> {
        let mut values = Values::default();
        self.bind(&self.segments, path, 0, &mut values).then_some(values)
    }

    /// Whether `rest` matches `segments`, whose first variable has the position `next`.
    fn bind<'p>(
        &self,
        mut segments: &[Segment],
        mut rest: Option<&'p str>,
        mut next: usize,
        values: &mut Values<'p>,
    ) -> bool {
        while let Some((segment, later)) = segments.split_first() {
            let (first, after_first) = rest.map(first_segment).unzip();
            let value = match (segment, first) {
                (Segment::Rest, _) => return set(values, next, rest.unwrap_or_default()),
                (Segment::Several, _) => {
                    return rest.is_some_and(|rest| self.bind_several(later, rest, next, values));
                }
                (Segment::Literal(literal), Some(first)) if literal == first => None,
                (Segment::One { before, after }, Some(first)) => {
                    let value = first.strip_prefix(before).and_then(|value| value.strip_suffix(after));
                    let Some(value) = value.filter(|value| self.accepts(next, value)) else { return false };
                    Some(value)
                }
                (Segment::Literal(_) | Segment::One { .. }, _) => return false,
            };
            next += usize::from(value.is_some_and(|value| set(values, next, value)));
            segments = later;
            rest = after_first.flatten();
        }
        rest.is_none()
    }

    /// Gives the variable as few segments of `text` as let the rest match.
    fn bind_several<'p>(
        &self,
        later: &[Segment],
        text: &'p str,
        next: usize,
        values: &mut Values<'p>,
    ) -> bool {
        let is_ambiguous = later.iter().any(|segment| matches!(segment, Segment::Several | Segment::Rest));
        let mut rest = Some(text);
        for _ in 0..if is_ambiguous { SEGMENTS_MAX } else { usize::MAX } {
            let Some((first, after)) = rest.map(first_segment) else { break };
            if !self.accepts(next, first) {
                break;
            }
            rest = after;
            if self.bind(later, rest, next + 1, values) {
                let end = text.len() - rest.map_or(0, |rest| rest.len() + 1);
                return set(values, next, text.get(..end).unwrap_or_default());
            }
        }
        false
    }

    /// Whether one segment can belong to the variable.
    fn accepts(&self, variable: usize, segment: &str) -> bool {
        let is_repository = self.variables.get(variable).is_some_and(|name| name == REPOSITORY);
        if is_repository { is_words(segment, &['.', '_', '-']) } else { !segment.is_empty() }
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

fn first_segment(path: &str) -> (&str, Option<&str>) {
    path.split_once('/').map_or((path, None), |(first, rest)| (first, Some(rest)))
}

fn set<'p>(values: &mut Values<'p>, position: usize, value: &'p str) -> bool {
    values.get_mut(position).map(|slot| *slot = value).is_some()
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
