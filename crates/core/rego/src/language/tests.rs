//! Tests of the compiler that need no oracle. `tests/opa` compares its results with OPA's.

mod versions;

use proptest::prelude::*;

use super::*;

const ROUTERS: Dialect = Dialect { preferred_package: Some("router"), ..Dialect::PLAIN };

fn refusal(text: &str) -> String {
    compile(text, &Value::new_object(), &ROUTERS, Purpose::Decide).err().unwrap().to_string()
}

#[test]
fn a_refusal_names_its_line_and_cause() {
    let rows = [
        ("output if {\n\tx > 1\n}", "line 3: the variable x is unsafe"),
        ("output if {\n\ty := x\n}", "line 3: the variable x is unsafe"),
        ("output if {\n\tx := 1\n\tx := 2\n}", "line 4: the variable x is already declared"),
        ("output := 1\noutput contains 2", "line 3: data.router.output conflicts with an earlier definition"),
        ("output := count(1, 2)", "line 2: count takes 1 arguments, not 2"),
        ("output := f\nf(_) := 1", "line 2: the function data.router.f is not called"),
        ("\noutput := [1 2]", "line 3: expected `]`, found `2]`"),
        ("output := \"a\n", "line 2: the string does not end"),
    ];
    for (rules, expected) in rows {
        let said = refusal(&format!("package router\n{rules}"));
        assert!(said.contains(expected), "{rules}: {said}");
    }
}

#[test]
fn what_opa_objects_to_but_has_one_meaning_stays_admitted() {
    for rules in [
        "output if { some x; true }",
        "output if { count := count([]); count == 0 }",
        "regex := 1\noutput := regex.match(\"a\", \"a\")",
    ] {
        assert!(
            compile(&format!("package router\n{rules}"), &Value::new_object(), &ROUTERS, Purpose::Decide)
                .is_ok(),
            "{rules}"
        );
    }
}

#[test]
fn a_refusal_in_joined_files_names_the_file() {
    let refusal = |library: &str| {
        let files = [("a.rego", "package router\noutput := {}"), ("lib/b.rego", library)];
        refusal(&join_files(&files.map(|(name, text)| (name.to_owned(), text.to_owned()))).unwrap())
    };
    assert_eq!(
        refusal("package lib\n\nx := f(1)"),
        "line 3: the function f is not defined or not allowed here (in lib/b.rego)"
    );
    assert!(refusal("package lib\nx := ]").contains("line 2 of lib/b.rego: expected"));
    assert_eq!(join_files(&[("b.rego".to_owned(), "x := 1".to_owned())]), Err("b.rego"));
}

#[test]
fn the_router_decides_wherever_it_stands_and_else_the_outermost_package() {
    let package = |packages: &[&str]| {
        let text: String = packages.iter().map(|name| format!("package {name}\noutput := {{}}\n")).collect();
        compile(&text, &Value::new_object(), &ROUTERS, Purpose::Decide).unwrap().package
    };
    assert_eq!(package(&["lib", "router"]), "router");
    assert_eq!(package(&["acme.authz.teams", "acme.authz", "acme.other"]), "acme.authz");
}

#[test]
fn a_byte_order_mark_and_carriage_returns_change_nothing() {
    let clean = "package router\n# a comment\noutput := {\"found\": true} if {\n\tinput.a\n\tinput.b\n}\n";
    let text = |text: &str| compile(text, &Value::new_object(), &ROUTERS, Purpose::Decide).unwrap().text;
    assert_eq!(text(&format!("\u{feff}{}", clean.replace('\n', "\r\n"))), text(clean));
}

#[test]
fn brackets_that_are_read_twice_do_not_take_for_ever() {
    let (open, close) = ("[a | ".repeat(15), ", 1]".repeat(15));
    let text = format!("package router\nimport rego.v2\noutput if {}{open}b{close}", "(".repeat(12));
    assert!(refusal(&text).contains("line 3"));
}

const TOKENS: [&str; 40] = [
    "x",
    "y",
    "_",
    "input.a",
    "data.router.r",
    "r",
    "f(",
    "count(",
    "1",
    "\"é\"",
    "$\"{",
    "}\"",
    "[",
    "]",
    "{",
    "}",
    "(",
    ")",
    ",",
    ";",
    ":",
    "\n",
    "|",
    "==",
    "=",
    ":=",
    "+",
    "-",
    ".",
    "not",
    "some",
    "every",
    "in",
    "if",
    "else",
    "with",
    "as",
    "or",
    "contains",
    "default",
];

proptest! {
    #[test]
    fn any_text_is_compiled_or_refused_with_a_line(tokens in prop::collection::vec(prop::sample::select(&TOKENS[..]), 0..10)) {
        let text = format!("package router\nimport rego.v2\nr := 1\nf(x) := x\noutput if {}", tokens.join(" "));
        match compile(&text, &Value::new_object(), &ROUTERS, Purpose::Explain) {
            Ok(program) => prop_assert!(regorus::Engine::new().add_policy(String::new(), program.text).is_ok()),
            Err(refused) => prop_assert!(refused.to_string().contains("line "), "{refused}"),
        }
    }
}
