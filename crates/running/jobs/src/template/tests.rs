//! The forms of templates that jobs use, and what happens to the others.

use std::collections::BTreeMap;

use super::{Values, render, render_files};

fn values() -> Values {
    let values = [
        ("DSTART", "2021-02-10T10:00:00+00:00"),
        ("DEND", "2021-02-11T10:00:00Z"),
        ("GLOBAL__BUCKET", "gs://some_folder"),
        ("TASK__LIMIT", "10"),
    ];
    values.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

#[test]
fn values_are_rendered_as_by_go() {
    let table = [
        (
            "t > {{.DSTART}} AND t <= {{ .DEND }}",
            "t > 2021-02-10T10:00:00+00:00 AND t <= 2021-02-11T10:00:00Z",
        ),
        ("t > {{ .DSTART|Date }} AND t <= {{ Date .DEND }}", "t > 2021-02-10 AND t <= 2021-02-11"),
        ("  {{.GLOBAL__BUCKET}}/{{ .TASK__LIMIT }} \n", "gs://some_folder/10"),
        ("no .DSTART here", "no .DSTART here"),
        ("{{ $day := .DSTART | Date -}}  {{ $day }}", "2021-02-10"),
        (r#"{{ if eq .TASK__LIMIT "10" }}ten{{ else }}other{{ end }}"#, "ten"),
        (r#"{{ range splitList "," "a,b" }}<{{ . }}>{{ end }}"#, "<a><b>"),
        (r#"{{ .GLOBAL__BUCKET | trimPrefix "gs://" | upper | quote }}"#, "\"SOME_FOLDER\""),
        (r#"{{ "" | default "x" }}{{ trunc 3 "abcdef" }}{{ replace "a" "b" "aa" }}"#, "xabcbb"),
        (r#"{{ date "20060102" (date_modify "48h" (toDate "2006-01-02" (Date .DEND))) }}"#, "20210213"),
        (
            r#"{{ toDate "02.01.06 15:04 -07" "01.03.21 01:00 +07" | date_modify "-1.5h" }}"#,
            "2021-02-28 23:30:00 +0700 +0700",
        ),
        (r#"{{ toDate "2006" "1971" | unixEpoch }} {{ date "Jan _2, 3pm" .DEND }}"#, "31536000 Feb 11, 10am"),
        (
            r#"{{ dateFromStr "0" "" .DEND }} {{ dateFrom "1" "-2" (toDate "2006-01-02" "2021-01-31") }}"#,
            "2021-01-31 2020-11-01 00:00:00 +0000 UTC",
        ),
        (r#"{{ list "a" .TASK__LIMIT | join "_" }} {{ trunc -1 "ab" }}"#, "a_10 ab"),
    ];
    for (template, expected) in table {
        assert_eq!(render(template, &values()), Ok(expected.to_owned()), "{template}");
    }
}

#[test]
fn a_missing_value_is_an_error_that_names_it() {
    assert_eq!(render("{{ .DSTAR }}", &values()).unwrap_err(), "there is no value called \"DSTAR\"");
    assert!(render("{{ .DSTART", &values()).unwrap_err().contains("unclosed"));
    assert!(render("{{ getenv \"HOME\" }}", &values()).unwrap_err().contains("getenv"));
}

#[test]
fn a_template_cannot_grow_without_limit() {
    let doubling =
        format!("{{{{ $x := \"0123456789\" }}}}{}{{{{ $x }}}}", "{{ $x = replace \"0\" $x $x }}".repeat(40));
    assert!(render(&doubling, &values()).unwrap_err().contains("more than"));
    let endless = "{{ define \"x\" }}{{ template \"x\" }}{{ end }}{{ template \"x\" }}";
    assert!(render(endless, &values()).unwrap_err().contains("recursion"));
    assert!(render("{{ range 1000000 }}{{ end }}", &values()).is_err());
}

fn files(files: &[(&str, &str)]) -> Result<BTreeMap<String, String>, String> {
    let files = files.iter().map(|(name, content)| ((*name).to_owned(), (*content).to_owned()));
    render_files(&files.collect(), &values())
}

#[test]
fn files_include_each_other() {
    let rendered = files(&[
        ("query.sql", "{{ template \"part.tmpl\" \"d\" }} and {{ template \"name\" }}\n"),
        ("part.tmpl", "declare {{ . }};"),
        ("names.gtpl", "{{- define \"name\" -}} Adam {{- end }}"),
        ("context.sql", "{{$c := dict \"some\" \"hello\" \"root\" .}}\n{{- template \"context.tpl\" $c}}"),
        ("context.tpl", "{{ .some }} {{ .root.DSTART | Date }}"),
        ("other.j2", "{% for x in y %}{{ x }}{% endfor %}"),
        ("empty", ""),
    ])
    .unwrap();
    assert_eq!(rendered["query.sql"], "declare d; and Adam\n");
    assert_eq!(rendered["context.sql"], "hello 2021-02-10");
    assert_eq!(rendered["other.j2"], "{% for x in y %}{{ x }}{% endfor %}");
    assert_eq!(rendered["part.tmpl"], "declare {{ . }};");
    assert_eq!(rendered["empty"], "");
}

#[test]
fn a_file_that_cannot_be_rendered_is_named() {
    assert!(files(&[("query.sql", "ok\n{{ .NO }}")]).unwrap_err().starts_with("query.sql: "));
    assert!(files(&[("query.sql", "{{ nonsense }}")]).unwrap_err().contains("query.sql"));
}

#[test]
fn an_end_that_closes_nothing_does_not_cut_the_text_short() {
    for stray in ["end", "else", "- end -", "else if true"] {
        let text = format!("delete from t\n{{{{ if true }}}}\n{{{{ end }}}}{{{{{stray}}}}}\nwhere old");
        let error = super::render(&text, &super::Values::new()).unwrap_err();
        assert!(error.contains("value:3: an `end`"), "{stray}: {error}");
    }
}
