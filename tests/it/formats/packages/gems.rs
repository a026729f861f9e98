//! `gem` and Bundler, Debian's and the newest, with a private repository and a compact index on nginx as its upstream.
//! The real gems come with the newest Ruby.

use gossamer_tests::tool;

use super::advisories::{Case, assert_guarded, or_request};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{World, blocks};

const TEAM: &str = "https://registry.example.org/artifacts/gems/shop";

/// `make_gem NAME VERSION [RUBY]` builds a gem. `mirror FILE [TIME [DEPENDENCIES]]` adds one to the upstream.
const FUNCTIONS: &str = r#"
export GEM_HOME=$HOME/installed GEM_PATH=$HOME/installed BUNDLE_PATH=$HOME/bundled BUNDLE_SILENCE_ROOT_WARNING=1 LANG=C.UTF-8
make_gem() {
    echo "Gem::Specification.new('$1', '$2') { |s| s.summary = 'Größe'; s.author = 'a'; s.files = ['README.md']; $3 }" >$1.gemspec
    gem build --silent $1.gemspec
}
mirror() {
    full=$(basename $1 .gem); gem=${full%-*}; install -D $1 www/gems/$full.gem
    [ -f www/info/$gem ] || echo --- >www/info/$gem
    echo "${full##*-} $3|checksum:$(sha256sum <$1 | cut -c-64),created_at:$(date -ud ${2:-2020-01-01} +%FT%TZ)" >>www/info/$gem
    echo "$gem ${full##*-} $(md5sum <www/info/$gem | cut -c-32)" >>www/versions
}
"#;

#[derive(PartialEq)]
enum Ruby {
    Debian,
    Newest,
}

/// The upstream has `rss`, which needs `rexml`. The directory `real` has many more.
fn world(ruby: Ruby) -> Option<World> {
    let tools = std::env::var("GOSSAMER_RUBY_TOOLS").ok().or_else(|| tool::skip("Ruby is not installed"))?;
    let world = World::new(&["nginx", "gem", "bundle"])?.with_packages("", &["gems"]);
    world.write("env", world.read("env") + FUNCTIONS);
    // conda-forge's own gemrc overrides GEM_HOME with a directory that all tests would share.
    world.write(".gemrc", format!("gem: --no-document\ngemhome: {}\n", world.path("installed").display()));
    if ruby == Ruby::Newest {
        world.sh(&format!("ln -s {tools}/bin/ruby {tools}/bin/gem {tools}/bin/bundle bin"));
    }
    world.sh(&format!(
        "ln -s {tools}/lib/ruby/gems/*/cache real; mkdir www/info; echo --- >www/versions; echo text >README.md
        mirror real/rexml-*; mirror real/rss-* 2020-01-01 'rexml:>= 0'; make_gem acme-text 1.0.0"
    ));
    Some(world)
}

/// A script that installs these gems from `$url`.
fn build(world: &World, names: &[&str]) -> String {
    world.write("app/Gemfile", format!("source ENV['url']\n{names:?}.each {{ |name| gem name }}\n"));
    "rm -rf .bundle bundled app/Gemfile.lock; cd app; url=$url BUNDLE_REGISTRY__EXAMPLE__ORG=token:$TOKEN bundle install".into()
}

fn clients_work(world: &World) {
    let said = world.sh(&blocks("formats/gems", "sh"));
    assert!(said.contains("Yanked acme-text-1.0.0") && said.contains("Installing rss"), "{said}");
    world.refuses(&format!("gem push acme-text-1.0.0.gem --host {TEAM}"), "already exists");

    world.sh("sed -i 's/, .*//' app/Gemfile");
    let update = || world.sh("cd app; bundle update --all --verbose");
    world.sh("gossamer repo set gems/shop --refresh 0s; make_gem rss 8.0; mirror rss-8.0.gem; make_gem rss 9.0; mirror rss-9.0.gem now");
    world.eventually(&format!(
        "curl -u ada:$TOKEN {TEAM}/versions {TEAM}/info/rss | grep -c '8[.]0 ' | grep 2"
    ));
    let said = update();
    assert!(
        said.contains("Installing rss 8.0")
            && said.matches("HTTP 206").count() == 2
            && !said.contains("HTTP 200"),
        "{said}"
    );

    world.sh(&format!(
        "for platform in ruby java $(uname -m)-linux; do make_gem acme-text 1.1.0 \"s.platform = '$platform'; s.add_dependency 'rss', '> 7', '< 10'\"; done
        for file in acme-text-1.1.0*.gem; do gem push $file --host {TEAM}; done"
    ));
    assert!(update().contains("-linux)"));
    let said =
        world.sh("gem install --remote acme-text; gem search --details acme; gem list --remote --all rss");
    for text in ["-linux\n", "installed rss-8.0", "Größe", "java", "8.0, 0."] {
        assert!(said.contains(text), "{text}: {said}");
    }
    world.sh(&format!("gem yank acme-text --version 1.1.0 --platform java --host {TEAM}"));
    assert!(!world.get("/artifacts/gems/shop/versions").contains("java"));
    update();
    assert!(!world.read("mirror.log").contains("acme"));
}

#[test]
fn older_clients_push_yank_install_and_update_incrementally() {
    let Some(world) = world(Ruby::Debian) else { return };
    clients_work(&world);
}

#[test]
fn the_newest_clients_push_yank_install_and_update_incrementally() {
    let Some(world) = world(Ruby::Newest) else { return };
    clients_work(&world);
}

#[test]
fn ruby_reads_the_same_of_real_gems_in_the_index_as_in_their_files() {
    let Some(world) = world(Ruby::Newest) else { return };
    world.write(
        "compare.rb",
        r#"require "rubygems/package"
        require "rubygems/remote_fetcher"
        source = Gem::Source.new(Gem.sources.first.uri)
        facts = ->(it) { [it.full_name, it.summary, it.runtime_dependencies.sort, it.required_ruby_version] }
        own = Dir["real/*.gem"].map { |file| Gem::Package.new(file).spec }.sort.map(&facts)
        listed = source.load_specs(:latest).map { |tuple| source.fetch_spec(tuple) }.sort.map(&facts)
        abort (own - listed).inspect unless own == listed
        puts own.size"#,
    );
    let count = world.sh(&format!(
        "for file in real/*.gem; do curl -fsS -u ada:$TOKEN --data-binary @$file {TEAM}/api/v1/gems; done >&2
        gossamer setup gems/shop >&2; ruby -e 'Gem.configuration; load \"compare.rb\"'"
    ));
    assert!(count.parse::<u32>().unwrap() > 30);
    assert_eq!(world.sh("gossamer package reinspect gems/shop"), format!("Updated 0 of {count} files."));
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world(Ruby::Newest) else { return };
    assert_outlasted(&world, "gems", "", "", &build(&world, &["rss"]));
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world(Ruby::Debian) else { return };
    let publish = "make_gem $name 1.0; GEM_HOST_API_KEY=$TOKEN gem push $name-1.0.gem --host $url";
    assert_builds(&world, "gems", "", publish, &build(&world, &["own", "bought", "free"]));
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world(Ruby::Debian) else { return };
    let versions = ["1.9", "1.10"];
    let publish = "make_gem bad $version; GEM_HOST_API_KEY=$TOKEN gem push bad-$version.gem --host $url";
    let install = "rm -f *.gem; gem install bad --version $version --clear-sources --source https://token:$TOKEN@${url#https://}/";
    let install = &or_request("gems/bad-$version.gem", install);
    assert_guarded(
        &world,
        &Case {
            format: "gems",
            ecosystem: "RubyGems",
            package: "bad",
            versions,
            index: "",
            publish,
            install,
            shows_reason: true,
        },
    );
}
