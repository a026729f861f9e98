//! The pure parts of the format.

use gossamer_format::{Fetched, Kind};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::paragraph::Paragraph;
use super::*;

const CONTROL: &str = "Package: demo\nVersion: 1.0\nArchitecture: all\n";
const RELEASE: &str = "Suite: s\nMD5Sum:\n 55 1 main/binary-all/Packages.xz\nSHA256:\n AA 1 main/binary-all/Packages.xz
 bb 2 main/binary-all/Packages.diff/Index\n cc 3 main/binary-all/Packages.lz4\n dd 4 Release\n ee 5 ../other\n";

fn tar(name: &str, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0; 512];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    bytes[124..135].copy_from_slice(format!("{:011o}", content.len()).as_bytes());
    let sum = bytes.iter().copied().map(u32::from).sum::<u32>() + 8 * 32;
    bytes[148..155].copy_from_slice(format!("{sum:07o}").as_bytes());
    bytes.extend(content);
    bytes.resize(bytes.len().next_multiple_of(512) + 1024, 0);
    bytes
}

fn archive(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut bytes = b"!<arch>\n".to_vec();
    for (name, content) in members {
        bytes.extend(format!("{name:48}{:<10}`\n", content.len()).bytes().chain(content.iter().copied()));
        bytes.resize(bytes.len().next_multiple_of(2), b'\n');
    }
    bytes
}

fn package(control: &[u8]) -> Vec<u8> {
    let (control, data) = (tar("./control", control), tar("a", b"a"));
    archive(&[("debian-binary/", b"2.0\n"), ("_odd", b"1"), ("control.tar", &control), ("data.tar", &data)])
}

fn read(mut package: &[u8]) -> Result<String> {
    deb::normalise(&deb::control(&mut package)?)
}

fn file(suite: &str, version: &str, architecture: &str, hash: &str) -> File {
    let mut file = Place { suite, component: "main", architecture }.file("demo", version).unwrap();
    file.checksums.insert("sha256".into(), hash.into());
    file.facts = Facts::new(&format!("Package: demo\nVersion: {version}\n")).unwrap();
    file
}

fn verify(name: &str, content: &str) -> Result<Option<Listing>> {
    upstream::verify(&File::new(name, "", ""), content.len() as u64, &mut content.as_bytes())
}

fn names(name: &str, content: &str) -> Vec<String> {
    verify(name, content).unwrap().unwrap().files.into_iter().map(|file| file.name).collect()
}

#[test]
fn no_beginning_of_a_package_passes_and_no_other_archive() {
    let whole = package(CONTROL.as_bytes());
    assert_eq!(read(&whole).unwrap(), CONTROL);
    for length in 0..whole.len() {
        assert_eq!(read(&whole[..length]).unwrap_err().status(), 400, "{length}");
    }
    for (other, reason) in [
        (b"<html></html>".to_vec(), "no ar archive"),
        (archive(&[("debian-binary", b"3.0\n")]), "no supported debian-binary"),
        (archive(&[("debian-binary", b"2.0\n"), ("data.tar", b"")]), "no supported control.tar"),
    ] {
        assert!(read(&other).unwrap_err().to_string().contains(reason), "{reason}");
    }
}

#[test]
fn a_control_file_becomes_one_clean_paragraph() {
    let saved = b"\xef\xbb\xbf\r\nVersion:1.0 \r\npackage: demo\r\n# note\r\nArchitecture: all\r\nDepends:\r\nsha256: 00\r
Filename: other.deb\r\nBreaks: a:any (<< 1:2~),\r\n b|c\r\nDescription: K\xf6ln\r\n \r\n a: b\r\n \r\n\r\n\r\n";
    let rest = "Breaks: a:any (<< 1:2~),\n b|c\nDescription: Köln\n .\n a: b\n";
    assert_eq!(read(&package(saved)).unwrap(), format!("{CONTROL}{rest}"));
}

#[test]
fn a_control_file_that_would_harm_the_index_is_refused() {
    let long = format!("all\nA: {}", "a".repeat(256 << 10));
    for (old, new, reason) in [
        ("demo", "../demo", "Package: ../demo"),
        ("demo", "Demo", "Package: Demo"),
        ("1.0", "v1", "Version: v1"),
        ("1.0", "1-", "Version: 1-"),
        ("1.0", "1_0", "Version: 1_0"),
        ("1.0", "9999999999:1", "Version: 9"),
        ("Version: 1.0\n", "", "lacks the field Version"),
        ("all", "any", "Architecture: any"),
        ("all", "amd64 i386", "Architecture: amd64 i386"),
        ("all", "all\n\nPackage: bash", "one paragraph"),
        ("all", "all\nPACKAGE: bash", "PACKAGE: bash"),
        ("all", "all\nA: b\rFilename: c", "A: b"),
        ("all", "all\nno field", "no field"),
        ("all", "all\nDepends: a (>= 1", "Depends"),
        ("all", "all\nDepends: a b", "Depends"),
        ("all", "all\nDepends: ${misc:Depends}", "Depends"),
        ("all", "all\nDescription-md5: 0", "Description-md5"),
        ("all", format!("all\nSection: {:02000}", 0).as_str(), "Section"),
        ("all", long.as_str(), "256 KiB"),
    ] {
        let said = read(&package(CONTROL.replace(old, new).as_bytes())).unwrap_err().to_string();
        assert!(said.contains(reason), "{said}");
    }
}

#[test]
fn a_name_version_and_architecture_have_one_content() {
    let present = [file("stable", "1.0", "amd64", "a")];
    for (version, architecture, hash, passes) in [
        ("1.0", "amd64", "a", true),
        ("1.0", "arm64", "b", true),
        ("1:1.0", "amd64", "b", true),
        ("1.0", "amd64", "b", false),
        ("0:1.00-0", "amd64", "b", false),
    ] {
        assert_eq!(Apt.check(&[file("testing", version, architecture, hash)], &present).is_ok(), passes);
    }
    assert_eq!(file("a/b", "1:1.0", "all", "").name, "pool/a/b/-/main/demo/1/demo_1.0_all.deb");
    let [release, backport, candidate] = ["1-1", "1-1~bpo", "2~rc"].map(|it| file("s", it, "all", "").group);
    assert!(release == backport && release != candidate && release != file("t", "1-1", "all", "").group);
}

#[test]
fn a_suite_is_found_in_each_path_or_cannot_be_made() {
    for rest in ["InRelease", "main/binary-all/Release", "main/i18n/by-hash/SHA256/a", "main/Contents-all.gz"]
    {
        for suite in ["stable", "stable/updates", "source"] {
            assert_eq!(layout::suite_of(&format!("dists/{suite}/{rest}")), Some(suite));
        }
    }
    for (suite, component) in [("", "a"), ("a/", "a"), ("..", "a"), ("a\nb", "a"), ("a/-", "a"), ("a", "b/c")]
    {
        assert!(Place { suite, component, architecture: "all" }.file("demo", "1").is_err(), "{suite}");
    }
}

#[test]
fn each_architecture_has_an_index_with_every_version() {
    let mut index = Index::default();
    (index.view, index.time) = ("s".into(), Some(OffsetDateTime::UNIX_EPOCH));
    index.options = Apt.describe().options;
    index.deleted = vec![file("s", "0", "i386", "")];
    let text = |index: &Index, name: &str| {
        let found = Apt.render(index).unwrap().into_iter().find(|document| document.name.ends_with(name));
        String::from_utf8(found.unwrap().content.to_vec()).unwrap()
    };
    assert_eq!(text(&index, "binary-i386/Packages"), "");
    index.files = vec![file("s", "1", "all", ""), file("s", "2", "all", ""), file("s", "3", "s390x", "")];
    let count = |name| text(&index, &format!("binary-{name}/Packages")).matches("Version").count();
    assert_eq!(["amd64", "arm64", "s390x"].map(count), [2, 2, 3]);
    let fields =
        "Thu, 01 Jan 1970 00:00:00 UTC\nAcquire-By-Hash: yes\nArchitectures: amd64 arm64 i386 s390x\n";
    assert!(text(&index, "Release").contains(fields));

    // What only `/v2` can store does not stand in for version 1.
    let listed = text(&index, "binary-amd64/Packages");
    let mut renamed = file("s", "1", "all", "other");
    renamed.name = "pool/s/-/main/demo/a_all.deb".into();
    let mut mislabelled = file("s", "4", "all", "other");
    mislabelled.facts = renamed.facts.clone();
    index.files.extend([renamed, mislabelled]);
    assert_eq!(text(&index, "binary-amd64/Packages"), listed);
}

#[test]
fn a_release_names_its_indexes_also_by_hash() {
    let signed = format!(
        "-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n{RELEASE}-----BEGIN PGP SIGNATURE-----\n\na\n-----END PGP SIGNATURE-----\n"
    );
    let listing = verify("dists/s/InRelease", &signed.replace('\n', "\r\n")).unwrap().unwrap();
    let found = listing.files.iter().map(|file| file.name.replace("dists/s/main/binary-all/", ""));
    assert!(found.eq(["dists/s/Release.gpg", "Packages.xz", "by-hash/MD5Sum/55", "by-hash/SHA256/aa"]));
    assert!(listing.files.iter().all(|file| file.kind == Kind::Mutable));
    assert_eq!(listing.files[1].checksum("sha256"), "aa");
    assert_eq!(listing.key, verify("dists/s/Release", RELEASE).unwrap().unwrap().key);
    let index = upstream::verify(&listing.files[3], 0, &mut std::io::empty()).unwrap().unwrap();
    assert_eq!(index.key, "dists/s/main/binary-all/Packages");

    assert!(verify("InRelease", &signed[..signed.len() - 9]).is_err());
    for name in ["InRelease", "Release", "Release.gpg", "Packages.gz"] {
        for nonsense in ["<html>\nSign in: here</html>", r#"{"error": 1}"#] {
            assert!(verify(name, nonsense).is_err(), "{name}");
        }
    }
}

#[test]
fn an_index_names_files_below_its_archive() {
    let binary =
        "Package: a\nFilename: ./p/a.deb\nSHA256: aa\n\nPackage: b\nFilename: ../b.deb\nSHA256: bb\n";
    assert_eq!(names("dists/s/main/binary-all/Packages", binary), ["p/a.deb"]);
    assert_eq!(names("debian/dists/s/main/binary-all/Packages", binary), ["debian/p/a.deb"]);
    assert_eq!(names("flat/Packages", binary), ["p/a.deb", "flat/p/a.deb"]);
    let source = "Package: a\nDirectory: p\nChecksums-Sha256:\n aa 1 a.dsc\n bb 2 a.tar.xz";
    assert_eq!(names("Sources", source), ["p/a.dsc", "p/a.tar.xz"]);
}

#[test]
fn an_unlisted_index_is_looked_up_in_its_release_and_an_unlisted_package_never() {
    let (mut upstream, mut release) = (Upstream::default(), Fetched::default());
    release.content = RELEASE.into();
    upstream.fetched = [("dists/s/InRelease".into(), None), ("dists/s/Release".into(), Some(release))].into();
    let locate = |name: &str| Apt.upstream_file(File::new(name, "", ""), &upstream);
    assert_eq!(locate("dists/s/main/binary-all/Packages.xz").unwrap().checksum("sha256"), "aa");
    assert!(locate("dists/s/main/installer-amd64/current/images/netboot/mini.iso").is_ok());
    for name in ["pool/a.deb", "pool/a.dsc", "dists/t/pool/a.deb", "dists/s/main/source/a.dsc"] {
        assert_eq!(locate(name).unwrap_err().status(), 404, "{name}");
    }
}

#[test]
fn versions_rise_as_in_debian() {
    let rising =
        ["1.0~~", "1.0~rc1", "1.0", "1.0-2", "1.0-10", "1.0a", "1.0+b", "1.99999999999999999999", "1:0"];
    assert_eq!(Apt.sort(rising.iter().rev().map(ToString::to_string).collect()).unwrap(), rising);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_order_of_any_texts_is_total(texts in prop::collection::vec("[01aé.~:-]{0,5}", 8)) {
        let sorted = Apt.sort(texts).unwrap();
        for (position, low) in sorted.iter().enumerate() {
            for high in &sorted[position..] {
                prop_assert!(version::compare(low, high).is_le() && version::compare(high, low).is_ge());
            }
        }
    }

    #[test]
    fn what_is_accepted_stays_one_paragraph_without_a_filename(rest in "((A:|B:|Filename:| |\t|#|)[a :]{0,3}\r?\n){0,5}") {
        if let Ok(text) = read(&package(format!("{CONTROL}{rest}").as_bytes())) {
            let entry = Paragraph::read(&mut format!("{text}Filename: ours\n").as_bytes()).unwrap().unwrap();
            prop_assert_eq!(entry.get("Filename"), "ours");
            prop_assert_eq!(deb::normalise(&entry).unwrap(), text);
        }
    }
}

#[test]
fn the_order_is_that_of_dpkg() {
    use proptest::strategy::ValueTree as _;

    let find = || std::process::Command::new("dpkg").arg("--version").output().ok();
    let Some(_) = gossamer_test_stores::needs("dpkg", find) else { return };
    let versions = prop::collection::vec("(0?[01]:)?1[019aZ.+~]{0,3}(-[01a+~]{1,2}){0,2}", 300);
    let versions = versions.new_tree(&mut proptest::test_runner::TestRunner::deterministic()).unwrap();
    for pair in Apt.sort(versions.current()).unwrap().windows(2) {
        let relation = if version::compare(&pair[0], &pair[1]).is_eq() { "eq" } else { "lt" };
        let arguments = ["--compare-versions", &pair[0], relation, &pair[1]];
        assert!(std::process::Command::new("dpkg").args(arguments).status().unwrap().success(), "{pair:?}");
    }
}

#[test]
fn no_package_passes_for_an_index_of_the_upstream() {
    let hidden = regex::Regex::new(&format!("^(?:{})$", super::UPSTREAM_INDEXES)).unwrap();
    assert!(hidden.is_match("0123/dists/stable/main/binary-all/by-hash/SHA256/00ff"));
    assert!(hidden.is_match("0123/dists/stable/main/dep11/Components-amd64.yml.gz"));
    assert!(!hidden.is_match("0123/pool/main/Translation-tool_1_all.deb"));
    assert!(!hidden.is_match("pool/stable/-/main/by-hash/by-hash_1.0_amd64.deb"));
    assert!(!hidden.is_match("pool/stable/-/by-hash/demo/demo_1.0_amd64.deb"));
}
