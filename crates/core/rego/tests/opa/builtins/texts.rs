//! Strings for a builtin: pieces of the language that it reads, put together rightly and wrongly.

use super::arguments::word;
use crate::random::Random;

// Pieces are separated by spaces; `␣` stands for a space in one.
const PLAIN: &str =
    "a a a b b ab A / / . - _ 0 1 ␣ \n \t \" \\ < & ä ß İ ǅ ᾳ ſ K σ Σ 世 😀 \u{a0} \u{7f} \u{1} \u{200b}";
const SUBJECT: &str = "a a a b b ab c A B / . - _ 1 ␣ \n ä K ſ 世";
const ATOMS: &str = r"a a a b b c A k s ä / . . - \w \W \d \s \S \b \B ^ $ \A \z [ab] [^a] [^/] [a-c] [\w-] []a] [^\d\s] [[:alpha:]] [[:^upper:]] [a&&b] [a-\d] [\pL] \pL \p{Lu} \PN \p{Greek} \p{^Han} \p{Grek} \x41 \x{e4} \101 \0 \1 \. \/ \_ \< \e \Qa.\E \Q( { } ] (?i) (?s) (?m) (?U) (?-i) (?x) () (|a)";
const REPEATS: &str = "* + ? *? +? ?? {2} {0} {1,2} {2,} {,2} {1,2}? {2,1} {01} ** {1001} {600}";
const GLOBS: &str = r"a a b b c / / . - * * * ** ** ? [ab] [!a] [a-c] [!a-c] [a-cx] [] [\]] [c-a] {a,b} {a,} {*,b/**} {a,{b,c}} { } , \* \ ä ] [";
const SIMPLE: &str = r"a a b c . a* b* .* a+ .+ [ab] [b-c]* [a]+ [] \. \ * [a-] ] [c-a]";
const VERBS: &str = "s s v v v d d q x X o O b c U e E f f F g G t T % ä";
const JSON: &str = r#"{ } [ ] , : ␣ "a" "a": 1 0 -0 01 1.5 1e2 1E+2 1. - 12345678901234567890123 null true nul "\u00e4\n" "\ud83d\ude00" "\ud83d" "\x" [1,2] {"a":1,"a":2} {"b":{}}"#;
const URL_PARTS: &str = "a a b = = & & + %20 %2F %C3%A4 %41 % %zz ; ␣ ä ~ * / / ? # : @ [ ] ! .";
const AUTHORITIES: &str = "example.org example.org:80 a:b@h u@@h h: h:x h:1:2 [::1] [::1]:80 [fe80::1%25eth0] [1.2.3.4] [::1 a[ ä %C3%A4 %41 a␣b ";
const SCALARS: &str = "a b text␣here 1 -1 +1 0x1F 0o17 017 08 1_000 0b11 1.5 1. .5 1e3 .inf .nan ~ null Null true False yes no on y 1:30 2001-02-03 2001-02-03T04:05:06Z 12345678901234567890 123456789012345678901 << = - ? a:b a#b ä 😀";
const YAML: &str = "\n \n \n␣␣ \n␣␣ \n␣ \n-␣ -␣ :␣ :␣ : a:␣ b:␣ , ␣ [ ] { } ?␣ ' \" 'it''s' \"a\\tb\" \"\\x41\\/\" |\n␣␣ >\n␣␣ |-\n␣␣ |+\n␣␣ ␣#c # &x␣ *x <<:␣ !!str␣ !!int␣ !!float␣ !other␣ !␣ ---\n \n---\n \n...\n \t \r\n % @";

fn joined(random: &mut Random, pieces: &str, most: usize) -> String {
    (0..random.below(most + 1)).map(|_| word(random, pieces)).collect::<String>().replace('␣', " ")
}

/// One piece of each list.
fn each(random: &mut Random, lists: &[&str]) -> String {
    lists.iter().map(|pieces| word(random, pieces)).collect::<String>().replace('␣', " ")
}

/// A string for the argument at `index`.
pub(super) fn of(name: &str, index: usize, random: &mut Random) -> String {
    match (name.split('.').next().unwrap(), name, index) {
        (_, "regex.globs_match", _) => joined(random, SIMPLE, 4),
        (_, "regex.template_match", 0) => format!(
            "{}<{}>{}",
            joined(random, "a . <", 1),
            expression(random, 1),
            joined(random, "b > <.*>", 1)
        ),
        (_, "regex.replace", 2) => joined(random, "x - $0 $1 $2 ${1}x $1x $n ${n} $$ $ ${ $01 $ä", 3),
        (_, "regex.replace", 1) => expression(random, 2),
        ("regex" | "re_match", _, 0) if name != "regex.replace" => expression(random, 2),
        ("glob", _, 0) => joined(random, GLOBS, 4),
        ("glob", ..) => joined(random, "a a b b c / . ä *", 4),
        ("regex" | "re_match", ..) => joined(random, SUBJECT, 6),
        ("sprintf", _, 0) => (0..random.below(4)).map(|_| verb(random)).collect(),
        ("base64" | "base64url", ..) if !name.contains("encode") => {
            joined(random, "YWJj YWJj w6Q YQ YR YWI Pz8/ Pz8_ Pj4+ Pj4- = == \n ␣", 3)
        }
        (_, "hex.decode", _) => joined(random, "61 62 C3A4 c3a4 00 6 g0", 3),
        (_, "json.is_valid" | "json.unmarshal", _) => joined(random, JSON, 3),
        (_, "yaml.marshal", _) => {
            word(random, SCALARS).replace('␣', " ") + &joined(random, "\n \n ␣ : # ' 0 9 \t \r _", 2)
        }
        ("yaml", ..) => {
            (0..random.below(6)).map(|_| joined(random, YAML, 2) + &joined(random, SCALARS, 1)).collect()
        }
        ("net", ..) if random.one_in(4) => address(random),
        ("net", ..) => {
            address(random) + &word(random, "/0 /8 /16 /23 /24 /24 /25 /32 /32 /33 /64 /120 /128 /024 /")
        }
        ("uri", ..) => {
            each(random, &["https:// HTTP:// a+b:// // /// mailto: 1a: : ", AUTHORITIES])
                + &joined(random, URL_PARTS, 5)
        }
        ("urlquery", ..) => joined(random, URL_PARTS, 6),
        _ => literal(name, index, random),
    }
}

/// Versions, quantities, identifiers and times, or else plain text.
fn literal(name: &str, index: usize, random: &mut Random) -> String {
    match (name.split('.').next().unwrap(), name) {
        ("semver", _) => each(
            random,
            &[
                "1 1 1 v1 0 01 9223372036854775808",
                ".2.3 .2.3 .2.3 .10.0 .2",
                "   -a -a.1 -a.b -1 -2 -10 -01 -a-b - -99999999999999999999",
                "   +b +01 +",
            ],
        ),
        ("units", _) => each(
            random,
            &[
                "1 10 1.5 0.1 .5 5. -2 +3 1e3 1E-2 1e 123456789012345678901 1.2.3 \"7\" ",
                "  k K Ki KiB kb m M Mi mi G gi T Pi E Ei e b ␣k x",
            ],
        ),
        ("to_number", _) => each(
            random,
            &["   - + ␣", "0 1 007 1.5 .5 5. 1e3 1E-2 1e400 0x10 1_ Inf nan 12345678901234567890123 "],
        ),
        (_, "uuid.parse") => each(
            random,
            &[
                "    { urn:uuid: URN:UUID:",
                "c232ab00- 000003E8- c232ab00",
                "9414-",
                "11ec- 21ec- 41ec- 71ec-",
                "b3c8- 0302- c301- e300-",
                "9f6bdeced846 026bdeced846 016bdeced84g",
                "    }",
            ],
        ),
        (_, "time.parse_duration_ns") => {
            word(random, "   - +")
                + &(0..random.below(3))
                    .map(|_| {
                        each(
                            random,
                            &[
                                "0 1 30 1.5 .25 1. . 0.1234567890123456789012 2562047 9223372036854775808",
                                "ns us µs μs ms s m h d w y x ",
                            ],
                        )
                    })
                    .collect::<String>()
        }
        (_, "time.parse_rfc3339_ns") => each(
            random,
            &[
                "2024 2023 1970 1677 2262 0001",
                "-02-29 -01-01 -12-31 -04-11 -13-01 -1-01",
                "T T T T t ␣",
                "00:00:00 23:59:59 1:02:03 24:00:00 12:00:60",
                "  .5 ,25 .1234567891 .",
                "Z Z Z z +02:00 -00:30 +24:60 +0200 ",
            ],
        ),
        _ => joined(random, PLAIN, if index == 0 { 6 } else { 2 }),
    }
}

fn expression(random: &mut Random, depth: usize) -> String {
    let piece = |random: &mut Random| {
        let atom = match random.below(if depth == 0 { 1 } else { 4 }) {
            3 => format!("{}{})", word(random, "( ( ( (?: (?i: (?P<n> (?<n>"), expression(random, depth - 1)),
            _ => word(random, ATOMS),
        };
        atom + &if random.one_in(3) { word(random, REPEATS) } else { String::new() }
            + if random.one_in(6) { "|" } else { "" }
    };
    (0..=random.below(3)).map(|_| piece(random)).collect()
}

fn verb(random: &mut Random) -> String {
    let flags = joined(random, "+ - 0 ␣ + - 0 #", 2);
    let rare =
        if random.one_in(6) { word(random, "[1] [2] [9] [0] [ [x] * .* [1]* [2]3") } else { String::new() };
    format!(
        "{}%{flags}{rare}{}",
        joined(random, "a |", 1),
        each(random, &["    1 5 12", "     . .0 .2 .10", VERBS])
    )
}

pub(super) fn address(random: &mut Random) -> String {
    word(
        random,
        "10.0.0.0 10.0.0.1 10.0.1.0 10.0.2.7 10.1.0.0 192.168.1.130 172.16.0.1 0.0.0.0 255.255.255.255 010.0.0.1 1.2.3 2001:db8:: 2001:db8::1 2001:DB9:0:0:1::ff ffff:: ::ffff:10.0.0.1 fe80::1%eth0",
    )
}

/// One of Go's layouts, and a time that is written more or less by it.
pub(super) fn layout(random: &mut Random) -> (String, String) {
    const FIELDS: &str = "2006=2024 2006=1999 06=68 06=69 01=02 01=2 1=12 1=13 Jan=feb January=March Janet=Janet 02=29 2=31 _2=␣3 _2006=_2020 002=060 __2=␣␣7 Mon=Tue Monday=friday 15=7 15=23 03=12 3=1 04=59 4=5 05=07 05=07.25 5=60 PM=PM pm=am .000=.120 .999=.5 ,999999= .00=.1 MST=UTC MST=CEST MST=GMT+3 MST=+03 MST=ABCD -0700=+0530 -07:00=-03:30 -07=+25 Z07:00=Z Z0700=-0100 Z07:00:00=+01:02:03 -070000=-000001 T=T ä=ä";
    if random.one_in(8) {
        let named = word(random, "RFC3339=2024-02-29T12:00:00+01:00 RFC822=02␣Jan␣21␣15:04␣EST ANSIC=Mon␣Jan␣␣2␣15:04:05␣2021 RFC1123Z=Mon,␣02␣Jan␣2021␣15:04:05␣-0700 RFC850=Monday,␣02-Jan-21␣15:04:05␣GMT RFC3339Nano= UnixDate= RubyDate= RFC822Z= RFC1123= =").replace('␣', " ");
        return named.split_once('=').map(|(layout, time)| (layout.to_owned(), time.to_owned())).unwrap();
    }
    let mut pair = ("2006 ".to_owned(), "2020 ".to_owned());
    for _ in 0..=random.below(4) {
        for piece in [word(random, FIELDS), word(random, "␣=␣ ␣=␣␣ /=/ :=: =")] {
            let piece = piece.replace('␣', " ");
            let (layout, time) = piece.split_once('=').unwrap();
            pair = (pair.0 + layout, pair.1 + time);
        }
    }
    pair
}
