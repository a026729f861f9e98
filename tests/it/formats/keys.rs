//! The life of signing keys, with the clients of apt, yum and ostree. No repository changes while its keys do.

use super::World;

const SHELL: &str = r#"
export GOSSAMER_APT_SIGNING_KEY=$HOME/signing.asc GOSSAMER_YUM_SIGNING_KEY=$HOME/signing.asc
export GOSSAMER_OSTREE_SIGNING_KEY=$HOME/signing.asc
core=http://127.0.0.1:5000/artifacts
ago() { days=$1; shift; gpg --batch --passphrase '' --faked-system-time $(($(date +%s) - days * 86400))! "$@"; }
fingerprint() { gpg --with-colons -k $1@ | awk -F: '/^fpr/ { print $10; exit }'; }
signs() { for key; do gpg --armor --export-secret-keys $key@; done >next.asc; mv next.asc signing.asc; }
findings() { GOSSAMER_TOKEN_FILE=admin.token gossamer doctor | grep -A2 "^signing-key-" || true; }

# New clients that know only this key.
trusts() {
    gpg --armor --export $1@ >trusted.asc
    client "deb [signed-by=$HOME/trusted.asc] $core/apt/shop stable main"
    rm -rf pulled dnf; ostree init --repo=pulled --mode=archive
    ostree remote add --repo=pulled --gpg-import=trusted.asc --set=gpg-verify-summary=true origin $core/ostree/shop/repo
    ostree remote refs --repo=pulled origin
    ROOT=dnf dnf -qy --repofrompath=r,$core/yum/shop/repo --setopt=r.repo_gpgcheck=1 --setopt=r.skip_if_unavailable=0 \
        --setopt=r.gpgkey=file://$HOME/trusted.asc makecache
}
"#;

#[test]
fn keys_are_replaced_without_a_gap_and_doctor_warns_of_their_end() {
    let Some(world) = World::new(&["gpg", "apt-get", "dpkg-deb", "dnf", "ostree"]) else { return };
    world.write("env", world.read("env") + include_str!("packages/apt/functions.sh") + SHELL);
    world.sh("prepare
        ago 400 --quick-generate-key old@example.org ed25519 cert never
        ago 400 --quick-add-key $(fingerprint old) ed25519 sign 1y
        ago 40 --quick-add-key $(fingerprint old) ed25519 sign 50d
        ago 1 --quick-generate-key new@example.org rsa2048 sign 2y
        ago 400 --quick-generate-key ended@example.org ed25519 sign 1y
        signs old");
    let world = world.with_resources("", super::PUBLIC, &["apt", "yum", "ostree"]);
    world.rpm(".", "demo", "1.0");
    let pushed = world.sh("push $(deb demo 1.0); date +%s");
    world.sh("gossamer push yum --repo shop demo*.rpm
        ostree init --repo=os --mode=archive; ostree commit --repo=os -b main etc; gossamer push ostree --repo shop os");
    world.eventually(&format!("test $(date +%s) -gt {pushed}"));
    world.sh("trusts old");
    world
        .sh(&format!("test $(date +%s -d \"$(sed -n 's/^Date: //p' state/lists/*InRelease)\") -le {pushed}"));
    world.refuses("trusts new", "NO_PUBKEY");
    let assert_found = |finding: &str| {
        let found = world.sh("findings");
        assert!(found.starts_with(finding), "{found}");
        assert!(found.contains("concerns plugin/apt, plugin/ostree, plugin/yum"), "{found}");
    };
    assert_found("signing-key-expiring (warning)");
    world.eventually("curl -s 127.0.0.1:5000/metrics | grep 'finding{cause=\"signing-key-expiring\"} 1'");

    world.sh("signs ended old new");
    world.eventually("trusts new");
    world.sh("trusts old");
    assert_found("signing-key-expiring (warning)");
    world.sh("signs ended new");
    assert_eq!(world.sh("findings"), "");

    world.sh("signs new; gpg --armor --export-secret-keys old@ | head -n 3 >>signing.asc");
    assert_found("signing-key-unused (warning)");
    world.sh("signs ended");
    assert_found("signing-key-expired (100 %)");
    world.sh("ago 0 --quick-set-expire $(fingerprint ended) 1y; signs ended; sed -i 's/$/ \\r/' signing.asc");
    world.eventually("trusts ended");
    assert_eq!(world.sh("findings"), "");
    world.sh("sed 's/^://' gpg/openpgp-revocs.d/$(fingerprint new).rev | gpg --import; signs new");
    assert_found("signing-key-expired (100 %)");
}
