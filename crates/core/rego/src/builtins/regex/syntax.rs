//! Parses Go's regular expressions. The syntax of the `regex` crate looks the same and is not: there `\w` is Unicode,
//! `[a&&b]` an intersection, `\<` a boundary, and `a{` and `\Q` are mistakes.

use regex_syntax::hir::{Capture, Class, ClassUnicode, Hir, Look, Repetition};

use super::classes;
use crate::builtins::{OrUndefined, Outcome, Stop, require, unicode};

/// Go's limit on the count of a repetition, and on the product of nested ones.
const COUNT_MAX: u32 = 1000;

/// Maximum nesting of groups and repetitions. Compiling recurses along it.
const DEPTH_MAX: usize = 64;

/// Maximum length of an expression, in bytes.
const PATTERN_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of ranges in all Unicode classes of an expression: about 150 times `\pL`.
const RANGES_MAX: usize = 100_000;

pub(super) struct Parsed {
    pub(super) hir: Hir,
    /// The names of the groups from 1 on, or empty texts.
    pub(super) names: Vec<String>,
    /// How many characters and classes there are once the repetitions are written out.
    pub(super) positions: usize,
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignore_case: bool,
    multi_line: bool,
    dot_matches_newline: bool,
    lazy: bool,
}

struct Node {
    hir: Hir,
    /// The largest product of the counts of nested repetitions.
    count: u32,
    positions: usize,
    height: usize,
}

struct Parser<'a> {
    rest: &'a str,
    alphabet: &'a ClassUnicode,
    flags: Flags,
    names: Vec<String>,
    ranges: usize,
}

/// The result is right for texts that consist of characters of `alphabet`.
pub(super) fn parse(pattern: &str, alphabet: &ClassUnicode) -> Outcome<Parsed> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(Stop::Exceeded("a regular expression of more than 64 KiB"));
    }
    let mut parser =
        Parser { rest: pattern, alphabet, flags: Flags::default(), names: Vec::new(), ranges: 0 };
    let Node { hir, positions, .. } = parser.alternation(0)?;
    require(parser.rest.is_empty())?;
    Ok(Parsed { hir, names: parser.names, positions })
}

pub(super) fn check(pattern: &str) -> Outcome<()> {
    parse(pattern, &ClassUnicode::empty()).map(drop)
}

fn nested(depth: usize) -> Outcome<usize> {
    if depth < DEPTH_MAX { Ok(depth + 1) } else { Err(Stop::Unsupported("more than 64 levels of nesting")) }
}

impl Node {
    fn leaf(hir: Hir) -> Self {
        Self { hir, count: 1, positions: 1, height: 0 }
    }

    fn join(nodes: Vec<Self>, join: fn(Vec<Hir>) -> Hir) -> Self {
        Self {
            count: nodes.iter().map(|node| node.count).max().unwrap_or(1),
            positions: nodes.iter().map(|node| node.positions).sum(),
            height: nodes.iter().map(|node| node.height).max().unwrap_or(0),
            hir: join(nodes.into_iter().map(|node| node.hir).collect()),
        }
    }

    fn repeated(self, min: u32, max: Option<u32>, greedy: bool) -> Outcome<Self> {
        let copies = max.unwrap_or(min).max(1);
        require(copies <= COUNT_MAX && max.is_none_or(|max| min <= max))?;
        let count = if max == Some(0) { 1 } else { self.count * copies };
        require(count <= COUNT_MAX)?;
        let hir = Hir::repetition(Repetition { min, max, greedy, sub: Box::new(self.hir) });
        Ok(Self {
            hir,
            count,
            positions: self.positions.saturating_mul(copies as usize),
            height: nested(self.height)?,
        })
    }
}

impl Parser<'_> {
    fn eat(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// Stops before `)`.
    fn alternation(&mut self, depth: usize) -> Outcome<Node> {
        let mut branches = vec![self.sequence(depth)?];
        while self.eat("|") {
            branches.push(self.sequence(depth)?);
        }
        Ok(Node::join(branches, alternatives))
    }

    fn sequence(&mut self, depth: usize) -> Outcome<Node> {
        let (mut nodes, mut just_repeated) = (Vec::<Node>::new(), false);
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            let counts = self.counts();
            if let Some((min, max)) = counts {
                require(!just_repeated)?;
                let greedy = self.eat("?") == self.flags.lazy;
                let repeated = nodes.pop().or_undefined()?.repeated(min, max, greedy)?;
                nodes.push(repeated);
            } else if self.eat("(") {
                nodes.extend(self.group(nested(depth)?)?);
            } else if self.eat(r"\Q") {
                let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                self.rest = rest;
                nodes.extend(quoted.chars().map(|c| Node::leaf(self.literal(c.into()))));
            } else {
                nodes.push(Node::leaf(self.atom()?));
            }
            just_repeated = counts.is_some();
        }
        Ok(Node::join(nodes, Hir::concat))
    }

    /// Reads a repetition operator. A brace that does not begin one is an ordinary character.
    fn counts(&mut self) -> Option<(u32, Option<u32>)> {
        let simple = [("*", (0, None)), ("+", (1, None)), ("?", (0, Some(1)))];
        if let Some((_, counts)) = simple.into_iter().find(|(operator, _)| self.eat(operator)) {
            return Some(counts);
        }
        let start = self.rest.strip_prefix('{')?;
        let after = start.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
        let (inside, rest) = (start.split_at(start.len() - after.len()).0, after.strip_prefix('}')?);
        let number = |digits: &str| {
            let plain = digits == "0" || (digits.starts_with(|c| c != '0') && !digits.contains(','));
            plain.then(|| digits.parse().unwrap_or(u32::MAX))
        };
        let (min, max) = inside.split_once(',').unwrap_or((inside, inside));
        let counts = (number(min)?, if max.is_empty() { None } else { Some(number(max)?) });
        self.rest = rest;
        Some(counts)
    }

    /// Reads what follows `(`. There is no node if it only sets flags.
    fn group(&mut self, depth: usize) -> Outcome<Option<Node>> {
        let (outer, mut name) = (self.flags, Some(""));
        if self.eat("?P<") || self.eat("?<") {
            let (given, rest) = self.rest.split_once('>').or_undefined()?;
            require(!given.is_empty() && given.chars().all(|c| c == '_' || c.is_ascii_alphanumeric()))?;
            (name, self.rest) = (Some(given), rest);
        } else if self.eat("?") {
            self.set_flags()?;
            if self.eat(")") {
                return Ok(None);
            }
            require(self.eat(":"))?;
            name = None;
        }
        self.names.extend(name.map(str::to_owned));
        let index = u32::try_from(self.names.len()).or_undefined()?;
        let mut node = self.alternation(depth)?;
        require(self.eat(")"))?;
        self.flags = outer;
        if name.is_some() {
            node.hir = Hir::capture(Capture { index, name: None, sub: Box::new(node.hir) });
        }
        Ok(Some(node))
    }

    fn set_flags(&mut self) -> Outcome<()> {
        let (letters, rest) = self.rest.split_at(self.rest.find([':', ')']).or_undefined()?);
        self.rest = rest;
        require(!letters.ends_with('-'))?;
        let (on, off) = letters.split_once('-').unwrap_or((letters, ""));
        for (letter, value) in on.chars().map(|c| (c, true)).chain(off.chars().map(|c| (c, false))) {
            match letter {
                'i' => self.flags.ignore_case = value,
                'm' => self.flags.multi_line = value,
                's' => self.flags.dot_matches_newline = value,
                'U' => self.flags.lazy = value,
                _ => return Err(Stop::Undefined),
            }
        }
        Ok(())
    }

    fn atom(&mut self) -> Outcome<Hir> {
        let Flags { ignore_case, multi_line, dot_matches_newline, .. } = self.flags;
        let looks = [
            ("^", if multi_line { Look::StartLF } else { Look::Start }),
            ("$", if multi_line { Look::EndLF } else { Look::End }),
            (r"\A", Look::Start),
            (r"\z", Look::End),
            (r"\b", Look::WordAscii),
            (r"\B", Look::WordAsciiNegate),
        ];
        if let Some((_, look)) = looks.into_iter().find(|(written, _)| self.eat(written)) {
            return Ok(Hir::look(look));
        }
        if self.eat(".") {
            let mut class = unicode::of((!dot_matches_newline).then_some('\n'));
            class.negate();
            return Ok(self.class(class));
        }
        let mut reader =
            classes::Reader { rest: self.rest, ignore_case, ranges_left: RANGES_MAX - self.ranges };
        let hir = match reader.class()? {
            Some(class) => self.class(class),
            None => self.literal(reader.character()?),
        };
        (self.rest, self.ranges) = (reader.rest, RANGES_MAX - reader.ranges_left);
        Ok(hir)
    }

    fn literal(&self, code: u32) -> Hir {
        self.class(classes::range(code, code, self.flags.ignore_case))
    }

    fn class(&self, mut class: ClassUnicode) -> Hir {
        class.intersect(self.alphabet);
        Hir::class(Class::Unicode(class))
    }
}

/// `Hir::alternation` factors a common prefix out of the branches. If that prefix can match in several ways, another
/// branch may then win than the first that matches. A branch that never matches prevents it.
fn alternatives(mut branches: Vec<Hir>) -> Hir {
    let ambiguous = |hir: &Hir| hir.properties().minimum_len() != hir.properties().maximum_len();
    if branches.len() > 1 && branches.iter().all(ambiguous) {
        branches.push(Hir::fail());
    }
    Hir::alternation(branches)
}
