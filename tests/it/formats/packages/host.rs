//! What the host does for every format, by npm's protocol.

use super::super::UNRELIABLE;
use super::{World, blocks};

/// `publish REPOSITORY NAME VERSION [CONTENT [TAG]]`, and `offer NAME VERSION:DAYS…`, which writes an upstream's package.
pub(super) const FUNCTIONS: &str = r#"
get() { at=$1; shift; curl -sSL --fail-with-body -H "Authorization: Bearer $TOKEN" "$@" "http://127.0.0.1:5000/artifacts/npm/$at"; }
versions() { get "$1" >packument; jq -r '.versions | keys_unsorted | join(" ")' packument; }
pack() {
    d=$(mktemp -dp .); mkdir $d/package; echo "{\"name\": \"$1\", \"version\": \"$2\", \"x\": \"$3\"}" >$d/package/package.json
    tar -cz --mtime=@0 -C $d package
}
publish() {
    printf '{"versions": {"%s": {"name": "%s", "version": "%s", "description": "About %s"}}, "dist-tags": {"%s": "%s"},
        "_attachments": {"a": {"data": "%s"}}}' $3 $2 $3 "$4" ${5:-latest} $3 $(pack $2 $3 "$4" | base64 -w0) | get $1/$2 -X PUT -d @-
}
offer() {
    name=$1; shift; mkdir -p www/npm
    for one; do
        version=${one%:*}; pack $name $version public >www/$name-$version.tgz
        printf '{"name": "%s", "version": "%s", "time": "%s", "dist": {"tarball": "%s", "shasum": "%.40s"}}' $name $version \
            $(date -ud "${one#*:} days ago" +%FT%TZ) ${FILES:-https://mirror.example.org}/$name-$version.tgz "$(sha1sum www/$name-$version.tgz)"
    done | jq -s '{name: .[0].name, versions: INDEX(.version), time: INDEX(.version) | map_values(.time)}' >www/npm/$name
}
admin() { GOSSAMER_TOKEN_FILE=admin.token gossamer "$@"; }
"#;

fn world(settings: &str) -> Option<World> {
    let world = World::new(&["nginx"])?.with_packages(settings, &[]);
    world.write("env", world.read("env") + FUNCTIONS);
    Some(world)
}

fn with_plugin(mut world: World) -> World {
    world.processes.push(world.replica("npm", "one"));
    instances(&world, 1);
    world
}

pub(super) fn instances(world: &World, count: usize) {
    let states = "[.plugins[].instances[].state]";
    let check = format!("input | {states} | length == {count} and all(. == \"admitted\")");
    world.eventually(&format!("admin mesh plugins --output json | jq -ne '{check}'"));
}

#[test]
fn concurrent_publishes_lose_nothing_and_outlast_every_instance() {
    let Some(world) = world("") else { return };
    let replicas = ["one", "two"].map(|name| world.replica("npm", name));
    instances(&world, 2);
    world.sh("for n in $(seq 40); do publish team many 1.0.$n & all=\"$all $!\"; done; for one in $all; do wait $one; done");
    let all = Vec::from_iter((1..=40).map(|number| format!("1.0.{number}"))).join(" ");
    assert_eq!(world.sh("versions team/many"), all);

    let winner =
        world.sh("for n in $(seq 8); do (publish team race 1.0.0 $n >/dev/null && echo $n) & done; wait");
    let content = "get team/race/-/race-1.0.0.tgz | tar -xzO | jq -r .x";
    assert_eq!(world.sh(content), winner);

    for mut replica in replicas {
        replica.stop();
    }
    assert_eq!(world.sh(content), winner);
    let _empty = world.replica("npm", "three");
    instances(&world, 1);
    assert_eq!(world.sh("versions team/many"), all);
    let revalidate = "get team/many --etag-compare etag -o /dev/null -w '%{http_code}'";
    world.sh("get team/many --etag-save etag");
    assert_eq!(world.sh(revalidate), "304");
    world.sh("publish team many 2.0.0");
    assert_eq!(world.sh(revalidate), "200");
}

#[test]
fn versions_are_promoted_frozen_trimmed_found_and_restored() {
    let Some(world) = world("").map(with_plugin) else { return };
    world.sh("publish test app 1.2.0 x lts; for n in 8 9 10; do publish test app 1.$n.0 apples; done; publish test lib 1.0.0
        publish stable lib 1.0.0 other");
    world.refuses("gossamer repo promote npm/test npm/stable", "never changes");
    world.refuses("get stable/app", "404");
    world.refuses("gossamer repo promote npm/test npm/stable app@3.0.0", "not found");
    world.sh("gossamer package delete npm/stable lib");
    world.refuses("gossamer repo promote npm/test npm/stable lib", "was published and deleted");
    world.sh("gossamer package delete npm/stable lib --forget; gossamer repo promote npm/test npm/stable lib 'app@1.[89].*'
        gossamer repo snapshot npm/stable npm/frozen; gossamer repo promote npm/test npm/stable app@1.10.0");
    assert_eq!(world.sh("versions frozen/app; versions stable/app"), "1.8.0 1.9.0\n1.8.0 1.9.0 1.10.0");
    for change in [
        "publish frozen app 2.0.0",
        "gossamer package delete npm/frozen app",
        "gossamer repo set npm/frozen --reserve a",
    ] {
        world.refuses(change, "is a snapshot");
    }

    world.sh("gossamer repo keep npm/test 2");
    assert_eq!(world.sh("versions test/app"), "1.2.0 1.9.0 1.10.0");
    world.sh("publish test app 1.11.0 Pears");
    world.eventually("[ \"$(versions test/app)\" = '1.2.0 1.10.0 1.11.0' ]");
    assert_eq!(
        world.sh("gossamer package search npm/test pears --output json | jq -r .packages[].name"),
        "app"
    );

    retention_and_promotion_change_no_version(&world);
    world.sh("gossamer backup saved --config core.toml; gossamer repo delete artifacts/npm/stable --yes");
    world.refuses("get stable/app", "404");
    world.sh(
        "gossamer restore saved --repository artifacts/npm/stable; get stable/app/-/app-1.9.0.tgz | tar -tz",
    );
    assert_eq!(world.sh("versions stable/app"), "1.8.0 1.9.0 1.10.0");
}

fn retention_and_promotion_change_no_version(world: &World) {
    world.refuses("publish test app 1.8.0 other old", "cannot be used again");
    let promote = |rest: &str| format!("gossamer repo promote npm/stable npm/{rest} 2>&1");
    world.sh(r#"get stable/app -X PUT -d '{"versions": {"1.10.0": {"deprecated": "no"}}}'"#);
    let said = world.sh(&promote("test"));
    for warning in ["app@1.8.0 was deleted", "app@1.10.0 keeps its other state", "latest stays at 1.11.0"] {
        assert!(said.contains(warning), "{said}");
    }
    world.refuses(&promote("test app@1.8.0"), "not among the 2 highest");
    world.sh(&format!("gossamer repo keep npm/test 9; {}", promote("test app@1.8.0")));
    assert_eq!(
        world.sh("versions test/app; get test/app/latest | jq -r .version"),
        "1.2.0 1.8.0 1.10.0 1.11.0\n1.11.0"
    );
    world.sh("gossamer repo keep npm/test 2");
    assert_eq!(world.sh("versions test/app"), "1.2.0 1.10.0 1.11.0");
}

#[test]
fn a_refusal_leaves_nothing_and_rights_and_quotas_hold() {
    let Some(world) = world("registry.quotas = [{ below = 'artifacts/npm/small', manifests = 2 }]") else {
        return;
    };
    let world = with_plugin(world);
    world.sh("admin access-token create ci --robot ci --repositories 'artifacts/npm/team/**' --rights pull,create >ci
        TOKEN=$(cat ci); publish team app 1.0.0; publish team app 2.0.0");
    assert_eq!(world.sh("get team/app/latest | jq -r .version"), "2.0.0");
    for change in ["repo set npm/team --reserve a", "package delete npm/team app", "package purge npm/team"] {
        world.refuses(&format!("GOSSAMER_TOKEN_FILE=ci gossamer {change}"), "lacks the right");
    }
    world.refuses("publish team app 1.0.0 other", "never changes");
    let refused = world.sh("pack app 1.0.0 other | sha256sum | cut -c1-64");
    assert_eq!(world.status("", &format!("/v2/artifacts/npm/team/files/blobs/sha256:{refused}")), "404");

    world.sh("publish small app 1.0.0");
    world.refuses("publish small app 2.0.0", "quota");
    assert_eq!(world.sh("versions small/app"), "1.0.0");
    world.sh("gossamer package delete npm/small app --forget");
    world.refuses("gossamer repo set npm/team --option colour=red", "no option");
    world.refuses("gossamer repo set npm/team --reserve app@1", "only whole packages");
    // The most that fitted beside the plugins of 0.1.0.
    let agent = |own: u8| format!("admin token create --agent '*' --media-types $(seq -s, -f a/b%g {own})");
    world.sh(&agent(22));
    world.refuses(&agent(23), "at most 32");
}

#[test]
fn names_and_ages_hold_for_what_was_fetched_before_and_in_an_outage() {
    let Some(mut world) = world("").map(with_plugin) else { return };
    world.sh("offer left-pad 1.1.0:9 1.2.0:2 1.3.0:1; offer fork 1.0.0:9 2.0.0:9; offer never 1.0.0:9");
    world.sh(&blocks("formats/packages", "sh"));
    assert_eq!(world.sh("versions team/left-pad"), "1.1.0 1.3.0");
    world.refuses("get team/left-pad/-/left-pad-1.2.0.tgz", "minimum age");
    world.refuses("get team/@acme/ui", "local or reserved");
    world.sh("for n in 1 1 1 1 3; do get team/left-pad/-/left-pad-1.$n.0.tgz -o $n.tgz & done; wait; cmp 3.tgz www/left-pad-1.3.0.tgz");
    assert_eq!(world.sh("grep -c 'left-pad-1.1.0' mirror.log; ! grep -e acme -e 1.2.0 mirror.log"), "1");
    assert_eq!(world.sh("get team/left-pad/-/left-pad-1.1.0.tgz -r 2-11 | wc -c"), "10");

    let fork = "get team/fork/-/fork-2.0.0.tgz -o fork.tgz";
    world.sh(&format!("{fork}; publish team fork 1.0.0 own; gossamer package delete npm/team fork"));
    world.refuses(fork, "404");
    world.sh(&format!("publish team fork 1.5.0; gossamer repo set npm/team --merge fork; {fork}"));
    assert_eq!(world.sh("versions team/fork"), "1.5.0 2.0.0");
    world.refuses("get team/fork/-/fork-1.0.0.tgz", "404");
    // A lock file may be ahead of the cached index.
    world.sh("offer fork 1.0.0:9 2.0.0:9 3.0.0:9; get team/fork/-/fork-3.0.0.tgz | tar -tz");

    world.sh("touch www/down; gossamer repo set npm/team --remove --age-exception left-pad@1.3.0");
    world.processes.pop().unwrap().stop();
    let _empty = world.replica("npm", "two");
    instances(&world, 1);
    assert_eq!(
        world.sh("versions team/left-pad; get team/left-pad/-/left-pad-1.1.0.tgz | cmp - 1.tgz"),
        "1.1.0"
    );
    world.refuses("get team/left-pad/-/left-pad-1.3.0.tgz", "minimum age");
    world.refuses("get team/left-pad/-/left-pad-9.0.0.tgz", "error: 50");
    world.refuses("get team/never", "502");
    world.refuses("admin doctor", "upstream-failing");
    world.sh("gossamer package purge npm/team left-pad");
    world.refuses("get team/left-pad/-/left-pad-1.1.0.tgz", "502");
    world.sh(fork);
}

#[test]
fn an_unreliable_upstream_costs_time_and_nothing_else() {
    let Some(world) = world("") else { return };
    world.sh("echo default login a password b >netrc; chmod 600 netrc; echo export GOSSAMER_NETRC=$HOME/netrc >>env");
    let mut world = with_plugin(world);
    world.processes.push(world.listen("web", 8000, "python3 -m http.server -b 127.0.0.1 -d www 8000"));
    world.processes.push(world.unreliable("http://127.0.0.1:8000"));
    world.write("rules", "/slow-1 22s");
    world.sh(&format!(
        "gossamer repo set npm/slow --upstream {UNRELIABLE}/npm/; FILES={UNRELIABLE}; offer slow 1.0.0:1"
    ));
    let _slow = world.start(
        super::HOST,
        "slow.log",
        ". ./env; get slow/slow/-/slow-1.0.0.tgz -o slow.tgz -w '%{url_effective}'",
    );
    world.eventually("grep slow-1 unreliable.log");
    world.write("seed", "1");
    world.sh(&format!(
        "gossamer repo set npm/team --upstream {UNRELIABLE}/npm/ --refresh 0s; FILES={UNRELIABLE}
        for name in a b c d e f; do offer $name 1.0.0:1 2.0.0:1; get team/$name/-/$name-1.0.0.tgz | cmp - www/$name-1.0.0.tgz; done
        rm seed; echo '<html>Log in' >www/npm/a; echo changed | tee www/b-1.0.0.tgz >www/b-2.0.0.tgz"
    ));
    assert_eq!(world.sh("versions team/a"), "1.0.0 2.0.0");
    world.sh("get team/b/-/b-1.0.0.tgz | tar -tz");
    world.refuses("get team/b/-/b-2.0.0.tgz", "does not match its sha1");
    indexes_stay_true_to_what_was_fetched(&world);
    only_not_found_is_a_miss(&world);
    time_releases_a_version(&world);
    world.write("rules", "/npm/c 600s");
    assert_eq!(world.sh("versions team/c"), "1.0.0 2.0.0");
    world.refuses("get team/cold", "the upstream is slow");

    world.sh("offer elsewhere 1.0.0:1; get team/elsewhere/-/elsewhere-1.0.0.tgz | tar -tz");
    assert_eq!(world.sh("cut -d' ' -f3 mirror.log"), "-", "another host gets no login");
    assert_eq!(world.sh("grep ^GET unreliable.log | cut -d' ' -f4,5 | sort -u"), "Basic YTpi");
    world.eventually("grep waited= slow.log && cmp slow.tgz www/slow-1.0.0.tgz");
}

fn indexes_stay_true_to_what_was_fetched(world: &World) {
    let sums = "get team/d/1.0.0 | jq -r .dist.shasum; get team/d/-/d-1.0.0.tgz | sha1sum | cut -c-40";
    let first = world.sh(sums);
    let new = world.sh("pack d 1.0.0 other | tee www/d-1.0.0.tgz | sha1sum | cut -c-40");
    world.sh(&format!("sed -i s/{first:.40}/{new}/ www/npm/d"));
    assert_eq!(world.sh(sums), first);
    world.refuses("admin doctor", "the upstream has changed it");
    world.sh("gossamer package purge npm/team d");
    assert_eq!(world.sh(sums), format!("{new}\n{new}"));
    assert_eq!(world.sh("rm www/npm/d; versions team/d"), "1.0.0 2.0.0");
    world.refuses("gossamer package purge npm/team d; get team/d", "404");
    world.refuses("cp www/npm/e www/npm/E; get team/E", "no packument of E");
}

fn only_not_found_is_a_miss(world: &World) {
    for (theirs, ours) in [(410, 404), (451, 404), (401, 502), (429, 502)] {
        world.write("rules", format!("/npm/new {theirs}"));
        world.refuses("get team/new", &format!("error: {ours}"));
    }
    world.refuses(r#"get team/-/npm/v1/security/advisories/bulk -d '{"e": ["1.0.0"]}'"#, "error: 502");
    world.refuses("rm rules; gossamer repo set npm/team --refresh 1s; get team/new", "404");
    world.sh("offer new 1.0.0:1");
    world.eventually("get team/new");
}

fn time_releases_a_version(world: &World) {
    let forget = |name: &str| format!("jq 'del(.time)' www/npm/{name} >bare; mv bare www/npm/{name}");
    world.sh(&format!(
        "gossamer repo set npm/team --refresh 0s --minimum-age 1h; offer g 1.0.0:1; {}; {}",
        forget("e"),
        forget("g")
    ));
    assert_eq!(world.sh("versions team/e"), "1.0.0 2.0.0");
    let refusal = "get team/g | grep -o 'until [0-9TZ:-]*'";
    let until = world.sh(refusal);
    assert_eq!(world.sh(&format!("sleep 1; gossamer package purge npm/team g >&2; {refusal}")), until);
    assert_eq!(world.sh("offer g 1.0.0:1; versions team/g"), "1.0.0");
    world.sh(
        "gossamer repo set npm/team --minimum-age 3s; get team/g --etag-save etag; offer g 1.0.0:1 2.0.0:0",
    );
    world.eventually("get team/g --etag-compare etag | grep -F g-2.0.0");
}
