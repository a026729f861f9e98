//! Reads a pattern as a sequence of pieces, whose meaning no longer depends on the syntax.

use crate::Syntax;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Piece<'a> {
    /// Exactly one character of a set.
    One(Set<'a>),
    /// Any number of characters of a set.
    Many(Set<'a>),
    /// Any number of components, each with the slash that follows it.
    Components,
}

/// A set of characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Set<'a> {
    Only(char),
    AllButSlash,
    All,
    /// The text between `[` and `]`.
    Class(&'a str),
}

/// The pieces of a pattern. Every text is a pattern: a `[` without a `]` is an ordinary character.
#[derive(Clone, Debug)]
pub(crate) struct Pieces<'a> {
    syntax: Syntax,
    rest: &'a str,
    begins_component: bool,
}

// === impl Set ===

impl Set<'_> {
    pub(crate) fn contains(self, character: char) -> bool {
        match self {
            Self::Only(only) => character == only,
            Self::AllButSlash => character != '/',
            Self::All => true,
            Self::Class(class) => match class.strip_prefix(['!', '^']) {
                Some(excluded) => !is_listed(excluded, character),
                None => is_listed(class, character),
            },
        }
    }
}

/// Whether the list has the character itself, or a range such as `a-c` that contains it.
fn is_listed(list: &str, character: char) -> bool {
    let list: Vec<char> = list.chars().collect();
    let mut triples = list.windows(3);
    list.contains(&character)
        || triples.any(|triple| matches!(triple, [low, '-', high] if (*low..=*high).contains(&character)))
}

// === impl Pieces ===

impl<'a> Pieces<'a> {
    pub(crate) fn new(syntax: Syntax, pattern: &'a str) -> Self {
        Self { syntax, rest: pattern, begins_component: true }
    }

    /// The piece that begins with the star that was just read.
    fn after_star(&mut self) -> Piece<'a> {
        let syntax = self.syntax;
        match syntax {
            Syntax::Name | Syntax::Package => Piece::Many(Set::All),
            Syntax::Rule | Syntax::Shell if self.eat("*") => Piece::Many(Set::All),
            Syntax::Components if self.begins_component && self.eat("*/") => Piece::Components,
            Syntax::Rule | Syntax::Shell | Syntax::Components => Piece::Many(Set::AllButSlash),
        }
    }

    /// The set that begins with the bracket that was just read.
    fn after_bracket(&mut self) -> Set<'a> {
        let Some((class, rest)) = self.rest.split_once(']') else { return Set::Only('[') };
        self.rest = rest;
        Set::Class(class)
    }

    /// Reads `expected` if it comes next.
    fn eat(&mut self, expected: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(expected) else { return false };
        self.rest = rest;
        true
    }
}

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        let mut characters = self.rest.chars();
        let character = characters.next()?;
        self.rest = characters.as_str();
        let has_classes = matches!(self.syntax, Syntax::Shell | Syntax::Package);
        let piece = match character {
            '*' => self.after_star(),
            '?' if has_classes => Piece::One(Set::AllButSlash),
            '[' if has_classes => Piece::One(self.after_bracket()),
            _ => Piece::One(Set::Only(character)),
        };
        self.begins_component = character == '/' || piece == Piece::Components;
        Some(piece)
    }
}
