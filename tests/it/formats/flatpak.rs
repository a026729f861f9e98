//! Signed OSTree and Flatpak repositories, with their real clients.

use super::World;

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
    rm -rf copy; ostree init --repo=copy --mode=archive; ostree remote add --repo=copy --no-gpg-verify depot $(url $1)
    ostree pull --repo=copy --mirror --depth=-1 --disable-static-deltas depot
}
"#;

/// The plugin has a key only for the repository `keyed`.
fn world(settings: &str) -> Option<World> {
    let world = World::new(&["flatpak", "ostree", "gpg"])?;
    world.write("shell", SHELL);
    world.sh("cat shell >>env; . ./shell; mkdir -m 700 gpg keys users
        for who in os depot; do gpg --batch --passphrase '' --quick-generate-key $who@example.org ed25519 sign never; done
        gpg --export >trusted.gpg; gpg -a --export os@ >upstream.asc; gpg -a --export-secret-keys depot@ >keys/keyed.asc
        echo a-long-password | gossamer user add sam --accounts accounts --password-file -");
    Some(world.with_web().with_core(&format!("access.anonymous_pull = true\n{settings}"), &["ostree"]))
}

const APPS: &str = "ostree init --repo=www/up --mode=archive --collection-id=org.example.Apps; runtime www/up Base 1; app www/up 1";

#[test]
fn flatpak_installs_and_updates_from_mirrors_and_their_copies() {
    let Some(world) = world("") else { return };
    world.sh(APPS);
    // Only the index lists the second architecture.
    world.sh("runtime www/up Old 1; runtime www/up Base 1 --arch=s390x
        ostree config --repo=www/up set flatpak.summary-arches $(flatpak --default-arch); index www/up
        gossamer ostree mirror apps $UP/up --key upstream.asc; installs apps App 1
        user update --appstream depot; zgrep org.example.App users/apps/appstream/depot/*/active/appstream.xml.gz
        user install -y --noninteractive depot org.example.Base/s390x
        gossamer repo snapshot ostree/apps ostree/then; gossamer repo promote ostree/apps ostree/stable; installs stable App 1");
    let some = "$UP/up --key upstream.asc $(ostree refs --repo=www/up | grep -v Old | sed 's/^/--ref /')";
    world.refuses(&format!("gossamer ostree mirror some {some}"), "also lists runtime/org.example.Old");
    world.sh(&format!(
        "gossamer ostree mirror keyed {some}; installs keyed App 1; user update --appstream depot"
    ));
    let details = |who| {
        world.sh(&format!(
            "who={who}; user remote-ls --app --columns=ref,commit,runtime,installed-size,download-size depot"
        ))
    };
    assert_eq!(details("keyed"), details("apps"));

    world.sh("app www/up 2; index www/up; gossamer ostree sync keyed; installs keyed App 2
        gossamer ostree sync apps; gossamer repo promote ostree/apps ostree/stable; installs stable App 2
        ostree refs --repo=www/up --delete runtime/org.example.Old; app www/up 3; index www/up; gossamer ostree sync apps; installs apps App 3
        same www/up apps summary summary.sig summary.idx summary.idx.sig; installs then App 1");
    assert!(!world.sh("gossamer ostree refs apps").contains("Old"));
    let promote = "repo promote ostree/apps ostree/stable";
    world.refuses(&format!("gossamer {promote}"), "--allow-deletions");
    world.refuses(&format!("sam {promote} --allow-deletions"), "delete");
    world.sh(&format!(
        "gossamer {promote} --allow-deletions | grep Old; same www/up stable summary summary.sig summary.idx"
    ));
    world.refuses("cp -r www/up www/torn; rm www/torn/summaries/*.gz; gossamer ostree mirror torn $UP/torn --key upstream.asc", "--skip-unreadable");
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
    world.refuses("sam push ostree --repo apps more", "no key to sign");
    assert!(!world.sh("gossamer ostree refs apps").contains("More"));
    world.sh("same www/up apps summary summary.sig summary.idx
        sam push ostree --repo keyed more; lacks keyed summary.idx; installs keyed More 1
        user remote-ls --all --columns=options depot | grep eol=retired
        sam repo promote ostree/apps ostree/keyed 'app/org.example.App/**'; installs keyed App 2
        user update --appstream depot; sam push ostree --repo keyed www/up; user update --appstream depot");
    world.sh("ostree init --repo=foreign --mode=archive --collection-id=org.example.Foreign; runtime foreign Foreign 1");
    world.refuses("sam push ostree --repo keyed foreign", "collection org.example.Foreign");
}

#[test]
fn a_ref_is_pushed_and_promoted_with_its_objects_and_deltas_or_not_at_all() {
    let Some(world) = world("") else { return };
    world.sh("commit build os/main 1; commit build os/next 1; sam push ostree --repo testing build; pulls testing os/main 1");
    world.refuses("sam repo promote ostree/testing ostree/stable os/main --dry-run", "also lists os/next");
    world.refuses("sam repo promote ostree/testing ostree/keyed os/main os/absent", "os/absent");
    world.sh(
        "lacks keyed summary; sam repo promote ostree/testing ostree/keyed os/main; pulls keyed os/main 1
        lacks keyed objects/$(ostree rev-parse --repo=build os/next | sed 's,..,&/,').commit
        commit build os/main 2; sam push ostree --repo testing build; pulls testing os/main 2
        sam repo promote ostree/testing ostree/keyed refs/heads/os/main; pulls keyed os/main 2
        sam repo promote ostree/testing ostree/waived os/next; pulls waived os/next 1 false",
    );
    assert!(!world.get("/artifacts/ostree/testing/repo/").contains("incoming"));

    world.sh("mv keys/keyed.asc key; echo broken >keys/keyed.asc; commit old os/old 1");
    world.refuses("sam push ostree --repo keyed old", "lacks a usable signing key");
    assert!(world.sh("GOSSAMER_TOKEN_FILE=admin.token gossamer doctor || true").contains("keyed.asc"));

    // As `beskarctl` pushes: a title is only the last component of the path.
    world.sh(r#"mv key keys/keyed.asc; cd old; v2=http://ada:a-long-password@127.0.0.1:5000/v2/artifacts/ostree/beskar/file
        blob() { d=sha256:$(sha256sum <$1 | cut -c-64); curl -fs --data-binary @$1 "$v2/blobs/uploads/?digest=$d"; echo "\"digest\":\"$d\",\"size\":$(wc -c <$1)"; }
        config='"config":{"mediaType":"application/vnd.ciq.ostree.file.v1.config+json",'$(blob /dev/null)}
        for f in $(find * -type f); do
            case $f in */*) tag=$(printf %s $f | md5sum | cut -c-32);; *) tag=$f;; esac
            layer='"mediaType":"application/vnd.ciq.ostree.v1.file","annotations":{"org.opencontainers.image.title":"'${f##*/}'"},'$(blob $f)
            curl -fsS -X PUT -H content-type:application/vnd.oci.image.manifest.v1+json -d "{\"schemaVersion\":2,$config,\"layers\":[{$layer}]}" $v2/manifests/$tag
        done; cd ..
        sam repo promote ostree/beskar ostree/keyed os/old; pulls keyed os/old 1
        sam repo promote ostree/beskar ostree/whole; pulls whole os/old 1"#);
    world.refuses("sam repo promote ostree/beskar ostree/keyed old", "not found");

    world.sh("commit build os/main 3; cp -r build partless; find partless/deltas -name 0 -delete; find build -name '*.filez' -delete");
    world.refuses("sam push ostree --repo fresh partless", "static delta");
    world.refuses("sam push ostree --repo testing build", ".filez, which is missing");
    world.sh("curl -fL $(url testing)/refs/heads/os/main | grep $(ostree rev-parse --repo=build os/main^)");
    world.sh("c=objects/$(sed 's,..,&/,' build/refs/heads/os/main).commit; put() { curl -fu ada:a-long-password -T build/$1 $(url keyed)/$2; }
        put $c $c; put refs/heads/os/main refs/heads/hollow
        sam push ostree --repo keyed old 2>said; grep 'left out: hollow' said; pulls keyed os/old 1");
    world.refuses("cp old/summary.sig stale; commit old os/old 2; cp stale old/summary.sig; sam push ostree --repo whole old", "belongs to another summary");
}

/// Serves `www`, and puts `www/next` in place of `www/up` at the first request for a directory's object.
const CHANGING: &str = "import http.server as h, os
class Files(h.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.path.endswith('.dirtree') and os.path.exists('next'): os.rename('up', 'gone'); os.rename('next', 'up')
        super().do_GET()
os.chdir('www'); h.HTTPServer.request_queue_size = 64; h.HTTPServer(('127.0.0.1', 8001), Files).serve_forever()";

#[test]
fn a_sync_publishes_a_verified_state_of_the_upstream_or_nothing() {
    let Some(world) = world("") else { return };
    world.write("changing.py", CHANGING);
    let _upstream = world.listen("changing", 8001, "python3 changing.py");
    world.sh("commit www/up pruned 1; for ref in x y z; do commit www/next $ref 1; done
        gossamer ostree mirror os http://127.0.0.1:8001/up --key upstream.asc --max-delete-percent 40; pulls os x 1
        gossamer ostree mirror part $UP/up --key upstream.asc --ref x 2>&1 | grep 'is not signed'; pulls part x 1 false
        ostree static-delta generate --repo=www/up --empty --inline z; summary www/up; gossamer ostree sync os
        commit own own 1; gossamer push ostree --repo keyed own; gossamer ostree mirror keyed $UP/up --key upstream.asc
        cp -r www/up before; ostree config --repo=www/up set core.no-deltas-in-summary true; commit www/up x 2");
    world.refuses("cp before/summary.sig www/up; gossamer ostree sync os", "summary.sig is refused");
    world.refuses("rm www/up/summary.sig; gossamer ostree sync os", "has a signed summary");
    world.refuses("gossamer ostree sync keyed", "no longer signed with a trusted key");
    world.sh("same before os summary summary.sig refs/heads/x
        cp keys/keyed.asc keys/doubt.asc; ostree summary --repo=www/up -u --gpg-sign=depot@example.org
        gossamer ostree mirror doubt $UP/up --key upstream.asc --ref x 2>said; grep 'its summary is not' said
        gossamer push ostree --repo doubt own 2>said; grep 'could not verify' said; lacks doubt summary.sig
        (GOSSAMER_TOKEN_FILE=admin.token gossamer doctor || true) | grep 'ostree/part: The new summary is not signed'
        summary www/up; truncate -s -1 www/up/deltas/*/*-*/0; gossamer ostree sync os >said; grep '/0 does not match its checksum' said
        lacks os $(cd www/up; echo deltas/*/*-*/superblock); cp -r users/os early; ostree pull --repo=early depot x
        ! gossamer repo promote ostree/doubt ostree/keyed x 2>said; grep 'could not verify' said
        gossamer ostree mirror lean $UP/up --key upstream.asc --no-static-deltas
        ostree static-delta generate --repo=www/up x; ostree static-delta generate --repo=www/up --empty --inline y; summary www/up
        gossamer ostree sync os; pulls os x 2; pulls os y 1");
    world.refuses(
        "ostree refs --repo=www/up --delete y z; summary www/up; gossamer ostree sync os",
        "refs y, z: the sync would delete 2 of 3",
    );
    world.sh(
        "pulls os z 1; for r in os keyed; do gossamer ostree sync $r --allow-deletions; lacks $r refs/heads/z; done
        same www/up os summary summary.sig; pulls keyed own 1",
    );
}
