//! Tests of templates, and of what is refused in a route.

use proptest::prelude::*;
use serde_json::json;

use super::*;

fn routes(routes: &Value) -> Result<Routes, String> {
    Written { routes: routes.as_array().unwrap().clone(), line: 1, refusals: None, presentation: None }
        .try_into()
}

fn values(template: &str, path: &str) -> Option<String> {
    let values = PathTemplate::parse(template).unwrap().values(&RequestPath::new(path.strip_prefix('/')))?;
    Some(values[..template.matches('{').count()].join(" "))
}

#[test]
fn a_path_gives_each_variable_as_little_as_lets_the_rest_match() {
    for (template, path, expected) in [
        ("/{repository+}/file/{name+}", "/a/b/file/c/file/d", Some("a/b c/file/d")),
        ("/{repository+}/file/{name+}", "/file/file/file", Some("file file")),
        ("/{repository+}/file/{name+}", "/a/file/", None),
        ("/{repository+}/file/{name+}", "/a/file/b//c", None),
        ("/{repository+}/file/{name+}", "/A/file/b", None),
        ("/{repository+}/file/{name+}", "/a--b/file/c", None),
        ("/{repository+}/repo/{stem}.rpm", "/a/repo/b/repo/c.rpm", Some("a/repo/b c")),
        ("/{repository+}/repo/{stem}.rpm", "/a/repo/.rpm", None),
        ("/v{version}/", "/v1/", Some("1")),
        ("/v{version}/", "/v1", None),
        ("/{repository}/{rest*}", "/a", Some("a ")),
        ("/{repository}/{rest*}", "/a//b/", Some("a /b/")),
        ("/{rest*}", "", Some("")),
        ("/", "/", Some("")),
        ("/", "", None),
    ] {
        assert_eq!(values(template, path).as_deref(), expected, "{template} {path}");
    }
}

#[test]
fn a_mistake_in_a_route_is_named_with_its_position() {
    let file = json!({"path": "/{repository}/{name+}", "action": "file"});
    for (change, cause) in [
        (json!({"path": "/artifacts/notes/{repository}/{name}"}), "leave out /artifacts/PLUGIN"),
        (json!({"path": "{repository}/{name}"}), "start with a slash"),
        (json!({"path": "/{repository}/{name"}), "not paired"),
        (json!({"path": "/{repository}/{name}-{version}"}), "one variable"),
        (json!({"path": "/{repository}/{name+}.tgz"}), "nothing beside"),
        (json!({"path": "/{repository}/{rest*}/{name}"}), "only the last"),
        (json!({"path": "/{repository+}/{a+}/{name+}"}), "two of them"),
        (json!({"path": "/{repository}/{name}/{name}"}), "name of its own"),
        (json!({"path": "/{repository}/get?a=b/{name}"}), "no path has"),
        (json!({"path": "/{repository}/{name}?a=b"}), "no path has"),
        (json!({"path": "/{name}"}), "{repository}"),
        (json!({"path": "/{repository}/{file}"}), "no {name}"),
        (json!({"name": "{other}"}), "no {other}"),
        (json!({"name": "/{name}"}), "a file name has"),
        (json!({"part": "gossamer.snapshot"}), "joined by hyphens"),
        (json!({"methods": ["PUT"]}), "GET, HEAD"),
        (json!({"methods": ["get"]}), "GET, HEAD"),
        (json!({"methods": []}), "one or more"),
        (json!({"right": "push"}), "always needs \"pull\""),
        (json!({"right": ["pull", "push"]}), "nothing else"),
        (json!({"right": "read"}), "unknown variant `read`"),
        (json!({"else": "redirect"}), "else: unknown variant"),
        (json!({"cache_control": "a\nb"}), "visible ASCII"),
        (json!({"bytes_max": 1}), "\"bytes_max\" has no effect"),
        (json!({"action": "serve"}), "none of file"),
        (json!({"action": "forward"}), "name the right"),
        (json!({"action": "forward", "right": "pull"}), "\"methods\" is missing"),
        (json!({"path": "/a".repeat(33)}), "at most 32 segments"),
        (json!({"action": "output", "right": "pull"}), "\"right\" has no effect"),
        (json!({"action": "store"}), "\"then\" is missing"),
        (json!({"action": "store", "then": "commit"}), "\"artifact_type\" is missing"),
        (json!({"action": "store", "then": "forward", "artifact_type": "a/b"}), "has no effect"),
        (json!({"action": "store", "then": "forward", "right": "pull"}), "always needs \"push\""),
        (json!({"action": "store", "then": "forward", "bytes_max": -1}), "bytes_max: "),
    ] {
        let mut wrong = file.clone();
        wrong.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let said = routes(&json!([file, wrong])).expect_err(cause);
        assert!(said.starts_with("gossamer_routes[1]: ") && said.contains(cause), "{cause}: {said}");
    }
    assert!(routes(&vec![file; 65].into()).unwrap_err().contains("at most 64"));
}

#[test]
fn only_a_route_that_forwards_says_what_the_request_needs() {
    let routes = routes(&json!([
        {"path": "/{repository}/search", "methods": ["POST"], "action": "forward", "right": "pull"},
        {"path": "/{repository}/own/{name+}", "action": "file", "else": "output"},
        {"path": "/{repository}/{name+}", "action": "file", "else": "forward"},
        {"path": "/{repository}/{name+}", "action": "store", "then": "forward", "right": ["update", "push"]},
    ]))
    .unwrap();
    let ask = |method, path: &str| routes.forwarding(&Input::new(method, format!("/artifacts/notes/{path}")));
    let needs = |rights: &[Right]| Some(Forwarding { rights: rights.to_vec(), upload: None });
    assert_eq!(ask("POST", "a/search"), needs(&[Right::Pull]));
    assert_eq!(ask("GET", "a/b"), needs(&[Right::Pull]));
    assert_eq!((ask("GET", "a/own/b"), ask("DELETE", "a/b"), ask("PUT", "a/\u{1}")), (None, None, None));
    let Forwarding { rights, upload } = ask("PUT", "a/b/c").unwrap();
    let location = upload.unwrap().location;
    assert_eq!(
        (rights, location.repository.as_str()),
        (vec![Right::Push, Right::Update], "artifacts/notes/a/files")
    );
    assert_eq!(location.file().unwrap().0, Naming::Sha256.tag("b/c"));
}

#[test]
fn logins_and_logouts_are_never_forwarded() {
    let read = routes(&json!([
        {"path": "/{repository}/user:{user}", "action": "login"},
        {"path": "/{repository}/token/{token}", "action": "logout"},
    ]))
    .unwrap();
    for (method, path, call) in [
        ("PUT", "a/user:ann", Some(TokenCall::Login("artifacts/npm/a".parse().unwrap()))),
        ("DELETE", "a/token/secret", Some(TokenCall::Logout)),
        ("POST", "a/-/v1/login", Some(TokenCall::WebLogin)),
        ("GET", "a/user:ann", None),
    ] {
        let input = Input::new(method, format!("/artifacts/npm/{path}"));
        assert_eq!((read.token_call(&input), read.forwarding(&input)), (call, None));
    }
    for (route, why) in [
        (json!({"path": "/user", "action": "login"}), "{repository}"),
        (json!({"path": "/{repository}", "action": "login", "right": "pull"}), "no effect"),
        (json!({"path": "/{token}/end", "action": "logout"}), "last segment"),
        (json!({"path": "/{token}", "action": "logout", "methods": ["GET"]}), "DELETE"),
    ] {
        assert!(routes(&json!([route])).unwrap_err().contains(why), "{why}");
    }
}

#[test]
fn a_reason_stays_text_in_the_body_of_a_refusal() {
    let read = |written| Routes::default().with_refusals(Some(written));
    let routes = read(json!({"body": {"errors": [{"detail": "{reason}"}]}, "challenge": null})).unwrap();
    let reason = "\"a\"\n{reason}";
    assert_eq!(routes.refusals().unwrap().json(reason), Some(json!({"errors": [{"detail": reason}]})));
    assert_eq!(serde_json::from_value::<Routes>(json!(routes)).unwrap(), routes);
    for (written, why) in [
        (json!({"body": {"error": "no"}}), "must have {reason}"),
        (json!({"challenge": "a\r\nb: c"}), "visible ASCII"),
        (json!({"error": "{reason}"}), "unknown field"),
        (json!([]), "an object"),
    ] {
        assert!(read(written).unwrap_err().contains(why), "{why}");
    }
}

proptest! {
    #[test]
    fn a_template_matches_like_the_regular_expression_that_it_stands_for(path in "(/(a|file|B|a-b|x\\.rpm|)){0,7}") {
        let words = "[a-z0-9]+(?:[._-][a-z0-9]+)*";
        for (template, pattern) in [
            ("/{repository+}/file/{name+}", format!("^/({words}(?:/{words})*?)/file/([^/]+(?:/[^/]+)*)$")),
            ("/{any+}/{stem}.rpm", r"^/([^/]+(?:/[^/]+)*?)/([^/]+)\.rpm$".to_owned()),
        ] {
            let regex = regex_automata::meta::Regex::new(&pattern).unwrap();
            let mut found = regex.create_captures();
            regex.captures(&path, &mut found);
            let group = |number| &path[found.get_group(number).unwrap().range()];
            let expected = found.is_match().then(|| format!("{} {}", group(1), group(2)));
            prop_assert_eq!(values(template, &path), expected, "{} {}", template, &path);
        }
    }

    #[test]
    fn any_template_is_refused_or_matches_its_sample(text in "(/(a|\\{[abc][+*]?\\}|x\\{d\\}|[{}]|)){1,5}") {
        if let Ok(template) = PathTemplate::parse(&text) {
            prop_assert!(template.values(&RequestPath::new(template.sample().strip_prefix('/'))).is_some());
        }
    }
}
