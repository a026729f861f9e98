//! Which routes never match: by example, and compared with what the matcher does with every short path.

use serde_json::json;

use super::*;
use crate::Input;
use crate::routes::Written;

fn read(routes: &[Value]) -> Result<Routes, String> {
    Written { routes: routes.to_vec(), line: 1, refusals: None, presentation: None }.try_into()
}

fn file(path: &str) -> Value {
    json!({"path": path, "action": "file"})
}

fn file_in_part(path: &str, part: &str) -> Value {
    json!({"path": path, "action": "file", "part": part})
}

/// `methods` are separated by spaces.
fn forward(methods: &str, path: &str) -> Value {
    let methods: Vec<_> = methods.split(' ').collect();
    json!({"path": path, "action": "forward", "methods": methods, "right": "pull"})
}

fn output(path: &str) -> Value {
    json!({"path": path, "action": "output"})
}

/// Asserts that only the last route is dead, and who takes its requests.
#[track_caller]
fn assert_dead(routes: &[Value], takers: &[usize]) {
    let expected = Dead { position: routes.len() - 1, takers: takers.iter().copied().collect() };
    assert_eq!(read(routes).unwrap().dead(), [expected]);
}

#[track_caller]
fn assert_alive(routes: &[Value]) {
    assert_eq!(read(routes).unwrap().dead_routes(), Vec::<String>::new());
}

#[test]
fn a_route_after_a_wider_one_is_named_with_it() {
    let wide = file("/{repository}/{name+}");
    let narrow = forward("GET HEAD", "/{repository}/index.json");
    assert_alive(&[narrow.clone(), wide.clone()]);
    let expected = "gossamer_routes[1] (GET, HEAD /{repository}/index.json) never matches, because the earlier \
                    gossamer_routes[0] (GET, HEAD /{repository}/{name+}) takes its requests";
    assert_eq!(read(&[wide, narrow]).unwrap().dead_routes(), [expected]);
}

#[test]
fn one_earlier_route_can_take_all_requests() {
    let files = file("/{repository}/{name+}");
    assert_dead(&[files.clone(), files.clone()], &[0]);
    assert_dead(&[files.clone(), forward("HEAD", "/{repository}/simple/{project}")], &[0]);
    assert_dead(&[files.clone(), file("/{repository}/{name*}")], &[0]);
    assert_dead(&[output("/{rest*}"), forward("PATCH", "/")], &[0]);
    assert_dead(&[output("/{a}/{b}.gz"), output("/{repository}/v{b}.tar.gz")], &[0]);
    assert_dead(&[file("/{repository+}/file/{name+}"), file("/{repository}/file/{name}")], &[0]);
    // What a route does about a missing file is no reason to try the next route.
    let passing_on = json!({"path": "/{repository}/{name+}", "action": "file", "else": "output"});
    assert_dead(&[passing_on, files], &[0]);
}

#[test]
fn several_earlier_routes_can_take_them_together() {
    let path = "/{repository}/{name}";
    let store = json!({"path": path, "action": "store", "then": "forward"});
    assert_dead(&[file(path), forward("DELETE", path), store.clone(), forward("HEAD PUT", path)], &[0, 2]);
    assert_alive(&[file(path), store, forward("HEAD PUT POST", path)]);
    assert_dead(&[output("/{a}"), output("/{a}/{b+}"), output("/{c+}")], &[0, 1]);
    assert_alive(&[output("/{a}"), output("/{a}/{b}/{c+}"), output("/{d+}")]);
}

#[test]
fn a_route_lives_on_what_the_earlier_ones_do_not_match() {
    assert_alive(&[forward("GET", "/{repository}/{name}"), file("/{repository}/{name}")]);
    assert_alive(&[output("/{repository}/{name+}"), output("/{repository}/{rest*}")]);
    assert_alive(&[file("/{repository}/{name*}"), forward("GET", "/{repository}/")]);
    assert_alive(&[output("/{repository}/x"), output("/{anything}/x")]);
    assert_alive(&[output("/{repository}/x"), output("/Upper/x")]);
    assert_alive(&[output("/{repository}/x"), output("/{repository+}/x")]);
    assert_alive(&[output("/0{a}"), output("/{a}1"), output("/a"), output("/{repository}")]);
    assert_alive(&[output(&format!("/{LETTERS}")), output("/0{a}"), output("/{repository}")]);
    // A name with a dot is no part.
    let path = "/{repository}/{project}/{name}";
    assert_alive(&[file_in_part(path, "{project}"), file(path)]);
    assert_dead(&[file(path), file_in_part(path, "{project}")], &[0]);
}

#[test]
fn a_path_that_no_request_has_is_dead_by_itself() {
    assert_dead(&[output("/a\0b")], &[]);
    assert_dead(&[file_in_part("/{repository}/{name}", &"p".repeat(250))], &[]);
    assert_alive(&[file_in_part("/{repository}/{name}", &"p".repeat(241))]);
    let web_login = forward("POST", "/{repository}/-/v1/login");
    let login = json!({"path": "/{repository}/user", "action": "login"});
    assert_dead(&[login, web_login.clone()], &[]);
    assert_alive(&[web_login]);
}

#[test]
fn a_search_that_is_cut_short_reports_only_what_it_has_finished() {
    let long = output(&"/a".repeat(32));
    let wide = output("/{a+}/b/{rest*}");
    let mut routes = vec![long.clone(), long];
    routes.extend(vec![wide; 62]);
    let dead: Vec<_> = read(&routes).unwrap().dead().iter().map(|dead| dead.position).collect();
    assert!(dead.contains(&1) && !dead.contains(&2) && !dead.contains(&63), "{dead:?}");
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }

    fn pick(&mut self, texts: &[&'static str]) -> &'static str {
        texts[self.below(texts.len())]
    }

    /// A route of up to three segments, which may be invalid.
    fn route(&mut self) -> Value {
        let first = self.pick(&["/{repository}", "/{repository}", "/{repository+}", "/{x}", "/a"]);
        let second = self.pick(&["", "/", "/a", "/{name}", "/{name+}", "/{name*}", "/{name}.z"]);
        let third = self.pick(&["", "", "", "/", "/a", "/{y}", "/{y*}"]);
        let path = [first, second, third].concat();
        match self.below(5) {
            0 => file(&path),
            1 => file_in_part(&path, "{name}"),
            2 => forward("GET", &path),
            3 => forward("HEAD", &path),
            _ => forward("GET HEAD", &path),
        }
    }
}

/// Every request of up to four segments, each of a kind that the random routes tell apart.
fn all_requests() -> Vec<Input> {
    let mut paths = vec!["/artifacts/notes".to_owned()];
    let mut longest = paths.clone();
    for _ in 0..4 {
        let mut longer = Vec::new();
        for path in &longest {
            longer.extend(["a", "", "g", "g.g", "G", "g.z", "G.z"].map(|last| format!("{path}/{last}")));
        }
        paths.extend(longer.iter().cloned());
        longest = longer;
    }
    paths.iter().flat_map(|path| ["GET", "HEAD"].map(|method| Input::new(method, path))).collect()
}

#[test]
fn a_route_is_reported_exactly_if_the_matcher_gives_it_no_request() {
    let seed: u64 = std::env::var("GOSSAMER_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = Random(seed);
    let requests = all_requests();
    let mut reported = 0;
    for _ in 0..40 {
        let any = std::iter::repeat_with(|| random.route());
        let written: Vec<_> = any.filter(|route| read(std::slice::from_ref(route)).is_ok()).take(6).collect();
        let routes = read(&written).unwrap();
        let matched: BTreeSet<_> =
            requests.iter().filter_map(|input| routes.find(input)).map(|found| found.position).collect();
        let expected: Vec<_> = (0..written.len()).filter(|position| !matched.contains(position)).collect();
        let dead: Vec<_> = routes.dead().iter().map(|dead| dead.position).collect();
        assert_eq!(dead, expected, "seed {seed}: {}", json!(written));
        reported += dead.len();
    }
    assert!(reported >= 10, "seed {seed}: only {reported} routes were dead");
}
