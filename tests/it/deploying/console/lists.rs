//! The lists of repositories, tags, packages and files, as a visitor and a user see them.

use gossamer_tests::python::Distribution;
use gossamer_tests::site::Site;
use serde_json::{Value, json};

use super::super::browser::Browser;
use super::super::{CURL, LOOPBACK, apply, core, site};
use super::HOST;

const RULES: &str = "[[rules]]
name = 'public'
principals = ['anonymous']
actions = ['pull']
repositories = ['public/**', 'artifacts/static/docs/*', 'artifacts/go/**', 'artifacts/cargo/**', 'artifacts/pypi/**']";

const ADMISSION: &str = r#"package admission
default output := {"action": "forward"}
output := {"action": "deny", "reason": "it is too large"} if {
    input.access.action == "pull"
    input.access.artifact.size > 100000
}"#;

/// More tags than one read of the catalog has, the last on a signed index of two platforms.
const IMAGES: &str = r#"
o() { oras "$@" --plain-http -u admin --password-stdin <admin.token; }
app=127.0.0.1:5000/public/app
for cpu in amd64 arm64; do
    echo $cpu >layer; echo "{\"os\":\"linux\",\"architecture\":\"$cpu\"}" >config
    o push $app:$cpu --config config:application/vnd.oci.image.config.v1+json layer
    o manifest fetch --descriptor $app:$cpu | jq --slurpfile config config '.platform = $config[0]' >>children
done
o manifest fetch $app:amd64 -o manifest
curl -fsS -Z --parallel-max 16 -u admin:$(cat admin.token) -X PUT --data-binary @manifest \
    -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' '127.0.0.1:5000/v2/public/app/manifests/build-[1-1010]'
jq -s '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: .}' children >index
o manifest push $app:build-1011 index
o push $app:sha256-$(sha256sum index | cut -c-64).sig layer
jq . manifest >untagged; o manifest push $app untagged
o push 127.0.0.1:5000/secret/app:1 layer"#;

const FILES: &str = "
mkdir -p site/manual/en module; echo a >site/index.html; echo b >site/manual/en/a.txt; echo c >site/manual/b.txt
gossamer push static --repo docs site; gossamer push static --repo docs/secret layer
echo 'module example.org/lib' >module/go.mod
for version in v1.10.0 v1.9.0 v1.8.0; do gossamer push go --repo main --version $version module; done
gossamer package delete go/main example.org/lib@v1.8.0";

fn visit(site: &Site, call: &str) -> Value {
    site.json(HOST, &format!("curl -sS '127.0.0.1:5000/api/v1/content/{call}'"))
}

fn column(rows: &Value, key: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[key].clone()).collect()
}

fn through_the_api(site: &Site) {
    let repositories =
        |query| column(&visit(site, &format!("repositories?{query}"))["repositories"], "repository");
    assert_eq!(repositories(""), json!(["artifacts/go/main", "artifacts/static/docs", "public/app"]));
    assert_eq!(repositories("filter=secret"), json!([]));
    let all = site
        .json(HOST, &format!("{CURL} '127.0.0.1:5000/api/v1/content/repositories?filter=SECRET&sort=name'"));
    assert_eq!(
        column(&all["repositories"], "repository"),
        json!(["secret/app", "artifacts/static/docs/secret"])
    );

    let entries = |query: &str| visit(site, &format!("entries?repository={query}"));
    for (query, expected) in [
        ("public/app&view=tags&filter=build-101&sort=name", json!(["build-101", "build-1010", "build-1011"])),
        ("artifacts/static/docs&view=files", json!(["manual/", "index.html"])),
        ("artifacts/static/docs/files&view=files&directory=manual", json!(["manual/en/", "manual/b.txt"])),
        ("artifacts/go/main&view=packages", json!(["example.org/lib"])),
        ("artifacts/go/main&view=packages&package=example.org/lib", json!(["v1.9.0", "v1.10.0"])),
        (
            "artifacts/go/main&view=packages&package=example.org/lib&sort=version",
            json!(["v1.10.0", "v1.9.0"]),
        ),
    ] {
        assert_eq!(column(&entries(query)["entries"], "name"), expected, "{query}");
    }
    for (query, status) in [
        ("secret/app&view=tags", 401),
        ("secret/none&view=tags", 401),
        ("artifacts/static/docs/secret/files&view=files", 401),
        ("artifacts/static/docs/secret&view=files", 404),
        ("public/none&view=tags", 404),
        ("public/app&view=tags&sort=largest", 400),
        ("public/app&view=tags&package=a", 400),
        ("public/app&view=tags&offset=18446744073709551615", 400),
    ] {
        assert_eq!(entries(query)["status"], status, "{query}");
    }
}

fn a_refused_tag_is_not_offered(browser: &Browser<'_>) {
    browser.site.run(HOST, "cd module; oras push --plain-http -u admin --password-stdin <../admin.token 127.0.0.1:5000/public/app:large large");
    browser.script("location.hash = '#/repositories/public/app'");
    assert!(
        browser
            .shows("refused-tag", "div", "Newer, but refused to you: large.")
            .contains("public/app:build-1011")
    );
}

fn a_referrer_without_its_subject_is_listed(site: &Site) {
    let subject = "{mediaType, size: 1, digest: (\"sha256:\" + \"0\" * 64)}";
    site.run(HOST, &format!("jq '.subject = {subject}' manifest >orphan
        oras manifest push --plain-http -u admin --password-stdin <admin.token 127.0.0.1:5000/public/app orphan"));
    assert_eq!(visit(site, "entries?repository=public/app&view=untagged")["total"], 2);
}

fn in_the_browser(browser: &Browser<'_>) {
    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/" }));
    assert!(!browser.shows("visitor", "a", "static/docs").contains("secret"));
    browser.click("a", "public/app");
    let page = browser.shows("tags", "span", "1 to 50 of");
    assert!(
        page.contains("public/app:build-1011") && page.contains("of 1,013") && !page.contains(".sig"),
        "{page}"
    );
    let first = browser.script("return document.querySelector('tbody tr').innerText").to_string();
    assert!(["build-1011", "amd64, arm64", "signature"].iter().all(|text| first.contains(text)), "{first}");
    browser.click("a", "build-1011");
    let page = browser.shows("index", "span", "not verified");
    assert!(
        ["linux/amd64", "linux/arm64", "Admission lets you pull it"].iter().all(|text| page.contains(text)),
        "{page}"
    );
    browser.script("history.back()");
    browser.click("a", "Next page");
    assert!(browser.shows("more-tags", "span", "51 to 100").contains("public/app:build-1011"));
    browser.click("label", "Filter by name");
    browser.script("window.working = fetch; window.fetch = () => Promise.reject(new TypeError())");
    browser.press("ARM\n");
    browser.find("*[@role='alert']", "");
    browser.script("window.fetch = window.working");
    browser.find("a", "arm64");
    browser.click("a", "images without a tag");
    let digest = browser.site.run(HOST, "sha256sum untagged | cut -c-64");
    assert!(browser.shows("untagged", "a", &digest[..12]).contains(&format!("public/app@sha256:{digest}")));
    assert_eq!(browser.script("return document.querySelectorAll('tbody tr').length"), 1);
    // The plugin would serve and delete the other index.html.
    browser.site.run(HOST, "cd site; oras push --plain-http -u admin --password-stdin <../admin.token 127.0.0.1:5000/artifacts/static/docs/files:stray index.html");
    browser.script("location.hash = '#/artifact?stored=artifacts/static/docs/files&tag=stray'");
    browser.find(
        "pre",
        "oras pull --keep-old-files --plain-http 127.0.0.1:5000/artifacts/static/docs/files:stray",
    );
    browser.click("a", "Repositories");
    browser.click("a", "go/main");
    browser.click("a", "v1.10.0");
    assert!(browser.shows("version", "a", "v1.10.0.zip").contains("example.org/lib@v1.10.0"));
}

fn a_yanked_version_is_not_offered(browser: &Browser<'_>) {
    let cargo = std::path::Path::new(env!("CARGO")).parent().unwrap().display();
    browser.site.run(HOST, &format!(r#"export PATH={cargo}:$PATH CARGO_HOME=$PWD/home CARGO_REGISTRY_DEFAULT=main
        export CARGO_REGISTRIES_MAIN_INDEX=sparse+http://127.0.0.1:5000/artifacts/cargo/main/index/
        export CARGO_REGISTRIES_MAIN_TOKEN=$(cat admin.token) CARGO_REGISTRIES_MAIN_CREDENTIAL_PROVIDER=cargo:token
        cargo new --vcs none --lib text; cd text; cargo publish --no-verify --registry main
        sed -i s/0.1.0/0.2.0/ Cargo.toml; cargo publish --no-verify --registry main; cargo yank --registry main text@0.2.0"#));
    browser.script("location.hash = '#/repositories/artifacts/cargo/main?package=text'");
    assert!(browser.shows("package", "div", "Yanked, or refused to you: 0.2.0").contains("text@=0.1.0"));
    browser.find("td", "0.2.0 yanked");
    browser.click("a", "0.2.0");
    assert!(!browser.shows("yanked", "div", "This is yanked").contains("cargo add"));

    for version in ["1.0", "2.0"] {
        Distribution::wheel("demo", version, &[]).write_to(&browser.site.path("dist"));
        browser.site.run(
            HOST,
            &format!(
                "{CURL} -F :action=file_upload -F name=demo -F version={version} \
            -F content=@$(ls dist/demo-{version}-*) 127.0.0.1:5000/artifacts/pypi/main/"
            ),
        );
    }
    browser.site.run(HOST, "gossamer pypi yank main demo 2.0");
    browser.script("location.hash = '#/repositories/artifacts/pypi/main?package=demo'");
    assert!(browser.shows("wheels", "div", "Yanked, or refused to you: 2.0").contains("demo==1.0"));
    browser.find("td", "2.0 yanked");
}

fn an_own_version_is_offered_before_a_fetched_one(browser: &Browser<'_>) {
    browser.site.run(
        HOST,
        "echo a >demo-99.0.tar.gz; oras push --plain-http -u admin --password-stdin <admin.token \
        127.0.0.1:5000/artifacts/pypi/main/demo.upstream:fetched demo-99.0.tar.gz",
    );
    assert_eq!(
        visit(browser.site, "entries?repository=artifacts/pypi/main&view=packages")["entries"][0]["version"],
        "2.0"
    );
    browser.script("location.hash = '#/repositories/artifacts/pypi/main?package=demo&sort=version'");
    let page = browser.shows("hidden", "div", "This name is published here");
    assert!(page.contains("demo==1.0") && page.contains("99.0\tupstream"), "{page}");
}

fn a_refused_file_is_named_beside_the_command(browser: &Browser<'_>) {
    browser.site.run(
        HOST,
        "head -c 200000 /dev/urandom >module/large; gossamer push go --repo main --version v1.11.0 module",
    );
    browser.script("location.hash = '#/repositories/artifacts/go/main?package=example.org/lib'");
    assert!(browser.shows("refused-file", "div", "You cannot pull v1.11.0.zip").contains("it is too large"));
    browser.click("a", "v1.11.0");
    assert!(browser.shows("refused", "strong", "You cannot pull this").contains("its content is not shown"));
}

#[test]
fn visitors_see_public_repositories_by_their_names_and_the_newest_first() {
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "oras", "unshare"]) else { return };
    site.write("admission.rego", ADMISSION);
    let _core = core(&site, HOST, &format!("{LOOPBACK}admission.policy = 'admission.rego'"));
    apply(&site, &[], RULES);
    let _plugins = ["static", "go", "cargo", "pypi"].map(|plugin| {
        site.run(HOST, &format!("gossamer token create --plugin {plugin} >{plugin}.token"));
        let command = format!("exec gossamer plugin run {plugin} --data {plugin} --join-file {plugin}.token");
        let process = site.start(HOST, &format!("{plugin}.log"), &command);
        site.until_instances(HOST, plugin, 1);
        process
    });
    site.run(HOST, IMAGES);
    site.run(HOST, FILES);
    through_the_api(&site);
    let browser = Browser::start(&site);
    in_the_browser(&browser);
    a_yanked_version_is_not_offered(&browser);
    an_own_version_is_offered_before_a_fetched_one(&browser);
    a_refused_file_is_named_beside_the_command(&browser);
    a_refused_tag_is_not_offered(&browser);
    a_referrer_without_its_subject_is_listed(&site);
}
