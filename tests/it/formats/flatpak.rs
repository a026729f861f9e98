//! Signed OSTree and Flatpak repositories, with their real clients. The ostree plugin's own tests have its refusals.

use super::{PUBLIC, World, user};

/// Flatpak sends no password, so anyone may pull. It keeps all its state in the host's directory, and has no bus.
const SHELL: &str = r#"
export FLATPAK_SYSTEM_DIR=$HOME/system FLATPAK_SYSTEM_CACHE_DIR=$HOME/system FLATPAK_TRIGGERSDIR=$HOME/none
export DBUS_SYSTEM_BUS_ADDRESS=unix:path=$HOME/none DBUS_SESSION_BUS_ADDRESS=unix:path=$HOME/none
export GOSSAMER_OSTREE_SIGNING_KEY=$HOME/keys GOSSAMER_OSTREE_UNSIGNED='other, waived'
# With ~/.gnupg, all tests would share the agent in /run/user. This one ends when its directory is removed.
export GNUPGHOME=$HOME/gpg
SIGN=--gpg-sign=os@example.org UP=http://mirror.example.org:8000
url() { echo http://127.0.0.1:5000/artifacts/ostree/$1/repo; }
sam() { GOSSAMER_TOKEN=sam:a-long-password gossamer "$@"; }
follows() { name=$1 from=$2; shift 2; gossamer repo set ostree/$name --upstream $from --option gpg_key=$(base64 -w0 upstream.asc) "$@"; }
same() { from=$1 to=$2; shift 2; for f; do curl -fsSL $(url $to)/$f | cmp - $from/$f; done; }
lacks() { test $(curl -so /dev/null -w '%{http_code}' $(url $1)/$2) = 404; }

runtime() {
    rm -rf b; mkdir -p b/usr b/files; echo $3 >b/usr/version; printf '[Runtime]\nname=org.example.%s\n' $2 >b/metadata
    flatpak build-export --runtime $SIGN ${4:-} $1 b stable
}
app() {
    rm -rf b; mkdir -p b/files/share/app-info/xmls b/export; echo $2 >b/files/version
    printf '[Application]\nname=org.example.App\nruntime=org.example.Base/%s/stable\n' $(flatpak --default-arch) >b/metadata
    echo '<components><component type="desktop"><id>org.example.App</id></component></components>' | gzip >b/files/share/app-info/xmls/org.example.App.xml.gz
    flatpak build-export $SIGN $1 b stable
}
index() { flatpak build-update-repo $SIGN --generate-static-deltas --title=Samples "$@"; }
user() { FLATPAK_USER_DIR=$HOME/users/$who XDG_CACHE_HOME=$HOME/users/$who.cache flatpak --user "$@"; }
installs() {
    who=$1; user remote-add --if-not-exists --gpg-import=trusted.gpg --collection-id=org.example.Apps depot $(url $1)
    user install -y --noninteractive --or-update depot org.example.$2
    grep -x $3 users/$1/*/org.example.$2/*/stable/active/files/version
}

commit() {
    ostree init --repo=$1 --mode=archive; mkdir -p tree/usr; echo $2 $3 >tree/usr/version; ostree commit --repo=$1 -b $2 $SIGN tree
    ostree static-delta generate --repo=$1 $([ $3 = 1 ] && echo --empty) $2; summary $1
}
summary() { ostree summary --repo=$1 -u $SIGN; }
pulls() {
    c=--repo=users/$1; ostree init $c --mode=bare-user-only
    ostree remote add $c --force --gpg-import=trusted.gpg --set=gpg-verify-summary=${4:-true} depot $(url $1)
    ostree pull $c --require-static-deltas depot $2; ostree cat $c depot:$2 /usr/version | grep -x "$2 $3"
    copies $1
}
copies() {
    rm -rf copy; ostree init --repo=copy --mode=archive; ostree remote add --repo=copy --gpg-import=trusted.gpg depot $(url $1)
    ostree pull --repo=copy --mirror --depth=-1 --disable-static-deltas depot; ostree fsck --repo=copy
}
"#;

/// The plugin has a key only for the repository `keyed`.
fn world(settings: &str) -> Option<World> {
    let world = World::new(&["flatpak", "ostree", "gpg"])?;
    world.write("shell", SHELL);
    world.sh("cat shell >>env; . ./shell; mkdir -m 700 gpg keys users
        for who in os depot; do gpg --batch --passphrase '' --quick-generate-key $who@example.org ed25519 sign never; done
        gpg --export >trusted.gpg; gpg -a --export os@ >upstream.asc; gpg -a --export-secret-keys depot@ >keys/keyed.asc");
    Some(world.with_web().with_resources(settings, &(user("sam", &[]) + PUBLIC), &["ostree"]))
}

const APPS: &str = "ostree init --repo=www/up --mode=archive --collection-id=org.example.Apps; runtime www/up Base 1; app www/up 1";

#[test]
fn flatpak_installs_and_updates_from_mirrors_and_their_copies() {
    let Some(world) = world("") else { return };
    world.sh(APPS);
    // Only the index lists the second architecture.
    world.sh("runtime www/up Old 1; runtime www/up Base 1 --arch=s390x
        ostree config --repo=www/up set flatpak.summary-arches $(flatpak --default-arch); index www/up
        follows apps $UP/up; gossamer ostree sync apps; installs apps App 1
        user update --appstream depot; zgrep org.example.App users/apps/appstream/depot/*/active/appstream.xml.gz
        user install -y --noninteractive depot org.example.Base/s390x; gossamer repo promote ostree/apps ostree/stable");
    world.sh("follows keyed $UP/up --option refs=$(ostree refs --repo=www/up | grep -v Old | paste -sd,)
        gossamer ostree sync keyed; installs keyed App 1; user update --appstream depot");
    let details = |who| {
        world.sh(&format!(
            "who={who}; user remote-ls --app --columns=ref,commit,runtime,installed-size,download-size depot"
        ))
    };
    assert_eq!(details("keyed"), details("apps"));

    world.sh("ostree refs --repo=www/up --delete runtime/org.example.Old; app www/up 2; index www/up
        gossamer ostree sync keyed; installs keyed App 2; gossamer ostree sync apps; installs apps App 2
        same www/up apps summary summary.sig summary.idx summary.idx.sig");
    let refs = world.sh("gossamer ostree refs apps");
    assert!(refs.contains("App") && !refs.contains("Old"), "{refs}");
    let promote = "repo promote ostree/apps ostree/stable --allow-deletions";
    world.refuses(&format!("sam {promote}"), "delete");
    world.sh(&format!("gossamer {promote} | grep Old; installs stable App 2"));
    // `ostree summary` leaves the index as it was.
    world.sh("runtime www/up New 1 --no-update-summary; summary www/up; gossamer ostree sync apps; lacks apps summary.idx; installs apps New 1");
}

#[test]
fn flatpak_installs_what_several_builds_have_pushed_to_a_registry_without_deletes() {
    let Some(world) = world("registry.deletes = false") else { return };
    world.sh(APPS);
    world.sh("index www/up; for r in apps keyed; do sam push ostree --repo $r www/up; installs $r App 1; done
        app www/up 2; index www/up; sam push ostree --repo apps www/up; installs apps App 2
        ostree init --repo=more --mode=archive --collection-id=org.example.Apps; runtime more More 1 --end-of-life=retired; index more");
    world.sh("sam push ostree --repo keyed more; lacks keyed summary.idx; installs keyed More 1
        user remote-ls --all --columns=options depot | grep eol=retired
        sam repo promote ostree/apps ostree/keyed 'app/org.example.App/**'; installs keyed App 2
        user update --appstream depot; sam push ostree --repo keyed www/up; user update --appstream depot");
}

#[test]
fn ostree_verifies_what_was_mirrored_pushed_and_promoted() {
    let Some(world) = world("") else { return };
    world.sh("mkdir -p tree/usr/bin tree/empty; ln -s usr/bin tree/bin; head -c 300000 /dev/urandom >tree/usr/bin/big
        commit www/up x 1; commit www/up y 1; ostree static-delta generate --repo=www/up --empty --inline y; summary www/up");
    world.sh(
        "follows os https://mirror.example.org/up --option max_delete_percent=40; gossamer ostree sync os
        pulls os x 1; pulls os y 1; gossamer repo snapshot ostree/os ostree/then
        sam push ostree --repo testing www/up; sam repo promote ostree/testing ostree/keyed x; pulls keyed x 1
        sam repo promote ostree/testing ostree/waived y; pulls waived y 1 false",
    );
    assert!(!world.get("/artifacts/ostree/testing/repo/").contains("incoming"));
    world.refuses("sam repo promote ostree/testing ostree/stable x --dry-run", "also lists y");

    // The client does without a delta that an index lists and the mirror has left out.
    world.sh("ostree config --repo=www/up set core.no-deltas-in-summary true; commit www/up x 2; part=$(echo www/up/deltas/*/*-*/0)
        cp $part good; truncate -s -1 $part; gossamer ostree sync os >said; grep '/0 does not match its checksum' said
        cp -r users/os early; ostree pull --repo=early depot x
        cp good $part; gossamer ostree sync os; pulls os x 2; pulls then x 1
        sam push ostree --repo testing www/up; sam repo promote ostree/testing ostree/keyed x; pulls keyed x 2");

    world.sh("follows part $UP/up --option refs=x --option depth=-1 --option no_static_deltas=true
        gossamer ostree sync part 2>said; grep 'is not signed' said
        lacks part $(cd www/up; echo deltas/*/*-*/superblock); copies part; ostree cat --repo=copy x^ /usr/version | grep -x 'x 1'
        commit own own 1; gossamer push ostree --repo part own 2>said; grep 'is not signed' said
        (GOSSAMER_TOKEN_FILE=admin.token gossamer doctor || true) | grep 'ostree/part: The new summary is not signed'");
    world.refuses(
        "ostree refs --repo=www/up --delete y; summary www/up; gossamer ostree sync os",
        "would delete 1 of 2",
    );
    world.sh("gossamer ostree sync os --allow-deletions; lacks os refs/heads/y; same www/up os summary summary.sig");
    world.refuses(
        "ostree init --repo=bare --mode=bare-user-only; gossamer push ostree --repo testing bare",
        "archive mode",
    );
    world.sh("gossamer repo set ostree/keyless --upstream $UP/up");
    world.refuses("gossamer ostree sync keyless", "no_gpg_verify");
}
