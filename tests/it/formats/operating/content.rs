//! The pages on deleting, on clean-ups and on the key that signs indexes.

use super::World;
use crate::manual::{blocks, lines};

const VERSIONS: &str = "ask artifacts/npm/shop/ui | jq -r '.versions | keys[]' | xargs";
const TAGS: &str = "ask v2/shop/web/tags/list | jq -r '.tags[]' | sort -V | xargs";

#[test]
fn the_pages_on_deleting_and_on_clean_ups_work() {
    let Some(world) = World::of_operator(&["script"]) else { return };
    // The clean-ups would otherwise spare the test's images for an hour.
    let world = world.with_depot(&["npm", "maven"], "[registry.collection]\ngrace_seconds = 0");
    deleting(&world);
    retention(&world);
}

fn deleting(world: &World) {
    let [everyday, for_good] = blocks("operating/deleting");
    let [version, image, repository, list, undo] = lines(&everyday);
    world.publish("shop", "ui", "1.1.0");
    world.publish("shop", "ui", "1.2.0");
    let digest = world.sh("image shop/web:1.1");
    let secret = world.sh("image shop/web:1.2");

    world.prints(version, &[]);
    assert_eq!(world.sh(VERSIONS), "1.1.0");
    world.confirms(&image.replace("sha256:DIGEST", &digest));
    assert_eq!(world.sh(TAGS), "1.2");
    world.confirms(repository);
    world.refuses("ask artifacts/npm/shop/ui", "404");
    world.prints(list, &["1.1.0", "1.2.0"]);
    world.prints(undo, &[]);
    assert_eq!(world.sh(VERSIONS), "1.2.0");

    let [version, image] = lines(&for_good);
    let layer = world.sh(&format!("ask v2/shop/web/manifests/{secret} | jq -r '.layers[0].digest[7:]'"));
    let on_disk = format!("find depot/data/core -name '*{layer}*' | wc -l");
    assert_eq!(world.sh(&on_disk), "1");
    world.prints(version, &[]);
    world.confirms(image);
    assert_eq!(world.sh(&on_disk), "0");
    world.refuses(undo, "1.2.0");
}

fn retention(world: &World) {
    let [single, many, collect, at_once] = blocks("operating/retention");
    let [dry_run, images, snapshots, untagged, unused, team, show, lift] = lines(&single);
    world.sh("for tag in v1.2 $(seq 12); do image shop/web:$tag; done; image shop/ci:1; image shop/ci/app:1");
    world.publish("shop", "ui", "2.0.0");

    world.prints(dry_run, &["shop/web:1", "shop/web:2"]);
    assert_eq!(world.sh(TAGS), "1 2 3 4 5 6 7 8 9 10 11 12 v1.2");
    world.confirms(images);
    world.sh(&[snapshots, untagged, unused, team].join("\n"));
    assert_eq!(world.sh(TAGS), "3 4 5 6 7 8 9 10 11 12 v1.2");
    assert_eq!(world.sh(VERSIONS), "2.0.0");
    world.prints(
        "gossamer repo keep maven/shop; gossamer repo keep shop/ci",
        &["the last 3 pre-releases", "without a tag for 7d"],
    );
    world.prints(show, &["the last 10 versions, and what matches v*"]);
    world.sh(lift);
    world.prints(show, &["the last 20 versions, by the rule of team:shop"]);

    world.sh(&many);
    world.prints("gossamer repo keep shop/web", &["the last 5 pre-releases", "by the rule of team:shop"]);
    world.prints("gossamer repo keep shop/ci/app", &["shop/ci/**"]);
    world.prints("gossamer repo keep npm/public", &["npm/*"]);

    world.prints(&collect, &["Would remove", "Removed"]);
    world.prints("gossamer repo undo shop/web", &["clean-up"]);
    world.prints(&at_once, &[]);
    assert!(!world.prints("gossamer repo undo shop/web", &[]).contains("clean-up"));
    assert_eq!(world.sh(TAGS), "3 4 5 6 7 8 9 10 11 12 v1.2");
}

#[test]
fn the_page_on_signing_keys_works() {
    let Some(world) = World::of_operator(&["gpg", "gpgv", "dpkg-deb"]) else { return };
    let world = world.with_depot(&["static"], "");
    let [add] = blocks("operating/signing-keys");
    world.write(
        "demo/DEBIAN/control",
        "Package: demo\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: d\n",
    );
    // With ~/.gnupg, all tests would share the agent in /run/user.
    world.sh("echo 'export GNUPGHOME=$HOME/gpg' >>env; mkdir -m 700 gpg");
    world.sh("for key in old new; do
            gpg --batch --passphrase '' --quick-generate-key $key@example.org ed25519 sign never; gpg --export $key@ >$key.gpg
        done
        gpg --armor --export-secret-keys old@ >apt.asc; gpgconf --kill gpg-agent
        gossamer plugin add apt --variable GOSSAMER_APT_SIGNING_KEY=$HOME/apt.asc
        dpkg-deb -b demo demo.deb; gossamer push apt --repo shop demo.deb");
    let signatures = "ask artifacts/apt/shop/dists/stable/InRelease | gpgv --keyring ./old.gpg --keyring ./new.gpg 2>&1 | grep -c 'Good signature'";
    assert_eq!(world.sh(signatures), "1");

    world.sh(&format!("{add}\ngpgconf --kill gpg-agent"));
    world.eventually(&format!("{signatures} | grep -x 2"));
    world.prints("ask artifacts/apt/shop/key.asc | gpg --show-keys", &["old@example.org", "new@example.org"]);
}
