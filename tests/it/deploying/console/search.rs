//! The search, through the command line and the API of a private core.

use gossamer_tests::site::Site;
use serde_json::json;

use super::{CURL, HOST, LOOPBACK, apply, core, site};

const RULES: &str = "rules = [
    { name = 'public', principals = ['anonymous'], repositories = ['*/public'], actions = ['pull'] },
    { name = 'ci', principals = ['robot/ci'], repositories = ['**'], actions = ['pull'] },
]";

/// The lines of the table, without digests.
fn found(site: &Site, words: &str) -> Vec<String> {
    let table = site.run(HOST, &format!("gossamer search {words}"));
    let cells = |line: &str| {
        line.split_whitespace().filter(|cell| !cell.starts_with("sha256:")).collect::<Vec<_>>().join(" ")
    };
    table.lines().skip(1).map(cells).collect()
}

#[test]
fn names_and_digests_are_found_at_once_and_only_within_the_rights() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let _core = core(&site, HOST, LOOPBACK);
    apply(&site, &[], RULES);
    site.run(HOST, "gossamer token create --plugin static >static.token");
    let _plugin = site.start(
        HOST,
        "static.log",
        "exec gossamer plugin run static --data static --join-file static.token",
    );
    site.until_instances(HOST, "static", 1);
    site.write("files/Ärger.txt", "one");
    site.write("files/bill\u{202e}fdp.exe", "two");
    site.write("index.json", r#"{"schemaVersion":2,"manifests":[]}"#);
    let push = |references: &str| {
        let media_type = "Content-Type: application/vnd.oci.image.index.v1+json";
        site.run(HOST, &format!("{CURL} -H '{media_type}' -T index.json '127.0.0.1:5000/v2/{references}'"))
    };
    site.run(HOST, "gossamer push static --repo docs files");
    push(&format!("team/app/manifests/{{1.2,1.2.3,11.2,sha256-{}.sig}}", "a".repeat(64)));
    push("team/public/manifests/1.2.4");

    assert_eq!(
        found(&site, "127.0.0.1:5000/team/app:1.2"),
        ["tag team/app 1.2", "tag team/app 1.2.3", "tag team/app 11.2"]
    );
    assert_eq!(found(&site, "DOCS"), ["repository static/docs"]);
    for words in
        ["docs äRGER", "$(printf one | sha256sum | cut -c-8)", "sha256:$(printf one | sha256sum | cut -c-64)"]
    {
        assert_eq!(found(&site, words), ["file static/docs Ärger.txt"]);
    }
    for words in ["sig", "files", "%", "$(printf Ärger.txt | md5sum | cut -c-32)"] {
        assert_eq!(found(&site, words), [""; 0]);
    }
    assert_eq!(found(&site, "bill"), ["file static/docs bill<U+202E>fdp.exe"]);
    assert!(site.run(HOST, "gossamer search bill --output json").contains(r"bill\u202efdp.exe"));
    assert!(site.fails(HOST, "gossamer search a --limit 501").contains("from 1 to 500"));

    site.run(HOST, "gossamer access-token create one --robot ci --repositories team/public >scoped.token");
    let first = |client: &str, words: &str| {
        let url = format!("127.0.0.1:5000/api/v1/search?limit=1&words={words}");
        site.json(HOST, &format!("{client} \"{url}\" | jq '[.matches[].repository, .cut, .is_incomplete]'"))
    };
    for words in ["1.2", "$(sha256sum index.json | cut -c-12)"] {
        assert_eq!(first(CURL, words), json!(["team/app", ["tag"], false]));
        for client in ["curl -s", "curl -s --oauth2-bearer $(cat scoped.token)"] {
            assert_eq!(first(client, words), json!(["team/public", [], false]));
            assert_eq!(first(client, "app"), json!([[], false]));
        }
    }

    site.run(HOST, &format!("{CURL} -X DELETE 127.0.0.1:5000/v2/team/app/manifests/1.2.3"));
    assert_eq!(found(&site, "app 1.2"), ["tag team/app 1.2", "tag team/app 11.2"]);
    site.run(HOST, &format!("{CURL} -X DELETE 127.0.0.1:5000/api/v1/repositories/team/app"));
    assert_eq!(found(&site, "team"), ["repository team/public"]);
    push("team/app/manifests/1.2.5");
    assert_eq!(found(&site, "app 1.2"), ["tag team/app 1.2.5"]);
    push("team/app/manifests/2.0.0_b5");
    assert_eq!(found(&site, "app:2.0.0+b5"), ["tag team/app 2.0.0_b5"]);
}

#[test]
fn a_failing_access_policy_gives_no_complete_answer() {
    let Some(site) = site(&[HOST], &[]) else { return };
    // Two values for one rule are an error.
    site.write(
        "authz.rego",
        r#"package authz
import rego.v1
output := {"action": "forward"}
output := {"action": "deny"} if [input.access.principal.kind, input.access.repository] == ["anonymous", "team/b"]"#,
    );
    let _core = core(&site, HOST, &format!("{LOOPBACK}access.policy = 'authz.rego'"));
    site.write("index.json", r#"{"schemaVersion":2,"manifests":[]}"#);
    let media_type = "Content-Type: application/vnd.oci.image.index.v1+json";
    site.run(
        HOST,
        &format!("{CURL} -H '{media_type}' -T index.json '127.0.0.1:5000/v2/team/{{a,b}}/manifests/1'"),
    );
    for (call, shown) in [
        ("search?words=team", ".matches[].repository, .is_incomplete"),
        ("content/repositories", ".repositories[].repository, .is_partial"),
    ] {
        let answer = site.json(HOST, &format!("curl -fsS 127.0.0.1:5000/api/v1/{call} | jq '[{shown}]'"));
        assert_eq!(answer, json!(["team/a", true]), "{call}");
    }
}
