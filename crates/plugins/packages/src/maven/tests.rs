//! The pure parts of the Maven format.

use gossamer_format::Kind;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn files(names: &[&str]) -> Vec<File> {
    names.iter().map(|name| Artifact::parse(name).unwrap().file()).collect()
}

fn render(directory: &str, files: &[File]) -> xml::Element {
    xml::parse(&metadata::render(&format!("{directory}{METADATA}"), files).unwrap(), "metadata").unwrap()
}

fn read(directory: &str, body: &str) -> Vec<File> {
    let document = xml::parse(&format!("<metadata>{body}</metadata>"), "metadata").unwrap();
    metadata::read(Directory::of_metadata(&format!("{directory}{METADATA}")).unwrap(), &document).unwrap()
}

fn column<'a>(metadata: &'a xml::Element, list: &str, field: &str) -> Vec<&'a str> {
    metadata.children(list).iter().map(|item| item.text(field)).collect()
}

#[test]
fn versions_rise_as_in_maven() {
    let rising = "1-alpha 1-a2 1-BETA 1-m1 1.0.RC1 1-cr2 1-SNAPSHOT 1-20260101.120000-9 1-20260101.120000-10 \
        1-20260102.120000-1 1 1-final 1.0.0 1-sp 1-foo 1-1 1.1 1.10 1.99999999999999999999999";
    assert_eq!(Maven.sort(rising.rsplit(' ').map(String::from).collect()).unwrap().join(" "), rising);
    assert!(["1.0.alpha.1", "1", "1-1"].map(version::key).is_sorted());
}

#[test]
fn pre_releases_and_builds_do_not_push_out_releases() {
    let groups =
        ["33.0-jre", "5.Final", "2.0.M1", "21-ea+3", "2-rc-20260101.120000-3"].map(version::retention_group);
    assert_eq!(groups, ["", "", "pre-release", "pre-release", "2-rc-SNAPSHOT"]);
}

#[test]
fn a_path_outside_the_layout_is_not_found() {
    let paths = ".meta/prefixes.txt g/a/1/ g/a/1/b-1.jar g/a/1/A-1.jar g/a/1/a-1.1.jar g/a/1/a-11.jar g/a/1/a-1 g/a/1/a-1-.jar \
        g.h/a/1/a-1.jar g//a/1/a-1.jar a/1/a-1.jar g:h/a/1/a-1.jar g/a/1/a-1.jar/.deleted g/a/1-SNAPSHOT/a-1-2026-1.jar";
    for path in paths.split(' ') {
        assert_eq!(target(path).unwrap_err().status(), 404, "{path}");
    }
}

#[test]
fn a_snapshot_lists_the_newest_build_of_each_classifier() {
    let mut files = files(&[
        "g/a/1-SNAPSHOT/a-1-20260101.120000-1-linux.jar",
        "g/a/1-SNAPSHOT/a-1-20260101.120000-1.jar",
        "g/a/1-SNAPSHOT/a-1-20260102.120000-2.jar",
        "g/a/2-SNAPSHOT/a-2-20260103.120000-7.jar",
    ]);
    let values = |files: &[File]| {
        column(&render("g/a/1-SNAPSHOT", files), "versioning/snapshotVersions", "value").join(" ")
    };
    assert_eq!(values(&files), "1-20260102.120000-2 1-20260101.120000-1");
    assert_eq!(render("g/a/1-SNAPSHOT", &files).text("versioning/snapshot/buildNumber"), "2");
    let all = render("g/a", &files);
    assert_eq!(column(&all, "versioning/versions", ""), ["1-SNAPSHOT", "2-SNAPSHOT"]);
    assert_eq!([all.text("versioning/release"), all.text("versioning/lastUpdated")], ["", "20260103120000"]);
    assert_eq!(metadata::render("g/a/3-SNAPSHOT/maven-metadata.xml", &files).unwrap_err().status(), 404);

    let mut literal = Artifact::parse("g/a/1-SNAPSHOT/a-1-SNAPSHOT.jar").unwrap().file();
    literal.published = Some(time::macros::datetime!(2026-02-01 0:00 UTC));
    assert_eq!((literal.kind, files[0].kind), (Kind::Mutable, Kind::Immutable));
    files.insert(0, literal);
    assert_eq!(values(&files), "1-SNAPSHOT 1-20260101.120000-1");
}

#[test]
fn a_snapshot_of_maven_2_gets_no_partial_list_of_files() {
    let build = "<timestamp>20260101.120000</timestamp><buildNumber>4</buildNumber>";
    let files = read("g/a/1-SNAPSHOT", &format!("<versioning><snapshot>{build}</snapshot></versioning>"));
    let metadata = render("g/a/1-SNAPSHOT", &files);
    assert_eq!(metadata.text("versioning/snapshot/timestamp"), "20260101.120000");
    assert!(metadata.children("versioning/snapshotVersions").is_empty());
}

#[test]
fn a_withheld_release_gives_way_to_a_lower_release() {
    let versions = xml::element("versions", &["1", "2-rc1", "2", "3", "../x"].map(|it| ("version", it)), "");
    let mut files = read("g/a", &xml::element("versioning", &[("latest", "2"), ("release", "2")], &versions));
    assert_eq!((files.len(), render("g/a", &files).text("versioning/release")), (4, "2"));
    files.remove(2);
    let metadata = render("g/a", &files);
    assert_eq!([metadata.text("versioning/latest"), metadata.text("versioning/release")], ["1", "1"]);
}

#[test]
fn one_document_has_versions_and_plugins_and_our_prefix_wins() {
    let plugin = |prefix, id| xml::element("plugin", &[("prefix", prefix), ("artifactId", id)], "");
    let mut files = files(&["g/a/ours/1/ours-1.jar", "g/a/1/a-1.pom"]);
    let ours = xml::parse(&plugin("x", "ours"), "plugin").unwrap();
    metadata::set_plugin(&mut files[0], "g/a", &ours, "prefix").unwrap();
    files
        .extend(read("g/a", &xml::element("plugins", &[], &(plugin("x", "theirs") + &plugin("y", "other")))));
    for _ in 0..2 {
        let metadata = render("g/a", &files);
        assert_eq!(column(&metadata, "plugins", "artifactId"), ["ours", "other"]);
        assert_eq!(column(&metadata, "versioning/versions", ""), ["1"]);
        files.reverse();
    }
}

#[test]
fn xml_reads_alike_in_every_encoding_and_only_when_whole() {
    let text = "<?xml version='1.0'?>\r\n<p><!-- c --><n>\r\n ö&amp;&#65;<![CDATA[<]]>&oslash; </n><e/></p>";
    let marked = format!("\u{feff}{text}");
    let utf16 = |order: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(order));
    let declared = |name: &str| text.replace("?>", &format!(" encoding='{name}'?>"));
    let latin1 = Vec::from_iter(declared("ISO-8859-1").chars().map(|letter| letter as u8));
    let mislabelled = declared("utf-16").into_bytes();
    for bytes in
        [marked.clone().into(), latin1, mislabelled, utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
    {
        let parse = |length| xml::parse(&xml::decode(&bytes[..length]).unwrap(), "p");
        assert_eq!(parse(bytes.len()).unwrap().text("n"), "ö&A<&oslash;");
        assert!((0..bytes.len()).all(|length| parse(length).is_err()));
    }
    assert!(xml::parse(&("<p>".repeat(9999) + &"</p>".repeat(9999)), "p").is_err());
}

#[test]
fn a_checksum_file_may_name_its_file() {
    let md5 = "ab".repeat(16);
    for text in [md5.to_uppercase(), format!("{md5} *a.jar\r\n"), format!("MD5 (a.jar) = {md5}")] {
        assert_eq!(content::checksum(&text, "md5").unwrap(), md5);
        assert!(content::checksum(&text, "sha1").is_err());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_name_gives_its_parts_back(
        version in "[0-9][0-9a.+-]{0,6}(|-SNAPSHOT|-20260101\\.120000-[1-9]{1,3})",
        classifier in "(|-sources|-linux-x86_64|-jdk1\\.8|-2)",
        extension in "(jar|tar\\.gz|jar\\.asc|7z)",
    ) {
        let directory = Directory::of_metadata("g/h/a-1.b/maven-metadata.xml").unwrap();
        let name = directory.file_name(&version, &format!("{classifier}.{extension}"));
        let found = Artifact::parse(&name).unwrap();
        prop_assert_eq!(found.file().package, "g.h:a-1.b");
        prop_assert_eq!([found.version, found.classifier, found.extension], [&*version, classifier.trim_start_matches('-'), &*extension]);
    }

    #[test]
    fn any_snapshot_precedes_its_release(release in "[0-9xé.-]{0,9}[1-9]") {
        let rising = ["-rc1", "-SNAPSHOT", "-20260101.120000-1", "", "-1", ".1"];
        let keys = rising.map(|suffix| version::key(&(release.clone() + suffix)));
        prop_assert!(keys.is_sorted());
    }

    #[test]
    fn text_stays_text(text in "[a<>&;/'\"é\\]]{1,12}") {
        let parsed = xml::parse(&xml::element("a", &[("b", &text)], ""), "a").unwrap();
        prop_assert_eq!(parsed.text("b"), text);
    }
}

#[test]
fn a_pom_has_its_dependencies_as_facts() {
    let pom = "<project><groupId>g</groupId><artifactId>a</artifactId><version>1</version><dependencies>
        <dependency><groupId>h</groupId><artifactId>b</artifactId><version>2</version><scope>test</scope></dependency>
        <dependency><groupId>h</groupId><artifactId>managed</artifactId></dependency></dependencies></project>";
    let mut body = tempfile::tempfile().unwrap();
    std::os::unix::fs::FileExt::write_all_at(&body, pom.as_bytes(), 0).unwrap();
    let upload = content::inspect(&Artifact::parse("g/a/1/a-1.pom").unwrap(), &mut body).unwrap();
    assert_eq!(
        upload.files[0].facts.parse::<Value>().unwrap()["dependencies"],
        json!(["h:b:2:test", "h:managed"])
    );
}

#[test]
fn neither_a_module_nor_a_pom_becomes_a_huge_tree() {
    let file = &files(&["a/b/1/b-1.module"])[0];
    let numbers = format!("[{}0]", "0,".repeat(100_000));
    let component = r#""group": "a", "module": "b", "version": "1""#;
    content::check_module(file, &format!(r#"{{"component": {{{component}}}, "variants": {numbers}}}"#))
        .unwrap();
    let huge = format!(r#"{{"component": {{{component}, "attributes": {numbers}}}}}"#);
    assert_eq!(content::check_module(file, &huge).unwrap_err().status(), 413);

    let pom = format!("<project>{}</project>", "<a/>".repeat(250_000));
    assert!(xml::parse(&pom, "project").err().unwrap().to_string().contains("too many elements"));
}
