//! The commands in the manual's pages, as they are written.

use gossamer_tests::rpms::{Packager, Rpm};

use super::{HOST, World};
use crate::registry::image_layout;

/// Tests put their own registry in its place.
pub(super) const DOCKER_HUB: &str = "https://registry-1.docker.io";

pub(super) fn page(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../docs/{name}.md", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The blocks of a page in one language.
pub(super) fn blocks(name: &str, language: &str) -> String {
    blocks_in(&page(name), language).concat()
}

/// The blocks of `sh` of a page, one by one. A test that names them all fails when the page gets another.
#[track_caller]
pub(super) fn steps<const COUNT: usize>(name: &str) -> [String; COUNT] {
    blocks_in(&page(name), "sh").try_into().expect("the page has another number of blocks")
}

pub(super) fn blocks_in(text: &str, language: &str) -> Vec<String> {
    let start = format!("```{language}\n");
    text.split(&start).skip(1).map(|rest| rest.split("```").next().unwrap().to_owned()).collect()
}

/// The text of a page from this heading to the next of the second level.
#[track_caller]
pub(super) fn section(name: &str, heading: &str) -> String {
    let text = page(name);
    let (_, rest) = text.split_once(&format!("# {heading}\n")).expect("the page has no such heading");
    rest.split("\n## ").next().unwrap().to_owned()
}

fn start_dev(world: &mut World, plugin: &str) {
    let dev = format!(
        "unshare --pid --fork --mount-proc --kill-child gossamer dev --instances 1 --plugins {plugin}"
    );
    world.processes.push(world.listen("dev", 5000, &dev));
    world.until_instances(HOST, plugin, 1);
}

/// Pastes a page's commands, and returns what they print.
fn paste(world: &World, page: &str) -> String {
    world.sh(&format!("export LANG=C.UTF-8\n{}", blocks(page, "sh")))
}

#[test]
fn files_go_up_as_a_directory_and_come_down_with_wget_only_when_they_have_changed() {
    let Some(world) = World::new(&["nginx", "wget"]) else { return };
    let world = world.with_packages("", &["static"]);
    world.sh("echo ca_certificate = $HOME/ca.crt >.wgetrc");
    assert_eq!(paste(&world, "formats/files").matches(": OK").count(), 3);
    assert_eq!(world.read("copy/guides/Grüße aus Köln.txt"), "servus\n");

    let wget = "wget -N -S -P again https://registry.example.org/artifacts/static/shop/file/index.txt 2>&1";
    world.eventually(&format!("{wget} | grep '304 Not Modified'"));
    world.sh(&format!("echo HELLO >site/index.txt; gossamer push static --repo shop site/index.txt; {wget}"));
    assert_eq!(world.read("again/index.txt"), "HELLO\n");
    world.refuses(
        "ln -s .. site/guides/up; gossamer push static --repo shop site",
        "a link to a directory that it is in",
    );
}

#[test]
fn the_pages_on_jobs_work() {
    let Some(mut world) = World::new(&[]) else { return };
    start_dev(&mut world, "jobs");
    // `deploying::jobs` sweeps with the example.
    let [first_job, rule, _sweep] = crate::manual::blocks("jobs/writing-jobs");
    let said = world.sh(&first_job);
    assert!(said.contains("Hello, 20") && said.contains("greet.20260101T020000Z"), "{said}");
    let said = world.sh(&format!("{rule}gossamer rule list"));
    assert!(said.contains("group/data") && said.contains("deploy"), "{said}");
}

#[test]
fn the_page_on_promotion_works() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world = world.with_packages("", &["static"]);
    let said = paste(&world, "formats/promotion");
    assert!(
        said.contains("Promoted 2 files")
            && said.contains("Would delete app-1.8.tar\n")
            && said.contains("Deleted app-1.8.tar\n"),
        "{said}"
    );
    assert_eq!(world.get("/artifacts/static/shop-2026/file/app-1.10.tar"), "1.10");
}

#[test]
fn the_page_on_rpm_repositories_works() {
    let Some(world) = World::new(&["nginx", "dnf", "createrepo_c"]) else { return };
    let Some(packager) = Packager::find(&world.path("gpg")) else { return };
    let world = world.with_packages("", &["yum"]);
    for (directory, name, key) in [(".", "hello", "keys.asc"), ("www/epel/9", "goodbye", "upstream.asc")] {
        let rpm = packager.sign(Rpm::new(name, "1.0"));
        world.write(format!("{directory}/{}", rpm.file()), &rpm.content);
        world.write(key, packager.public_key());
    }
    world.write("comps.xml", "<comps><group><id>greeters</id><name>Greeters</name><packagelist><packagereq>hello</packagereq></packagelist></group></comps>");
    world.sh("createrepo_c --general-compress-type xz www/epel/9");
    world.sh("mkdir etc etc-work; sed -i 's|reposdir=/dev/null|reposdir=/etc/yum.repos.d --setopt=sslcacert=$HOME/ca.crt|' bin/dnf");
    // What `setup` writes to /etc must not reach this machine.
    let own_etc = "mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=etc-work none /etc; mount --bind hosts /etc/hosts";
    let said = world
        .sh(&format!("{own_etc}\n{}dnf group info greeters | grep -c hello", blocks("formats/rpm", "sh")));
    assert!(said.ends_with("\n1"), "{said}");
    assert_eq!(world.read("root/opt/hello") + &world.read("root/opt/goodbye"), "hello 1.0\ngoodbye 1.0\n");
    assert_eq!(world.sh("cat etc/yum.repos.d/*.repo | grep -c '^gpgcheck *= *1'"), "2");

    world.rpm(".", "unsigned", "1.0");
    world.refuses("gossamer push yum --repo shop unsigned-*.rpm", "not signed");
}

#[test]
fn the_page_on_python_packages_works_and_twine_shows_why_it_is_refused() {
    let Some(world) = World::new(&["nginx"]).and_then(World::with_python) else { return };
    let world = world.with_packages("", &["pypi"]);
    world
        .sh("echo export PIP_CONFIG_FILE=$HOME/pip.conf PIP_CERT=$HOME/ca.crt TWINE_CERT=$HOME/ca.crt >>env");
    world.wheel("dist", "demo", "1.0");
    world.wheel("www/simple/other", "other", "2.0");
    world.sh("cd www/simple/other; name=$(ls); echo \"<a href='$name'>$name</a>\" >index.html");
    let said = world.sh(&blocks("formats/pypi", "sh"));
    assert!(said.contains("Deleted 1 "), "{said}");
    assert!(world.get("/artifacts/pypi/shop/simple/demo/").contains("it breaks"));
    assert_eq!(
        world.read("installed/demo.py") + &world.read("installed/other.py"),
        "what = 'demo 1.0'\nwhat = 'other 2.0'\n"
    );

    super::Distribution::wheel("demo", "1.0", &["more"]).write_to(&world.path("dist"));
    world.refuses("COLUMNS=300 twine upload -r shop-registry-example-org dist/*", "already exists");

    world.sh("rm -r .netrc .pypirc pip.conf dist installed");
    world.wheel("dist", "demo", "1.1");
    world.sh(&blocks("reference/formats/pypi", "sh"));
    assert_eq!(world.read("installed/demo.py"), "what = 'demo 1.1'\n");
}

#[test]
fn the_page_on_mirrors_works() {
    let Some(world) = World::new(&["nginx", "rsync"]).map(World::with_rsync) else { return };
    let world = world.with_packages("", &["mirror"]);
    world.sh("echo read me >www/README; touch www/disk.iso");
    let said = paste(&world, "formats/mirrors");
    assert!(said.contains("+ README\n") && !said.contains("disk.iso") && said.ends_with("read me"), "{said}");
}

#[test]
fn the_page_on_ostree_works() {
    let Some(world) = World::new(&["nginx", "ostree", "gpg"]) else { return };
    let world = world.with_packages("", &["ostree"]);
    world.signed_ostree();
    // ostree trusts no other authority than the system's and that of the login.
    world.sh("gossamer login https://registry.example.org --token-file token --ca ca.crt");
    let said = paste(&world, "formats/ostree");
    assert!(said.contains(&world.sh("ostree rev-parse --repo=www/ostree linux/stable")), "{said}");
    assert_eq!(world.sh("ostree cat --repo=client demo/stable /greeting"), "hello");
    assert_eq!(
        world.get("/artifacts/ostree/shop-2026/repo/refs/heads/demo/stable"),
        world.sh("ostree rev-parse --repo=build demo/stable")
    );
}

#[test]
fn the_page_on_importing_works() {
    let Some(mut world) = World::new(&["docker-registry", "skopeo"]) else { return };
    let _registry = world.registry("");
    image_layout(&world.path("image"), 2);
    world.sh("skopeo copy oci:image:latest docker://registry.example.org/shop/app:1");
    start_dev(&mut world, "static");
    let [images, _, _] = steps("operating/importing");
    let said = world.sh(&images.replace("old.example.org", "registry.example.org"));
    assert!(said.contains("shop/app    1") && said.contains("Copied 1 tags"), "{said}");
}

#[test]
fn the_page_on_repositories_works() {
    let Some(world) = World::new(&["nginx"]) else { return };
    let world = world.with_packages("", &["static"]);
    let said = paste(&world, "formats/repositories");
    assert!(said.contains("static/shop  static  own") && said.contains("Deleted 1 files"), "{said}");
    assert_eq!(world.read("copy.tar"), "hello\n");
}
