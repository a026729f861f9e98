//! What an upstream lists, where each file is, and what is refused.

use gossamer_sdk::Digest;

use super::{Listed, Unreadable, files};

fn packages(primary: &[u8]) -> Result<Vec<Listed>, Unreadable> {
    let mut all = Vec::new();
    super::packages(primary, |package| {
        all.push(package);
        Ok(())
    })?;
    Ok(all)
}

fn repomd(href: &str, checksum_type: &str) -> String {
    let checksum = Digest::sha256(b"primary").hex();
    format!(
        "<?xml version=\"1.0\"?><repomd xmlns=\"http://linux.duke.edu/metadata/repo\"><revision>1</revision>
        <data type=\"primary\"><checksum type=\"{checksum_type}\">{checksum}</checksum>
        <open-checksum type=\"sha256\">00</open-checksum><location href=\"{href}\"/><size>7</size></data></repomd>"
    )
}

fn primary(location: &str) -> String {
    let checksum = Digest::sha256(b"rpm").hex();
    format!(
        "<metadata xmlns:rpm=\"http://linux.duke.edu/metadata/rpm\" packages=\"1\"><package type=\"rpm\">
        <name>hello</name><checksum type=\"sha256\" pkgid=\"YES\">{checksum}</checksum>
        <size package=\"3\" installed=\"9\"/>{location}<format><rpm:license>a &amp; b</rpm:license>
        <location href=\"not/this\"/></format></package></metadata>"
    )
}

#[test]
fn files_and_packages_are_read_with_what_they_must_hash_to() {
    let listed = files(repomd("repodata/ab-primary.xml.gz", "sha256").as_bytes()).unwrap();
    let [(kind, file)] = &*listed else { panic!("{listed:?}") };
    assert_eq!((kind.as_str(), file.location.name(), file.size), ("primary", "ab-primary.xml.gz", Some(7)));
    assert_eq!(file.checksum.digest(), Some(Digest::sha256(b"primary")));

    let text = primary("<location href=\"Packages/h/hello+-1.rpm\"/>");
    for compressed in [text.clone().into_bytes(), zstd::encode_all(text.as_bytes(), 1).unwrap()] {
        let wanted = packages(&compressed).unwrap();
        let [package] = &*wanted else { panic!("{wanted:?}") };
        assert_eq!((package.location.href(), package.size), ("Packages/h/hello+-1.rpm", Some(3)));
        assert_eq!(package.checksum.digest(), Some(Digest::sha256(b"rpm")));
    }
    assert!(files(repomd("repodata/primary.xml", "md5").as_bytes()).is_err(), "not the length of an MD5");
}

#[test]
fn a_location_is_a_url_of_the_upstream_and_perhaps_a_path_of_the_mirror() {
    let server = "https://a.example/el/9/?key=1".parse().unwrap();
    for (attributes, url, inside) in [
        (r#"href="./p/../x.rpm""#, "https://a.example/el/9/x.rpm?key=1", Some("x.rpm")),
        (
            r#"href="/a b/x+y~1^2?#%41.rpm""#,
            "https://a.example/el/9/a%20b/x%2By~1%5E2%3F%23%2541.rpm?key=1",
            Some("a b/x+y~1^2?#%41.rpm"),
        ),
        (r#"href="../pool/x.rpm""#, "https://a.example/el/pool/x.rpm?key=1", None),
        (r#"href="x.rpm" xml:base="http://b.example/p""#, "http://b.example/p/x.rpm", None),
        (r#"href="x.rpm" xml:base="media://1.2#1""#, "https://a.example/el/9/x.rpm?key=1", None),
        (r#"href="http://b.example/x.rpm""#, "http://b.example/x.rpm", None),
    ] {
        let location =
            packages(primary(&format!("<location {attributes}/>")).as_bytes()).unwrap().remove(0).location;
        assert_eq!((location.url(&server).as_str(), location.inside().as_deref()), (url, inside));
    }
}

#[test]
fn what_is_no_file_on_the_web_is_refused() {
    for href in
        ["file:///etc/passwd", "x.rpm\" xml:base=\"file:///etc", "repodata/x&#10;", "repodata/", "a/..", ""]
    {
        assert!(files(repomd(href, "sha256").as_bytes()).is_err(), "{href}");
        assert!(packages(primary(&format!("<location href=\"{href}\"/>")).as_bytes()).is_err(), "{href}");
    }
}

#[test]
fn what_is_cut_off_or_no_xml_is_refused() {
    let whole = primary("<location href=\"hello.rpm\"/>");
    assert_eq!(packages(whole.as_bytes()).unwrap().len(), 1);
    for damaged in [
        &b"BZh9"[..],
        b"\x04\x22\x4d\x18 another compression",
        whole.trim_end_matches("</metadata>").as_bytes(),
    ] {
        assert!(packages(damaged).is_err());
    }
    assert!(packages(whole.replace("</package>", "").as_bytes()).is_err());
    assert!(files(b"<html><body>Not found</p>").is_err());
}

#[test]
fn what_would_fill_the_memory_is_refused() {
    let (comment, text) = ("<".repeat(8 << 20), format!("{}<!-- -->", "x".repeat(1024)).repeat(8 << 10));
    let nested = format!("{}{}", "<a>".repeat(1000), "</a>".repeat(1000));
    for content in [format!("<!--{comment}-->"), text, nested] {
        let primary = format!("<metadata>{content}</metadata>");
        assert!(packages(primary.as_bytes()).is_err(), "{primary:.40}");
    }
    assert!(packages(&b"<metadata><!-- << --></metadata>"[..]).unwrap().is_empty());
}
