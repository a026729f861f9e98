//! Tests that a module is read in the version that it was written in, and that no mistake costs a rule its condition.

use super::*;

/// Whether the module is Rego v1, and the number of its rules.
fn read(rules: &str) -> Result<(bool, usize), String> {
    let modules =
        parser::parse(&format!("package p\n{rules}"), &ROUTERS).map_err(|refused| refused.to_string())?;
    Ok((modules[0].is_v1, modules[0].rules.len()))
}

#[test]
fn a_keyword_that_is_not_imported_makes_a_module_v1() {
    let rows = [
        ("if", "p := 1 if { q }"),
        ("if", "p := 1 if{q}"),
        ("if", "p := 1\nif { q }"),
        ("if", "p := 1 # why\n\n\tif\n{ q }"),
        ("if", "p := 1 if (q)"),
        ("if", "p := 1 if(q)"),
        ("if", "p := 1\nif(q)"),
        ("if", "p := 1\nif input.a"),
        ("if", "p if { q }"),
        ("if", "p[1] if { q }"),
        ("if", "p.a.b\nif { q }"),
        ("if", "f(1) if { q }"),
        ("if", "p := 1 { q } else := 2 if { q }"),
        ("if", "p { q } else if { q }"),
        ("if", "default p := 1 if { q }"),
        ("if", "import future.keywords.in\np := 1 if { 1 in [1] }"),
        ("if", "p := 1 if { q }\nimport future.keywords.if"),
        ("contains", "p contains 1 { q }"),
        ("contains", "p.a contains {1}"),
        ("contains", "p.a\ncontains {1}"),
        ("in", "p := 1 in {2}"),
        ("in", "p := 1\n\tin {2}"),
        ("in", "p { some x in [1] }"),
        ("in", "import future.keywords.if\np if input.a in {2}"),
        ("every", "import future.keywords.in\np { every x in [1] { x } }"),
    ];
    for (word, rules) in rows {
        let said = read(&format!("q {{ false }}\n{rules}")).unwrap_err();
        assert!(
            said.contains(": line 2: a rule needs `if` before its body (the module is Rego v1"),
            "{rules}: {said}"
        );
        assert!(
            said.ends_with(&format!("without `import future.keywords.{word}`)")) || rules.ends_with(word),
            "{said}"
        );
    }
}

#[test]
fn an_import_of_rego_makes_a_module_v1_wherever_it_stands() {
    for rules in ["import rego.v1\np { true }", "\np { true }\nimport rego.v1", "import rego.v2\np { true }"]
    {
        assert_eq!(
            read(rules).unwrap_err(),
            "cannot parse the module: line 3: a rule needs `if` before its body"
        );
    }
}

#[test]
fn each_file_has_its_version_and_is_named_in_a_refusal() {
    let joined = |library: &str| {
        let files = [("old.rego", "package router\noutput = {} { true }"), ("new.rego", library)];
        join_files(&files.map(|(name, text)| (name.to_owned(), text.to_owned()))).unwrap()
    };
    let modules = parser::parse(&joined("package lib\np := 1 if q\nq if true"), &ROUTERS).unwrap();
    assert_eq!(modules.iter().map(|module| module.is_v1).collect::<Vec<_>>(), [false, true]);
    assert_eq!(
        refusal(&joined("package lib\np := 1 if { q }\nq { true }")),
        "cannot parse the module: line 3 of new.rego: a rule needs `if` before its body (the module is Rego v1, because \
         line 2 of new.rego uses `if` without `import future.keywords.if`)"
    );
}

#[test]
fn a_condition_never_becomes_a_rule() {
    let rows = [
        "p := 1 iff { q }",
        "p := 1 IF { q }",
        "p := 1 when(q) { q }",
        "p := 1 only if { q }",
        "p := 1 contains if { q }",
        "p := 1 if := q",
        "p := 1 f(q)",
        "p := 1\n\tf(q)",
        "p := 1\nf(input.a)",
        "p := 1\nf(input)",
        "p := 1 if q else := 2 else if r",
        "p := 1 if q else := r in { s } else := 3",
        "p := 1 { q } else := f(2) else { r }",
        "p := 1 input.a",
        "p := 1\n\tinput.a = 2",
        "p := 1 lower(input.a) = \"a\"",
        "p := 1\nstartswith(input.a, \"a\")",
        "p := input.a in[\"a\"]",
        "p if q; f(r)",
        "p if q; role = \"admin\"",
        "p if\n\tq\n\tf(r)",
        "p if\n\tq\n\trole = \"admin\"",
        "p if\n\tq\n\tname := input.b",
        "p if { input.role: \"admin\" }",
        "p { q } and { r }",
        "p { q }\nand { r }",
        "p if q or(r)",
    ];
    for rules in rows {
        for imports in ["", "import rego.v1", "import future.keywords.if"] {
            let said = read(&format!("{imports}\n{rules}")).expect_err(rules);
            assert!(said.contains("line "), "{said}");
        }
    }
}

#[test]
fn what_was_written_as_v0_stays_v0() {
    let rows = [
        (1, "p { contains(input.in, input.if.every) }"),
        (1, "p { in := 1; every := 2; if := 3\nin < every\nif }"),
        (2, "a = 1\ncontains(items, item) { items[_] = item }"),
        (2, "a = 1\ncontains[x] { x := 1 }"),
        (2, "a = 1\nin(item, items) { items[_] = item }"),
        (3, "a = 1\nin(item) { item }\np { in(a) }"),
        (3, "a = 1\nif { a }\np { if }"),
        (4, "a = 1\nif = 2\nin := 3\nevery { a }"),
        (3, "a = 1\nand { a }\nor(x, y) { x }"),
        (2, "s[\"a\"]\n\ts[\"b\"]"),
        (2, "\ta = 1\n\ts[\"b\"]"),
        (4, "default p = false p { q } a = 1 q { a }"),
        (4, "a = 1; b = 2; in = 3; c { a }"),
        (2, "a = 1\nin[x] { x := a }"),
        (1, "p = 1 { q } else = data.a else = 2"),
        (2, "import future.keywords.if\np = 1 if { q }\nq { true }"),
        (2, "import future.keywords\np contains x if { some x in q }\nq[1] { true }"),
        (1, "import future.keywords.every\np { every x in [1] { x } }"),
        (2, "f(\"a\")\np = any([f(\"a\")])"),
    ];
    for (count, rules) in rows {
        assert_eq!(read(rules), Ok((false, count)), "{rules}");
    }
}

#[test]
fn a_function_needs_no_body() {
    assert_eq!(read("f(\"GET\")\nf([_, 1])\np if f(input.method)\na.g(_, 1)\nq := 1"), Ok((true, 5)));
    assert_eq!(read("import rego.v1\np := 1\nf(1) # one\n\nf(2)\n"), Ok((true, 3)));
}

#[test]
fn a_policy_without_one_of_its_keywords_is_refused_or_keeps_its_rules() {
    let policies = [
        include_str!("../../../../../../policies/authz.rego"),
        include_str!("../../../../../../policies/admission.rego"),
        include_str!("../../../../../../policies/sidecar.rego"),
    ];
    let shape = |text: &str| {
        let rules = parser::parse(text, &ROUTERS).ok()?.into_iter().flat_map(|module| module.rules);
        let statements =
            |rule: &ast::Rule| rule.branches.iter().map(|branch| branch.body.len()).collect::<Vec<_>>();
        Some(rules.map(|rule| (rule.line, rule.contains, statements(&rule))).collect::<Vec<_>>())
    };
    for policy in policies.map(|policy| policy.replace("import rego.v1", "")) {
        let meant = shape(&policy).unwrap();
        for word in [" if ", " contains ", " in "] {
            for (place, _) in policy.match_indices(word) {
                let mutant = format!("{} {}", &policy[..place], &policy[place + word.len()..]);
                assert!(shape(&mutant).is_none_or(|read| read == meant), "{mutant}");
            }
        }
    }
}
