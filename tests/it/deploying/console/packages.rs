//! The page of a package.

use gossamer_test_stores::packages::{npm_publish, pom};
use gossamer_tests::site::Site;
use serde_json::json;

use super::HOST;
use crate::deploying::browser::Browser;
use crate::deploying::{CURL, LOOPBACK, core, site};

const ADMISSION: &str = r#"package admission
import rego.v1
output := {"action": "deny", "reason": "it is blocked"} if {
    input.access.action == "pull"
    input.access.artifact.package.version == "1.0.0"
} else := {"action": "forward"}"#;

const README: &str = "<h1 align=center onclick=alert(1)>Hello</h1>

[![build](http://127.0.0.1:8000/badge.svg)](https://example.org/ci) [bad](javascript:alert(1)) [near](../api/v1/gc)
<script>document.title = 'run'</script><style>* { color: red }</style><form><input name=password></form>
<iframe src=http://127.0.0.1:8000/></iframe><svg onload=alert(1)><text>drawn</text></svg><a id=x href=//example.org>odd</a>

#### Use

| option | meaning |
|---|---|
| `a` | **much** |
";

fn publish(site: &Site) {
    site.write("package/README.md", README);
    for version in ["1.0.0", "2.0.0-0", "10.0.0", "2.0.0"] {
        let manifest = json!({
            "name": "ui", "version": version, "description": "Buttons for shops", "license": "MIT", "keywords": ["widgets"],
            "homepage": "javascript:alert(1)", "repository": { "url": "git+https://example.org/ui.git" }, "dependencies": { "ms": "^2" },
        });
        site.write("package/package.json", manifest.to_string());
        site.sh("tar czf ui.tgz package");
        let mut document = npm_publish("ui", version, &std::fs::read(site.path("ui.tgz")).unwrap());
        document["versions"][version]["dependencies"] = manifest["dependencies"].clone();
        document["versions"][version]["deprecated"] =
            json!(if version == "10.0.0" { "it leaks" } else { "" });
        document["dist-tags"] = json!({ "latest": version });
        site.write("publish.json", document.to_string());
        site.sh(&format!("{CURL} -X PUT --json @publish.json 127.0.0.1:5000/artifacts/npm/shop/ui"));
    }
    let more = "<packaging>pom</packaging><properties><log.version>7</log.version></properties><licenses><license><name>EPL</name></license></licenses>
        <dependencies><dependency><groupId>g</groupId><artifactId>log</artifactId><version>${log.version}</version></dependency></dependencies>";
    site.write("a-3.pom", pom("g", "a", "3", more));
    site.sh(&format!("{CURL} -T a-3.pom 127.0.0.1:5000/artifacts/maven/shop/g/a/3/"));
}

fn a_cache_has_the_marks_of_its_upstream(site: &Site, browser: &Browser) {
    site.sh("gossamer repo set npm/cache --upstream http://127.0.0.1:5000/artifacts/npm/shop/ --upstream-allow 127.0.0.1
        for version in 2.0.0 10.0.0; do curl -fsSO 127.0.0.1:5000/artifacts/npm/cache/ui/-/ui-$version.tgz; done");
    browser.script("location.hash = '#/repositories/artifacts/npm/cache?package=ui'");
    let page = browser.shows("cached", "h2", "README of 2.0.0");
    assert!(page.contains("it leaks") && page.contains("latest"), "{page}");
    site.sh("gossamer repo set npm/cache --minimum-age 1d");
    browser.script("location.hash += '&sort=version'");
    browser.find("td//span", "withheld");
}

#[test]
fn a_package_has_its_readme_as_inert_text_and_its_versions_in_the_formats_order() {
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "unshare"]) else { return };
    site.write("admission.rego", ADMISSION);
    let _core = core(&site, HOST, &format!("{LOOPBACK}admission.policy = 'admission.rego'"));
    site.sh("gossamer rule set public --principals anonymous --repositories '**' --rights pull");
    let [_maven, mut npm] = ["maven", "npm"].map(|plugin| {
        site.sh(&format!("gossamer token create --plugin {plugin} >{plugin}.token"));
        let process = site.start(
            HOST,
            &format!("{plugin}.log"),
            &format!("exec gossamer plugin run {plugin} --data {plugin} --join-file {plugin}.token"),
        );
        site.until_instances(HOST, plugin, 1);
        process
    });
    publish(&site);
    let browser = Browser::start(&site);
    browser.post(
        "/url",
        &json!({ "url": "http://127.0.0.1:5000/console/#/repositories/artifacts/npm/shop?package=ui" }),
    );
    let page = browser.is_accessible("readme", "td/strong", "much");
    for text in ["Buttons for shops", "MIT", "widgets", "ms ^2", "ui@2.0.0\n"] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(["document.title", "color", "drawn"].iter().all(|text| !page.contains(text)), "{page}");
    let each = |selector: &str, value: &str| {
        browser.script(&format!("return [...new Set([...document.querySelectorAll('{selector}')].flatMap(one => {value}))].join('|')"))
    };
    assert_eq!(
        each("[data-title=Version]", "one.innerText"),
        "10.0.0 deprecated\nit leaks|2.0.0 latest|2.0.0-0|1.0.0"
    );
    assert_eq!(each(".readme *", "one.localName"), "h3|p|a|span|h4|table|thead|tr|th|tbody|td|code|strong");
    assert_eq!(each(".readme *", "one.getAttributeNames()"), "href|title|rel|target|class");
    assert_eq!(each(".readme a, .summary a", "one.href"), "https://example.org/ci|https://example.org/ui");

    browser.click("a[. = '2.0.0']", "");
    let page = browser.is_accessible("version-of-package", "h3", "Hello");
    assert!(
        page.contains("None counted") && page.contains("Raw facts") && !page.contains("checksums"),
        "{page}"
    );
    site.refuses(&format!("{CURL} '127.0.0.1:5000/artifacts/npm/api/v1/repository/about?repository=artifacts/npm/shop&package=ui&version=1.0.0' >&2"), "it is blocked");

    browser.script("location.hash = '#/repositories/artifacts/maven/shop?package=g:a'");
    let page = browser.is_accessible("maven", "li", "g:log 7");
    assert!(
        ["<artifactId>a</artifactId>", "<type>pom</type>", "implementation(\"g:a:3\")", "EPL"]
            .iter()
            .all(|text| page.contains(text)),
        "{page}"
    );

    a_cache_has_the_marks_of_its_upstream(&site, &browser);
    assert!(npm.stop().success());
    browser.script("location.hash = '#/repositories/artifacts/npm/shop?package=ui'");
    assert!(browser.shows("without-plugin", "li", "ms ^2").contains("are not marked"));
}

#[test]
fn affected_versions_are_marked_and_summed_up_for_their_team() {
    let Some(site) = site(&[HOST], &["chromium", "chromedriver", "unshare"]) else { return };
    let _core = core(&site, HOST, &format!("{LOOPBACK}access.mode = 'open'"));
    let _plugins = ["maven", "npm", "advisories"].map(|plugin| {
        let process = crate::deploying::jobs::plugin(&site, plugin, plugin, "");
        site.until_instances(HOST, plugin, 1);
        process
    });
    publish(&site);
    let range = json!({ "type": "SEMVER", "events": [{ "introduced": "0" }, { "fixed": "2.0.0" }] });
    let affected = json!([{ "package": { "ecosystem": "npm", "name": "ui" }, "ranges": [range] }]);
    let record = json!({ "id": "MAL-1", "modified": "2026-01-01T00:00:00Z", "summary": "<b>Steals</b>", "affected": affected });
    site.write("osv/npm/MAL-1.json", record.to_string());
    site.write("osv/npm/modified_id.csv", "2026-01-01T00:00:00Z,MAL-1");
    site.sh("gossamer repo set npm/web --upstream http://127.0.0.1:5000/artifacts/npm/shop/ --upstream-allow 127.0.0.1
        for version in 1.0.0 2.0.0; do curl -fsSO 127.0.0.1:5000/artifacts/npm/web/ui/-/ui-$version.tgz; done
        gossamer advisories add osv osv; gossamer team create web; gossamer team set web --refuse malware");
    let browser = Browser::start(&site);
    browser.post("/url", &json!({ "url": "http://127.0.0.1:5000/console/#/teams/web" }));
    assert!(browser.shows("team-flaws", "span", "1 malware").contains("1 refused"));
    browser.click("a", "Show the affected versions");
    browser.is_accessible("affected", "td", "ui@1.0.0 has MAL-1");
    browser.click("a", "ui@1.0.0");
    browser.is_accessible("flaws", "td", "<b>Steals</b>");
    browser.script("location.hash = '#/repositories/artifacts/npm/web?package=ui'");
    assert_eq!(browser.shows("marks", "td//span", "refused").matches("malware").count(), 1);
    browser.script("location.hash = '#/repositories/artifacts/npm/web'");
    browser.shows("guards", "dd", "team:web refuses malware");
    browser.script("location.hash = '#/affected?repository=artifacts/npm/shop'");
    let unchecked = browser.shows("unchecked", "p", "Nothing was checked for vulnerabilities.");
    assert!(unchecked.contains("published here were not checked"), "{unchecked}");
}
