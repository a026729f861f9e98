//! Characters and classes of characters in Go's regular expressions.

use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

use crate::builtins::{OrUndefined, Outcome, Stop, require, unicode};

/// Classes of ASCII characters by name, as pairs of first and last character.
const POSIX: [(&str, &str); 14] = [
    ("alnum", "09AZaz"),
    ("alpha", "AZaz"),
    ("ascii", "\0\x7f"),
    ("blank", "\t\t  "),
    ("cntrl", "\0\x1f\x7f\x7f"),
    ("digit", "09"),
    ("graph", "!~"),
    ("lower", "az"),
    ("print", " ~"),
    ("punct", "!/:@[`{~"),
    ("space", "\t\r  "),
    ("upper", "AZ"),
    ("word", "09AZaz__"),
    ("xdigit", "09AFaf"),
];

/// The scripts that Go finds by name. `regex_syntax` knows abbreviations too, which Go refuses.
const SCRIPTS: &str = "adlam ahom anatolianhieroglyphs arabic armenian avestan balinese bamum bassavah batak bengali \
    beriaerfe bhaiksuki bopomofo brahmi braille buginese buhid canadianaboriginal carian caucasianalbanian chakma \
    cham cherokee chorasmian common coptic cuneiform cypriot cyprominoan cyrillic deseret devanagari divesakuru \
    dogra duployan egyptianhieroglyphs elbasan elymaic ethiopic garay georgian glagolitic gothic grantha greek \
    gujarati gunjalagondi gurmukhi gurungkhema han hangul hanifirohingya hanunoo hatran hebrew hiragana \
    imperialaramaic inherited inscriptionalpahlavi inscriptionalparthian javanese kaithi kannada katakana kawi \
    kayahli kharoshthi khitansmallscript khmer khojki khudawadi kiratrai lao latin lepcha limbu lineara linearb lisu \
    lycian lydian mahajani makasar malayalam mandaic manichaean marchen masaramgondi medefaidrin meeteimayek \
    mendekikakui meroiticcursive meroitichieroglyphs miao modi mongolian mro multani myanmar nabataean nagmundari \
    nandinagari newtailue newa nko nushu nyiakengpuachuehmong ogham olchiki olonal oldhungarian olditalic \
    oldnortharabian oldpermic oldpersian oldsogdian oldsoutharabian oldturkic olduyghur oriya osage osmanya \
    pahawhhmong palmyrene paucinhau phagspa phoenician psalterpahlavi rejang runic samaritan saurashtra sharada \
    shavian siddham sidetic signwriting sinhala sogdian sorasompeng soyombo sundanese sunuwar sylotinagri syriac \
    tagalog tagbanwa taile taitham taiviet taiyo takri tamil tangsa tangut telugu thaana thai tibetan tifinagh \
    tirhuta todhri tolongsiki toto tulutigalari ugaritic vai vithkuqi wancho warangciti yezidi yi zanabazarsquare";

pub(super) struct Reader<'a> {
    pub(super) rest: &'a str,
    pub(super) ignore_case: bool,
    /// How many more ranges Unicode classes may have.
    pub(super) ranges_left: usize,
}

/// An escape can name half of a surrogate pair, which no text contains.
pub(super) fn range(low: u32, high: u32, ignore_case: bool) -> ClassUnicode {
    let (low, high) = (char::from_u32(low).unwrap_or('\u{e000}'), char::from_u32(high).unwrap_or('\u{d7ff}'));
    finish(ClassUnicode::new((low <= high).then(|| ClassUnicodeRange::new(low, high))), ignore_case, false)
}

fn finish(mut class: ClassUnicode, ignore_case: bool, negated: bool) -> ClassUnicode {
    if ignore_case {
        class.case_fold_simple();
    }
    if negated {
        class.negate();
    }
    class
}

fn ascii(pairs: &str) -> ClassUnicode {
    let pairs = pairs.chars().step_by(2).zip(pairs.chars().skip(1).step_by(2));
    ClassUnicode::new(pairs.map(|(low, high)| ClassUnicodeRange::new(low, high)))
}

/// A general category or a script. Case, spaces, hyphens and underscores do not matter in its name.
fn property(name: &str) -> Option<ClassUnicode> {
    let name = name.replace(['_', '-', ' '], "").to_ascii_lowercase();
    match name.as_str() {
        "any" => Some(range(0, char::MAX.into(), false)),
        "ascii" => Some(ascii("\0\x7f")),
        "cs" | "surrogate" => Some(ClassUnicode::empty()),
        _ if SCRIPTS.split(' ').any(|script| script == name) => unicode::class(&format!(r"\p{{sc={name}}}")),
        _ if name.starts_with("is") || !name.bytes().all(|byte| byte.is_ascii_alphabetic()) => None,
        _ => unicode::class(&format!(r"\p{{gc={name}}}")),
    }
}

impl Reader<'_> {
    fn eat(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    fn next(&mut self) -> Outcome<char> {
        let c = self.rest.chars().next().or_undefined()?;
        self.rest = self.rest.split_at(c.len_utf8()).1;
        Ok(c)
    }

    /// Reads `[…]`, `\d` or `\pL`, if one comes next.
    pub(super) fn class(&mut self) -> Outcome<Option<ClassUnicode>> {
        if !self.eat("[") {
            return self.escaped_class();
        }
        let (negated, mut ranges, mut first) = (self.eat("^"), Vec::new(), true);
        while std::mem::take(&mut first) || !self.eat("]") {
            let part = match self.posix_class()? {
                Some(class) => class,
                None => self.escaped_class()?.map_or_else(|| self.range(), Ok)?,
            };
            ranges.extend_from_slice(part.ranges());
        }
        Ok(Some(finish(ClassUnicode::new(ranges), false, negated)))
    }

    fn range(&mut self) -> Outcome<ClassUnicode> {
        let low = self.character()?;
        let high = if !self.rest.starts_with("-]") && self.eat("-") { self.character()? } else { low };
        require(low <= high)?;
        if self.ignore_case && high - low > 0xff {
            // Folding a wide range takes as long as reading a Unicode class.
            self.count(500)?;
        }
        Ok(range(low, high, self.ignore_case))
    }

    fn count(&mut self, ranges: usize) -> Outcome<()> {
        let left = self.ranges_left.checked_sub(ranges);
        self.ranges_left =
            left.ok_or(Stop::Exceeded("a regular expression with too many Unicode classes"))?;
        Ok(())
    }

    fn posix_class(&mut self) -> Outcome<Option<ClassUnicode>> {
        let Some((name, rest)) = self.rest.strip_prefix("[:").and_then(|rest| rest.split_once(":]")) else {
            return Ok(None);
        };
        self.rest = rest;
        let known = POSIX.iter().find(|(known, _)| *known == name.strip_prefix('^').unwrap_or(name));
        Ok(Some(finish(ascii(known.or_undefined()?.1), self.ignore_case, name.starts_with('^'))))
    }

    fn escaped_class(&mut self) -> Outcome<Option<ClassUnicode>> {
        let letter = self.rest.strip_prefix('\\').and_then(|rest| rest.chars().next());
        let Some(letter) = letter.filter(|letter| "dDsSwWpP".contains(*letter)) else { return Ok(None) };
        self.rest = self.rest.split_at(2).1;
        let mut negated = letter.is_ascii_uppercase();
        let class = match letter.to_ascii_lowercase() {
            'd' => ascii("09"),
            's' => ascii("\t\n\x0c\r  "),
            'w' => ascii("09AZaz__"),
            _ => {
                let (name, rest) =
                    if self.eat("{") { self.rest.split_once('}') } else { self.rest.split_at_checked(1) }
                        .or_undefined()?;
                self.rest = rest;
                negated ^= name.starts_with('^');
                let class = property(name.strip_prefix('^').unwrap_or(name)).or_undefined()?;
                self.count(class.ranges().len().max(500))?;
                class
            }
        };
        Ok(Some(finish(class, self.ignore_case, negated)))
    }

    /// Reads one character, which may be escaped.
    pub(super) fn character(&mut self) -> Outcome<u32> {
        if !self.eat("\\") {
            return self.next().map(u32::from);
        }
        let start = self.rest;
        match self.next()? {
            first @ '0'..='7' => {
                let length = start.bytes().take(3).take_while(|byte| matches!(byte, b'0'..=b'7')).count();
                // A single digit would be a back reference.
                require(length > 1 || first == '0')?;
                let (digits, rest) = start.split_at(length);
                self.rest = rest;
                u32::from_str_radix(digits, 8).or_undefined()
            }
            'x' => {
                let (digits, rest) =
                    if self.eat("{") { self.rest.split_once('}') } else { self.rest.split_at_checked(2) }
                        .or_undefined()?;
                self.rest = rest;
                u32::from_str_radix(digits, 16)
                    .ok()
                    .filter(|code| *code <= char::MAX.into() && !digits.starts_with('+'))
                    .or_undefined()
            }
            c if c.is_ascii() && !c.is_ascii_alphanumeric() => Ok(c.into()),
            letter => "atnvfr"
                .chars()
                .zip([7, 9, 10, 11, 12, 13])
                .find(|(known, _)| *known == letter)
                .map(|(_, code)| code)
                .or_undefined(),
        }
    }
}
