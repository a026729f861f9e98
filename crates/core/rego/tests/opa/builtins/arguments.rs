//! Arguments for a builtin, as Rego terms: by the types that OPA declares, and sometimes against them.

use serde_json::{Value, json};

use super::texts;
use crate::random::Random;

/// Values whose type OPA's type checker does not know, of which the first is undefined, and literals that it may refuse.
const SURPRISES: [&str; 16] = [
    "data.missing",
    "data.nil",
    "data.yes",
    "data.one",
    "data.half",
    "data.text",
    "data.empty",
    "data.none",
    "data.mixed",
    "data.texts",
    "data.map",
    "input.access.deep",
    "null",
    "7",
    "[\"a\", 1]",
    "{\"a\", 1}",
];

const NUMBERS: &str = "0 0 1 1 2 2 3 4 8 10 16 -1 -1 -2 -7 65 255 1000 128512 1.0 2.0 0.5 -0.5 1.5 2.5 -2.5 0.1 0.2 0.3 1.1 \
    3.14159 0.000012 1234567.5 0.49999999999999994 2147483648 9007199254740993 9223372036854775807 -9223372036854775808 \
    18446744073709551616 -123456789012345678901234567890";

const INSTANTS: &str = "0 -1 1.5 951782400000000000 1582934400123456789 1616893200000000000 1636263000500000000 \
    1706659200000000000 1735689599999999999 4102444800000120000 9223372036854775807 9223372036854775808";

const ZONES: [&str; 12] = [
    "",
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "Asia/Kolkata",
    "Australia/Lord_Howe",
    "America/Sao_Paulo",
    "Europe/Dublin",
    "Etc/GMT+5",
    "Pacific/Apia",
    "europe/berlin",
    "Mars/Olympus",
];

pub(super) fn of(name: &str, parameters: &[Value], random: &mut Random) -> Vec<String> {
    let mut arguments = special(name, random);
    for (index, declared) in parameters.iter().enumerate().skip(arguments.len()) {
        arguments.push(typed(declared, random, &|random| texts::of(name, index, random), 2));
    }
    if !arguments.is_empty() && random.one_in(6) {
        let index = random.below(arguments.len());
        arguments[index] = random.pick(&SURPRISES).to_owned();
    }
    arguments
}

pub(super) fn word(random: &mut Random, words: &str) -> String {
    random.pick(&words.split(' ').collect::<Vec<_>>()).to_owned()
}

fn several(random: &mut Random, most: usize, mut one: impl FnMut(&mut Random) -> String) -> String {
    (0..random.below(most + 1)).map(|_| one(random)).collect::<Vec<_>>().join(", ")
}

fn quoted(text: &str) -> String {
    json!(text).to_string()
}

fn typed(
    declared: &Value,
    random: &mut Random,
    text: &dyn Fn(&mut Random) -> String,
    depth: usize,
) -> String {
    let inner =
        |declared: &Value, random: &mut Random| typed(declared, random, text, depth.saturating_sub(1));
    match (
        declared["type"].as_str().unwrap_or("any"),
        declared["of"].as_array(),
        declared["static"].as_array(),
    ) {
        ("null", ..) => "null".to_owned(),
        ("boolean", ..) => word(random, "true false"),
        ("number", ..) => word(random, NUMBERS),
        ("string", ..) => quoted(&text(random)),
        ("array", _, Some(fixed)) => {
            format!("[{}]", fixed.iter().map(|item| inner(item, random)).collect::<Vec<_>>().join(", "))
        }
        ("array", ..) => format!("[{}]", several(random, 4, |random| inner(&declared["dynamic"], random))),
        ("set", ..) => match several(random, 3, |random| inner(&declared["of"], random)) {
            none if none.is_empty() => "set()".to_owned(),
            items => format!("{{{items}}}"),
        },
        ("object", ..) => {
            let mut keys = vec!["1".to_owned(), "[true]".to_owned(), quoted(&text(random))];
            keys.retain(|_| random.one_in(6));
            keys.extend(
                ["\"a\"", "\"b\"", "\"0\""].into_iter().filter(|_| random.one_in(2)).map(str::to_owned),
            );
            let keys: std::collections::BTreeSet<_> = keys.into_iter().collect();
            let fields =
                keys.iter().map(|key| format!("{key}: {}", inner(&declared["dynamic"]["value"], random)));
            format!("{{ {} }}", fields.collect::<Vec<_>>().join(", "))
        }
        (_, Some(choices), _) => typed(&random.pick(choices), random, text, depth),
        _ => {
            let kinds = "null boolean number number string string string";
            let kind = word(
                random,
                &if depth == 0 {
                    kinds.to_owned()
                } else {
                    format!("{kinds} array array object object object set")
                },
            );
            typed(&json!({"type": kind}), random, text, depth)
        }
    }
}

/// The first arguments of the builtins that few arguments of the declared types would get far with.
fn special(name: &str, random: &mut Random) -> Vec<String> {
    let small = |random: &mut Random| word(random, "0 1 2 3 5 12 -1 -3 -13 31 400 1.0 0.5");
    let document =
        |random: &mut Random| typed(&json!({"type": "object"}), random, &|random| word(random, "a b 0"), 3);
    match name {
        "sprintf" => {
            let operands = json!({"type": "array"});
            let operands = typed(&operands, random, &|random| texts::of(name, 1, random), 2);
            // An operand can be a width, and there is a limit on those.
            vec![quoted(&texts::of(name, 0, random)), operands.replace("128512", "8364")]
        }
        "bits.lsh" => vec![word(random, NUMBERS), small(random)],
        "numbers.range" => vec![small(random), small(random)],
        "format_int" => vec![word(random, NUMBERS), word(random, "2 8 10 16 16 3 2.0")],
        "numbers.range_step" => vec![small(random), small(random), small(random)],
        "net.cidr_expand" => {
            let address = texts::address(random);
            let prefix = word(random, if address.contains(':') { "125 127 128 129" } else { "29 31 32 33" });
            vec![quoted(&format!("{address}/{prefix}"))]
        }
        "time.add_date" => vec![instant(random), small(random), small(random), small(random)],
        "time.clock" | "time.date" | "time.weekday" => vec![instant(random)],
        "time.diff" => vec![instant(random), instant(random)],
        "time.format" => vec![format!(
            "[{}, {}, {}]",
            word(random, INSTANTS),
            quoted(random.pick(&ZONES)),
            quoted(&texts::layout(random).0)
        )],
        "time.parse_ns" => <[String; 2]>::from(texts::layout(random)).map(|text| quoted(&text)).into(),
        "glob.match" => vec![
            quoted(&texts::of(name, 0, random)),
            word(random, r#"null [] ["/"] ["/"] ["/","."] ["ä"] ["ab"]"#),
        ],
        "regex.template_match" => [
            texts::of(name, 0, random),
            texts::of(name, 1, random),
            word(random, "< < < { ä"),
            word(random, "> > > } <"),
        ]
        .map(|text| quoted(&text))
        .into(),
        "regex.find_n" | "regex.find_all_string_submatch_n" => {
            vec![
                quoted(&texts::of(name, 0, random)),
                quoted(&texts::of(name, 1, random)),
                word(random, "-1 -1 -1 0 1 2 0.5"),
            ]
        }
        "json.filter" | "json.remove" => vec![document(random), format!("[{}]", several(random, 3, path))],
        "json.patch" => vec![document(random), format!("[{}]", several(random, 2, operation))],
        "object.get" => vec![document(random), path(random)],
        "object.subset" | "object.union" if random.one_in(2) => vec![document(random), document(random)],
        "json.marshal_with_options" => vec![
            document(random),
            word(
                random,
                r#"{} {"pretty":true} {"indent":"-"} {"prefix":">","indent":""} {"pretty":false,"prefix":">"} {"other":1}"#,
            ),
        ],
        "graph.reachable" | "graph.reachable_paths" => {
            let edges =
                |random: &mut Random| format!("[{}]", several(random, 3, |random| word(random, "1 2 3 4 5")));
            vec![
                format!("{{1: {}, 2: {}, 3: {}, 4: null}}", edges(random), edges(random), edges(random)),
                edges(random),
            ]
        }
        "providers.aws.sign_req" => request(random),
        _ => Vec::new(),
    }
}

fn instant(random: &mut Random) -> String {
    if random.one_in(3) {
        word(random, INSTANTS)
    } else {
        format!("[{}, {}]", word(random, INSTANTS), quoted(random.pick(&ZONES)))
    }
}

fn path(random: &mut Random) -> String {
    if random.one_in(3) {
        return format!("[{}]", several(random, 3, |random| word(random, r#""a" "b" "0" 0 1 null"#)));
    }
    quoted(
        &(word(random, "/ / / //  ")
            + &several(random, 2, |random| word(random, "a a b b 0 0 1 - 01 ~0 ")).replace(", ", "/")),
    )
}

fn operation(random: &mut Random) -> String {
    let (op, value) = (
        word(random, "add add add remove replace move copy test other"),
        word(random, r#"1 "a" null [] {} {"a"}"#),
    );
    format!(r#"{{"op": "{op}", "path": {}, "from": {}, "value": {value}}}"#, path(random), path(random))
}

fn request(random: &mut Random) -> Vec<String> {
    let url = quoted(&if random.one_in(2) {
        texts::of("uri.parse", 0, random)
    } else {
        "https://example.org:8443/a b/%2F?x=1".to_owned()
    });
    let extra = word(
        random,
        r#""body":{"a":"<"} "raw_body":"a" "headers":{"X-A":"b","User-Agent":"c","n":1} "headers":{"Host":"h"} "other":1 "timeout":1"#,
    );
    let option = word(
        random,
        r#""a":1 "aws_session_token":"t" "disable_payload_signing":true "disable_payload_signing":1"#,
    );
    let config = r#""aws_access_key": "k", "aws_secret_access_key": "s", "aws_region": "r""#;
    let service = word(random, "s3 other");
    vec![
        format!(r#"{{"method": "GET", "url": {url}, {extra}}}"#),
        format!(r#"{{{config}, "aws_service": "{service}", {option}}}"#),
        word(random, INSTANTS),
    ]
}
