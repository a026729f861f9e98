//! Matches the pieces of a pattern against a text. It never backtracks, so no pattern can make it slow.

use std::mem;

use crate::pieces::{Piece, Pieces, Set};

/// Which beginnings of a text the pieces so far match.
struct Beginnings {
    matches_empty: bool,
    /// Each character of the text, and whether the text up to and including it matches.
    characters: Vec<(char, bool)>,
}

pub(crate) fn matches(pieces: Pieces<'_>, text: &str) -> bool {
    let mut pieces = pieces.peekable();
    let mut text = text;
    // Most patterns are a name, or a name and `**`. These are decided without an allocation.
    while let Some(&Piece::One(Set::Only(character))) = pieces.peek() {
        let Some(rest) = text.strip_prefix(character) else { return false };
        text = rest;
        pieces.next();
    }
    if pieces.peek().is_none() {
        return text.is_empty();
    }
    if pieces.clone().all(|piece| piece == Piece::Many(Set::All)) {
        return true;
    }
    let mut beginnings = Beginnings::of(text);
    for piece in pieces {
        match piece {
            Piece::One(set) => beginnings.add_one(set),
            Piece::Many(set) => beginnings.add_many(set),
            Piece::Components => beginnings.add_components(),
        }
    }
    beginnings.matches_whole()
}

impl Beginnings {
    fn of(text: &str) -> Self {
        Self { matches_empty: true, characters: text.chars().map(|character| (character, false)).collect() }
    }

    fn add_one(&mut self, set: Set<'_>) {
        let mut matched_before = mem::replace(&mut self.matches_empty, false);
        for (character, matches) in &mut self.characters {
            matched_before = mem::replace(matches, matched_before && set.contains(*character));
        }
    }

    fn add_many(&mut self, set: Set<'_>) {
        let mut matches_before = self.matches_empty;
        for (character, matches) in &mut self.characters {
            *matches |= matches_before && set.contains(*character);
            matches_before = *matches;
        }
    }

    fn add_components(&mut self) {
        let mut matches_earlier = self.matches_empty;
        for (character, matches) in &mut self.characters {
            *matches |= matches_earlier && *character == '/';
            matches_earlier |= *matches;
        }
    }

    fn matches_whole(&self) -> bool {
        self.characters.last().map_or(self.matches_empty, |(_, matches)| *matches)
    }
}
