//! Secrets in every form, in output that is cut anywhere.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use gossamer_drivers::Secret;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Mask, PART_BYTES};

fn mask(secrets: &[&str]) -> Mask {
    Mask::default().with(&secrets.iter().map(|secret| Secret::new(*secret)).collect::<Vec<_>>())
}

fn text(random: &mut StdRng, letters: &str, length: usize) -> String {
    let letters: Vec<_> = letters.chars().collect();
    (0..length).map(|_| letters[random.random_range(0..letters.len())]).collect()
}

fn in_pieces(mask: &Mask, text: &str, random: &mut StdRng) -> String {
    let mut stream = mask.stream();
    let mut shown = Vec::new();
    let mut rest = text.as_bytes();
    while !rest.is_empty() {
        let (piece, after) = rest.split_at(random.random_range(1..=rest.len().min(9)));
        shown.extend(stream.push(piece));
        assert!(stream.held.len() <= PART_BYTES + 4);
        rest = after;
    }
    shown.extend(stream.finish());
    String::from_utf8(shown).unwrap()
}

#[test]
fn exactly_the_occurrences_of_secrets_are_replaced_however_they_overlap_and_are_cut() {
    let mut random = StdRng::seed_from_u64(28);
    for _ in 0..300 {
        let secrets = [4, 5, 7].map(|length| text(&mut random, "xy", length));
        let output = text(&mut random, "xxxyyy \n", 120);
        let is_secret = |place: usize| {
            let covers = |secret: &String| {
                (place.saturating_sub(secret.len() - 1)..=place)
                    .any(|start| output[start..].starts_with(secret))
            };
            secrets.iter().any(covers)
        };
        let mut expected = String::new();
        for (place, letter) in output.char_indices() {
            if !is_secret(place) {
                expected.push(letter);
            } else if !expected.ends_with('*') {
                expected.push_str("***");
            }
        }
        let mask = mask(&secrets.each_ref().map(String::as_str));
        assert_eq!(in_pieces(&mask, &output, &mut random), expected, "{secrets:?} in {output:?}");
    }
}

#[test]
fn base64_is_masked_at_any_alignment_also_in_lines() {
    let mut random = StdRng::seed_from_u64(29);
    for round in 0..90 {
        let length = random.random_range(4..200);
        let secret = text(&mut random, "abcXYZ019~?>é'", length);
        let whole = format!("{}{secret}\n", "u".repeat(round));
        let mask = mask(&[&secret]);
        for (engine, width, line_end) in [(STANDARD, 76, "\n"), (STANDARD, 64, "\r\n"), (URL_SAFE, 999, "")] {
            let encoded = engine.encode(&whole);
            let lines: Vec<_> = encoded.as_bytes().chunks(width).map(String::from_utf8_lossy).collect();
            let shown = in_pieces(&mask, &lines.join(line_end), &mut random).replace(['\r', '\n'], "");
            let before = shown.split_once("***").unwrap().0;
            let after = shown.rsplit_once("***").unwrap().1;
            assert_eq!(shown.replace('*', ""), format!("{before}{after}"));
            assert!(before.len() <= round * 4 / 3 + 1 && after.len() <= 5, "{secret}: {shown}");
        }
    }
}

#[test]
fn quoted_and_escaped_secrets_are_masked() {
    let mask = mask(&["it's a \"b\"/é&$c\n"]);
    for form in [
        "it's a \"b\"/é&$c",
        r#"it'\''s a "b"/é&$c"#,
        r#"it'"'"'s a "b"/é&$c"#,
        r#"it's a \"b\"/é&\$c"#,
        r#"it\'s\ a\ \"b\"/é\&\$c"#,
        r#"it's a \"b\"/é&$c"#,
        r#"it's a \"b\"/\u00e9&$c"#,
        r#"it's a \"b\"/é\u0026$c"#,
        "it%27s%20a%20%22b%22%2F%C3%A9%26%24c",
        "it%27s+a+%22b%22%2f%c3%a9%26%24c",
        "it%27s%20a%20%22b%22/%C3%A9%26%24c",
        "it's%20a%20%22b%22%2F%C3%A9%26%24c",
        "697427732061202262222fc3a9262463",
    ] {
        assert_eq!(mask.apply(&format!("<{form}>\n")), "<***>\n", "{form}");
    }
}

#[test]
fn lines_and_fields_are_masked_alone_and_what_is_short_is_not() {
    let long = "0123456789".repeat(20);
    let key = "{\r\n  \"id\": \"neo\",\r\n  \"key\": \"first line\\nsecond line\"\r\n}";
    let mask = mask(&[key, "abc", "", "    ", "a\nb\nc", &long]);
    assert_eq!(mask.apply("1: \"id\": \"neo\",\n2: second line }"), "1: ***\n2: *** }");
    assert_eq!(mask.apply("abc neo    a\nb\nc\n"), "abc neo    ***\n");
    assert_eq!(mask.apply(&format!("<{long}>")), "<***>");
}

#[test]
fn a_whole_line_is_shown_at_once() {
    let mut stream = mask(&["tangerine"]).stream();
    assert_eq!(stream.push(b"a tan\n"), b"a tan\n");
    assert_eq!(stream.push(b"a tan"), b"a ");
    assert_eq!(stream.finish(), b"tan");
}

#[test]
fn secrets_in_the_literals_of_bash_python_and_html_are_masked() {
    let mask = mask(&["Grüße-2026", r#"ab"cd\ef<1"#]);
    for printed in
        [r"Gr\303\274\303\237e-2026", r"Gr\xc3\xbc\xc3\x9fe-2026", r#"ab"cd\\ef<1"#, r"ab&quot;cd\ef&lt;1"]
    {
        assert_eq!(mask.apply(&format!("'{printed}'")), "'***'");
    }
}

#[test]
fn a_template_names_a_secret_in_either_kind_of_quotes() {
    let text = "{{ index .secret \"A\" }} {{ index .secret `B` }} {{ .secret.C }}";
    assert_eq!(crate::template::secrets(text).collect::<Vec<_>>(), ["A", "B", "C"]);
}
