//! `serve`, `format` and `setup`, on what `init` has written.

use gossamer_tests::process::Process;
use gossamer_tests::python::{self, Distribution};
use gossamer_tests::site::Site;
use rustix::process::Signal;

use super::site;

const HOST: &str = "host";
const INIT: &str = "echo a-long-password >password; gossamer init depot --user ada --password-file password";

/// What it has started ends with it, also if it is killed.
pub(super) fn serve(site: &Site) -> Process {
    site.write("serve.log", "");
    let serving = site.start(HOST, "serve.log", "exec gossamer serve depot >&2");
    site.eventually("grep 'core ready' serve.log");
    serving
}

#[test]
fn formats_come_and_go_whether_or_not_the_registry_runs_and_keep_their_content() {
    let Some(site) = site(&[HOST], &[]) else { return };
    site.refuses("gossamer serve depot", "has no core.toml");
    site.sh(&format!(
        "{INIT} --plugins ''; gossamer format add depot static; echo '# mine' >>depot/agent.toml"
    ));
    site.refuses("gossamer format add depot go nmp", "no bundled plugin");
    site.refuses(": >depot/go.json; gossamer format add depot go", "correct or delete");
    site.sh("rm depot/go.json; ! grep go.json depot/agent.toml");
    let mut serving = serve(&site);
    site.refuses("gossamer serve depot", "another `gossamer serve` runs");
    site.sh("gossamer login --user ada --password-file password");
    site.until_instances(HOST, "static", 1);
    site.sh("gossamer push static --repo docs password; gossamer format add depot npm; gossamer format add depot npm");
    assert!(site.sh("gossamer repo show npm/typo 2>&1").contains("npm/typo does not exist"));
    assert!(!site.sh("gossamer repo show static/docs 2>&1").contains("does not exist"));
    site.sh("gossamer format remove depot static");
    assert!(!site.sh("gossamer mesh plugins").contains("static"));
    serving.signal(Signal::HUP);
    site.eventually("grep -c 'Read the configuration again' serve.log | grep -x 2");
    assert!(serving.stop().success());
    assert_eq!(site.sh("ss -Hltn"), "");

    site.sh("gossamer format add depot go static; grep '# mine' depot/agent.toml");
    let serving = serve(&site);
    for plugin in ["go", "npm", "static"] {
        site.until_instances(HOST, plugin, 1);
    }
    site.sh("curl -fsS -u ada:a-long-password 127.0.0.1:5000/artifacts/static/docs/file/password | cmp - password");
    serving.signal(Signal::KILL);
    site.eventually("test -z \"$(ss -Hltn)\"");
}

#[test]
fn a_second_set_up_keeps_the_first_working_with_a_self_signed_certificate() {
    let Some(site) = site(&[HOST], &[]) else { return };
    let (Some(pip), Some(twine)) = (python::program("pip"), python::program("twine")) else { return };
    site.name(&[("depot.test", site.net.address(HOST).to_string())]);
    site.sh(&format!("ip route add default dev eth0; {INIT} --plugins pypi --host depot.test"));
    let mut serving = serve(&site);
    site.sh("curl -fsSk https://depot.test:5000/api/v1/certificate | jq -j .pem >tls.pem; cmp tls.pem depot/tls.pem
        gossamer login https://depot.test:5000 --user ada --password-file password --ca tls.pem");
    site.until_instances(HOST, "pypi", 1);
    site.write(
        "linked",
        "machine other.test login me password mine\r\nmachine depot.test login old password gone",
    );
    site.sh("ln -s linked .netrc");
    site.refuses("gossamer setup pypi/first", "has another login for depot.test");
    assert!(!site.path(".pypirc").exists());
    site.refuses("gossamer setup pypi/first --scope a", "--scope is only for npm");
    for (name, flags) in [("first", "--replace"), ("second", "")] {
        Distribution::wheel(name, "1.0", &[]).write_to(&site.path(name));
        site.sh(&format!(
            "gossamer setup pypi/{name} {flags}; {:?} upload -r {name}-depot-test-5000 {name}/*",
            twine.get_program()
        ));
    }
    site.sh("gossamer access-token create narrow --repositories pypi/second --rights pull >narrow
        GOSSAMER_TOKEN_FILE=narrow gossamer setup pypi/second | grep stays");
    let download = format!("{:?} download --no-input --disable-pip-version-check", pip.get_program());
    site.sh(&format!("{download} first; {download} second --index-url https://depot.test:5000/artifacts/pypi/second/simple/"));
    assert!(site.read("linked").contains("machine other.test login me password mine\r\n"));
    assert_eq!(
        site.sh("stat -c %a linked .pypirc | xargs; gossamer access-token list | grep -c gossamer-setup"),
        "600 600\n1"
    );
    assert_eq!(site.sh("grep -rl a-long-password linked .pypirc .config password"), "password");
    site.sh("export HOME=$PWD/other-machine
        gossamer login https://depot.test:5000 --user ada --password-file password --ca tls.pem; gossamer setup pypi/first" );
    site.sh("for number in 1 2 3 4; do gossamer setup pypi/parallel$number & done; wait");
    assert_eq!(site.sh("grep -c '^.parallel' .pypirc"), "4");
    site.sh("gossamer access-token list | grep -o 'gossamer-setup[-0-9]*' | xargs -n1 gossamer access-token revoke; gossamer setup pypi/first");
    assert_eq!(
        site.sh("grep -ho 'gsat_[[:graph:]]*' .pypirc linked | grep -vFf narrow | sort -u | wc -l"),
        "1"
    );
    let said = site.fails(HOST, "gossamer user create bob --password-file password; GOSSAMER_TOKEN=bob:a-long-password gossamer setup pypi/first");
    assert!(said.contains("403") && !said.contains("gossamer login"), "{said}");
    assert!(serving.stop().success());
}
