//! Lists of mirrors as Fedora and others publish them.

use gossamer_sdk::Digest;

use super::{Sources, Unreadable, is_list};

fn parse(list: &[u8]) -> Result<Sources, Unreadable> {
    super::parse(list, &[("basearch".to_owned(), "s390x".to_owned())].into())
}

#[test]
fn a_list_may_have_variables_and_come_from_windows() {
    let sources =
        parse("\u{feff}http://a.example/${basearch}x/$basearch/repodata/repomd.xml\r\n".as_bytes()).unwrap();
    assert_eq!(sources.bases[0].as_str(), "http://a.example/s390xx/s390x/");
    assert!(
        parse(b"http://a.example/$releasever/").unwrap_err().to_string().contains("the option variables")
    );
}

#[test]
fn a_metalink_names_servers_by_preference_and_what_they_may_have() {
    let [new, old] = [b"new", b"old"].map(|content| Digest::sha256(content));
    let text = format!(
        "<?xml version=\"1.0\"?><metalink version=\"3.0\" xmlns:mm0=\"http://fedorahosted.org/mirrormanager\"><files>
        <file name=\"repomd.xml\"><mm0:timestamp>1</mm0:timestamp><size>5</size><verification>
        <hash type=\"md5\">00</hash><hash type=\"sha256\">{}</hash></verification>
        <mm0:alternates><mm0:alternate><verification><hash type=\"sha256\">{}</hash></verification></mm0:alternate>
        </mm0:alternates><resources maxconnections=\"1\">
        <url protocol=\"rsync\" preference=\"100\">rsync://a.example/epel/repodata/repomd.xml</url>
        <url protocol=\"http\" preference=\"90\">http://b.example/epel/repodata/repomd.xml</url>
        <url protocol=\"https\" preference=\"99\">https://c.example/epel/repodata/repomd.xml?a=1&amp;b=/repodata/repomd.xml</url>
        </resources></file></files></metalink>",
        new.hex(),
        old.hex()
    );
    let sources = parse(text.as_bytes()).unwrap();
    let hosts: Vec<_> = sources.bases.iter().filter_map(|url| url.host_str()).collect();
    assert_eq!(hosts, ["c.example", "b.example"]);
    assert_eq!(sources.bases[1].as_str(), "http://b.example/epel/");
    assert_eq!(
        sources.repomd.iter().map(|checksum| checksum.digest().unwrap()).collect::<Vec<_>>(),
        [new, old]
    );
}

#[test]
fn a_list_has_one_server_in_each_line() {
    let sources =
        parse(b"# repo = rocky-BaseOS-9\nhttp://a.example/9/\n\nhttps://b.example/9\nftp://c.example/")
            .unwrap();
    assert_eq!(sources.bases.len(), 2);
    assert!(parse(b"nothing here").is_err());
}

#[test]
fn lists_are_told_from_repositories_by_their_urls() {
    for (url, expected) in [
        ("https://mirrors.example/metalink?repo=epel-9&arch=x86_64", true),
        ("https://mirrors.example/mirrorlist.txt", true),
        ("https://mirrors.example/epel/9/Everything/x86_64/", false),
        ("https://mirrors.example", false),
    ] {
        assert_eq!(is_list(&url.parse().unwrap()), expected, "{url}");
    }
}
