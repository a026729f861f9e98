//! `serve --init`, and a backup with which such a registry comes back from nothing.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;

use super::site;

const HOST: &str = "host";
const CURL: &str = "curl -fsS -u admin:a-long-password";

fn serve(site: &Site, command: &str) -> Process {
    site.write("serve.log", "");
    let serving = site.start(HOST, "serve.log", &format!("exec {command} >&2"));
    site.eventually("grep 'all formats ready' serve.log");
    serving
}

#[test]
fn an_empty_directory_is_set_up_once_and_no_other() {
    let Some(site) = site(&[HOST], &[]) else { return };
    site.refuses("mkdir -p old/data/identity; gossamer serve old --init", "the data of a core");
    site.refuses("gossamer serve . --init", "Name an empty directory");
    site.refuses("GOSSAMER_HOST=depot.test:443 gossamer serve depot --init", "without a port");
    assert_eq!(site.sh("find old; test ! -e depot"), "old\nold/data\nold/data/identity");

    site.refuses("touch old/init.unfinished; gossamer serve old --init", "the data of a core");
    site.sh("test -d old/data/identity");

    // A set-up that was interrupted, on a new file system.
    site.sh("mkdir -p depot/lost+found depot/data/core; touch depot/init.unfinished depot/tls.key");
    let mut serving = serve(&site, "gossamer serve depot --init");
    let log = site.read("serve.log");
    assert!(log.contains("Open https://localhost:5000") && !log.contains("WARN"), "{log}");
    assert_eq!(
        site.sh("curl -s -o /dev/null -w '%{http_code} %{redirect_url}' 'localhost:5000/a%20b?c'"),
        "307 https://localhost:5000/a%20b?c"
    );
    site.sh("sed -n 's/.*temporary password: //p' serve.log >temporary; echo a-long-password >password
        ! grep -rFf temporary depot; ! curl -fs --cacert depot/tls.pem -u admin:$(cat temporary) https://localhost:5000/v2/_catalog
        gossamer login https://localhost:5000 --ca depot/tls.pem --user admin --password-file temporary --new-password-file password
        gossamer push static --repo docs password; gossamer repo create npm/shop");
    site.refuses(
        "cp depot/tls.pem .; gossamer serve depot --init --host other.test",
        "another `gossamer serve`",
    );
    site.sh("cmp tls.pem depot/tls.pem");
    site.sh("export GOSSAMER_TOKEN_FILE=depot/data/core/admin.token; gossamer user delete admin; gossamer rule delete admins");
    assert!(serving.stop().success());

    site.name(&[("depot.test", site.net.address(HOST).to_string())]);
    let _serving = serve(&site, "env GOSSAMER_HOST=depot.test gossamer serve depot --init");
    assert!(!site.read("serve.log").contains("password"), "a deleted administrator is back");
    let token = "-u admin:$(cat depot/data/core/admin.token)";
    site.sh(&format!(
        "curl -fsS --cacert depot/tls.pem {token} https://depot.test:5000/artifacts/static/docs/file/password"
    ));
}

#[test]
fn an_encrypted_backup_is_all_that_a_new_machine_needs() {
    let Some(site) = site(&[HOST], &["age-keygen", "gpg"]) else { return };
    site.sh("echo a-long-password >password; mkdir keys; age-keygen -o key; age-keygen -o other
        gossamer init depot --host localhost --password-file password --plugins static,apt
        gpg -q --batch --passphrase '' --quick-gen-key apt@example.org ed25519 sign never; gpg -a --export-secret-keys >keys/shop.asc
        gpgconf --kill all; jq --arg keys $PWD/keys '.environment = [{name: \"GOSSAMER_APT_SIGNING_KEY\", value: $keys}]' depot/apt.json >edited
        mv edited depot/apt.json; cp keys/shop.asc signing.asc; cp depot/tls.pem .");
    let mut serving = serve(&site, "gossamer serve depot");
    site.sh("gossamer login https://localhost:5000 --ca tls.pem --user admin --password-file password
        gossamer push static --repo docs password");
    let backup = "gossamer backup saved --config depot/core.toml --age-recipient";
    let said = site.fails(HOST, &format!("{backup} $(grep SECRET key)"));
    assert!(said.contains("public key") && !said.contains("SECRET"), "{said}");
    site.sh(&format!("chmod 700 keys; {backup} $(age-keygen -y key)"));
    site.refuses(&format!("mv keys away; {backup} $(age-keygen -y key) --keep 1"), "left out: cannot read");
    site.sh("gossamer backup saved --prune --keep 1");
    assert_eq!(site.sh("gossamer backup saved --list --output json | jq '.snapshots | length'"), "2");
    site.refuses("gossamer backup saved --config depot/core.toml", "left out: cannot read");
    site.sh(
        r#"jq '.command[0] = "/of/another/machine"' depot/static.json >edited; mv edited depot/static.json"#,
    );
    // The place remembers the recipient.
    site.sh(
        "mv away keys; gossamer backup saved --config depot/core.toml; gossamer verify saved --age-key key
        test ! -e depot/data/core/backup.key",
    );
    site.sh("sed -n 2p depot/data/core/identity/ca.key | cat - depot/data/core/admin.token | grep . >secrets
        ! grep -rFf secrets saved; ! grep -r 'PRIVATE KEY' saved");
    assert!(serving.stop().success());

    site.sh("cp depot/core.toml .; cp depot/agent.token spent.token; rm -r depot keys");
    site.refuses("gossamer restore saved --config core.toml --identity-only", "--age-key");
    let restore = "gossamer restore saved --config moved/core.toml";
    site.refuses(&format!("rm -rf depot; {restore}"), "--age-key");
    site.refuses(&format!("{restore} --age-key other"), "has no key for the recipients");
    site.refuses("gossamer restore saved --config moved --age-key key", "such as moved/core.toml");
    site.sh("gossamer init foreign --password-file password --plugins static; ls foreign >before");
    site.refuses("gossamer restore saved --config foreign/core.toml --age-key key", "another core");
    site.sh("ls foreign | cmp - before; test ! -e keys");
    site.sh(&format!("test ! -e moved; {restore} --age-key key; cmp signing.asc keys/shop.asc"));
    assert_ne!(site.read("moved/agent.token"), site.read("spent.token"));
    assert_eq!(site.sh("stat -c %a moved/tls.key keys"), "600\n700");
    let _serving = serve(&site, "gossamer serve moved");
    site.sh(&format!("{CURL} --cacert tls.pem -T key https://localhost:5000/artifacts/static/docs/file/new
        {CURL} --cacert tls.pem https://localhost:5000/artifacts/static/docs/file/password | cmp - password; test ! -e depot"));
}

#[test]
fn a_lost_key_loses_only_the_secrets() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let init = "gossamer init depot --password-file password --plugins static,npm";
    let login = "gossamer login http://127.0.0.1:5000 --user admin --password-file password";
    site.sh(&format!("echo a-long-password >password; {init}"));
    let mut serving = serve(&site, "gossamer serve depot");
    site.sh(&format!(
        "{login}; gossamer user create bob --password-file password; gossamer team create shop; gossamer team add shop user/bob --role developer
        gossamer push static --repo shop password; gossamer repo create npm/shop
        gossamer repo set npm/vendor --upstream http://127.0.0.1:9 --upstream-allow 127.0.0.1 --upstream-user us --upstream-password-file password
        gossamer export | grep -v ^stamp >before; gossamer backup saved --config depot/core.toml"
    ));
    site.refuses("gossamer doctor", "backup-key-unverified");

    // First the disk with the data is lost, and then the configuration too.
    for loss in ["rm -r depot/data/core".to_owned(), format!("rm -r depot; {init}")] {
        assert!(serving.stop().success());
        let said = site.sh(&format!("{loss}; gossamer restore saved --config depot/core.toml"));
        assert!(said.contains("in a new mesh"), "{said}");
        serving = serve(&site, "gossamer serve depot");
        site.sh(&format!(
            "{login}; gossamer export | grep -v ^stamp | diff - before >&2
            curl -fsS -u bob:a-long-password 127.0.0.1:5000/artifacts/static/shop/file/password | cmp - password
            gossamer push static --repo shop before"
        ));
        site.eventually("(gossamer doctor || true) | grep secret-missing");
    }
    site.sh("gossamer backup saved --config depot/core.toml; cp depot/data/core/backup.key .
        gossamer verify saved --age-key backup.key");
}
