//! Maven repositories, with Maven, Gradle, and nginx over real artifacts as the upstream.

use gossamer_tests::tool;

use super::advisories::{Case, assert_guarded};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{World, blocks, steps};

/// `get PATH`, `put PATH <CONTENT` and `pom GROUP ARTIFACT VERSION`; `deploy` puts such a POM in place.
const FUNCTIONS: &str = r#"
REPO=https://registry.example.org/artifacts/maven/shop
get() { path=$1; shift; curl -sSL --fail-with-body -u token:$TOKEN "$@" $REPO/$path; }
put() { get $1 -X PUT --data-binary @-; }
pom() { echo "<project><modelVersion>4.0.0</modelVersion><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version>$4</project>"; }
deploy() { pom "$@" | put $1/$2/$3/$2-$3.pom; }
"#;

const MIRROR_OF_ALL: &str = "<settings><mirrors><mirror><id>all</id><mirrorOf>*</mirrorOf><url>${env.url}</url></mirror></mirrors>
    <servers><server><id>all</id><username>token</username><password>${env.TOKEN}</password></server></servers></settings>";

const BUILD_GRADLE: &str = "apply plugin: 'java-library'
    group = 'com.acme'; version = '2.0-SNAPSHOT'
    java.withSourcesJar()
    configurations { wanted; own }
    dependencies {
        wanted 'com.acme:app:1.0-SNAPSHOT', 'com.acme:app:1.0-SNAPSHOT:tests'
        own 'com.acme:library:2.+'
    }
    afterEvaluate { publish.doLast { copy { from configurations.wanted, configurations.own; into 'resolved' } } }\n";

/// Maven finds its own plugins in `plugins`, which saves time. All else must come from the repository.
fn world_with_clients() -> Option<World> {
    let tools =
        std::env::var("GOSSAMER_MAVEN_TOOLS").ok().or_else(|| tool::skip("Maven is not installed"))?;
    let world = World::new(&["nginx"])?.with_packages("", &["maven"]);
    let java = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Duser.home=$HOME \
        -Djavax.net.ssl.trustStore=$HOME/trust -Djavax.net.ssl.trustStorePassword=public";
    let exports = format!(
        "export TOOLS={tools} PATH={tools}/bin:$PATH JAVA_TOOL_OPTIONS=\"{java}\" GRADLE_OPTS=-Dorg.gradle.daemon=false
        export MAVEN_ARGS=\"--batch-mode --strict-checksums -Dmaven.repo.local.tail=$HOME/plugins\"\n"
    );
    world.write("env", world.read("env") + FUNCTIONS + &exports);
    world.sh("keytool -importcert -noprompt -file ca.crt -keystore trust -storepass public
        cp -rs $TOOLS/repository www/maven2; cp -r $TOOLS/repository plugins
        rm -r plugins/com/acme plugins/junit plugins/org/hamcrest plugins/org/apache/maven/plugins/maven-clean-plugin
        cd www/maven2/junit/junit; mv maven-metadata-*.xml maven-metadata.xml");
    Some(world)
}

/// The texts of all elements of this name.
fn texts(xml: &str, name: &str) -> String {
    Vec::from_iter(xml.split(&format!("<{name}>")).skip(1).map(|rest| rest.split('<').next().unwrap()))
        .join(" ")
}

#[track_caller]
fn listed(world: &World, directory: &str, name: &str) -> String {
    texts(&world.sh(&format!("get {directory}/maven-metadata.xml")), name)
}

#[test]
fn maven_and_gradle_deploy_and_resolve_each_others_snapshots() {
    let Some(world) = world_with_clients() else { return };
    versions_are_in_mavens_order(&world); // before the page turns retention on
    world.write("pom.xml", include_str!("../../../fixtures/maven/pom.xml"));
    world.write("build.gradle", BUILD_GRADLE);
    world.write("settings.gradle", "rootProject.name = 'library'");
    world.sh("pom com.acme app 1.0-SNAPSHOT | put com/acme/app/1.0-SNAPSHOT/app-1.0-20200101.120000-1.pom");
    let said = world.sh(&format!("exec 2>&1\n{}", blocks("formats/maven", "sh")));
    assert!(!said.contains("checksum"), "{said}");
    world.sh("cd resolved; cmp app-1.0-SNAPSHOT.jar ../target/app-1.0-SNAPSHOT.jar; test -s app-1.0-SNAPSHOT-tests.jar
        cmp library-2.0-SNAPSHOT.jar ../build/libs/library-2.0-SNAPSHOT.jar; cmp junit-4.13.2.jar ../www/maven2/junit/junit/4.13.2/*.jar");
    assert_eq!(listed(&world, "com/acme/app/1.0-SNAPSHOT", "buildNumber"), "2");
    assert!(world.sh("gossamer package search maven/shop-tested greets").contains("com.acme:app"));

    // What Maven would have left on a plain server, and what the upstream has.
    for (directory, theirs) in [
        (
            "com/acme/app/1.0-SNAPSHOT",
            ".m2/repository/com/acme/app/1.0-SNAPSHOT/maven-metadata-shop-registry-example-org.xml",
        ),
        ("junit/junit", "www/maven2/junit/junit/maven-metadata.xml"),
    ] {
        let leaves = "grep -o '<[a-zA-Z]*>[^<]*</' | sort";
        let ours = world.sh(&format!("get {directory}/maven-metadata.xml | {leaves}"));
        assert_eq!(ours, world.sh(&format!("<{theirs} {leaves}")));
    }

    // From here on, Maven has the settings by hand.
    world.sh(&format!("rm .m2/settings.xml\n{}", blocks("reference/formats/maven", "sh")));
    // A real plugin becomes ours. One run then resolves Gradle's snapshot, deploys a release, and shows a refusal.
    world.sh(r#"(cd www/maven2; for file in org/apache/maven/plugins/maven-clean-plugin/*/*.???; do put $file <$file; done)
        library='<groupId>com.acme</groupId><artifactId>library</artifactId><version>2.0-SNAPSHOT</version><classifier>sources</classifier>'
        sed -i "s|>app<|>user<|; s|1.0-SNAPSHOT|1|; s|<dependency>.*|<dependency>$library</dependency>|" pom.xml
        head -c 999 resolved/junit-4.13.2.jar >cut.jar"#);
    world.refuses(
        "mvn -s settings.xml deploy -DaltDeploymentRepository=gossamer::$REPO deploy:deploy-file -Durl=$REPO \
            -DrepositoryId=gossamer -Dfile=cut.jar -DgroupId=com.acme -DartifactId=cut -Dversion=1 -DgeneratePom=false -Dpackaging=jar",
        "the zip archive is cut off",
    );
    world.sh("cmp .m2/repository/com/acme/library/*/*SNAPSHOT-sources.jar build/libs/*-sources.jar");
    assert_eq!(listed(&world, "com/acme/user", "release"), "1");
    assert!(world.sh("cd resolved; mvn -s ../settings.xml clean:help").contains("clean:clean"));
    assert!(!world.read("mirror.log").contains("acme"));
    rights_are_checked(&world);
    two_members_supply_an_assigned_name(&world);
    an_excepted_file_passes_with_a_wrong_checksum(&world);
    all_builds_of_a_snapshot_are_dropped(&world);
}

fn all_builds_of_a_snapshot_are_dropped(world: &World) {
    let said = world.sh(
        "for build in 1 2 3; do pom com.acme leak 1-SNAPSHOT | put com/acme/leak/1-SNAPSHOT/leak-1-20200101.120000-$build.pom; done
        gossamer package delete maven/shop com.acme:leak@1-20200101.120000-1
        gossamer package delete maven/shop com.acme:leak@1-SNAPSHOT --forever --output json",
    );
    assert!(said.contains("com.acme:leak@1-20200101.120000-3"), "{said}");
    let deleted = world.sh("gossamer repo undo maven/shop");
    assert!(!deleted.contains("leak"), "{deleted}");
}

fn two_members_supply_an_assigned_name(world: &World) {
    world.sh("REPO=${REPO%shop}releases; pom com.acme both 1 | put com/acme/both/1/both-1.pom");
    let [_, _, assign] = steps("formats/groups");
    let said = world.sh(&format!(
        "REPO=${{REPO%shop}}snapshots; pom com.acme both 2-SNAPSHOT | put com/acme/both/2-SNAPSHOT/both-2-20200101.120000-1.pom
        gossamer repo set maven/all --include maven/releases --include maven/snapshots
        {assign}REPO=${{REPO%snapshots}}all; get com/acme/both/maven-metadata.xml"
    ));
    assert_eq!(texts(&said, "version"), "1 2-SNAPSHOT");
}

fn an_excepted_file_passes_with_a_wrong_checksum(world: &World) {
    let path = "org/example/app/1.0/app-1.0.pom";
    let pom = world.sh("pom org.example app 1.0");
    world.write(format!("www/maven2/{path}"), &pom);
    world.write(format!("www/maven2/{path}.sha1"), "0".repeat(40));
    world.refuses(&format!("get {path}"), "502");
    world.sh(&blocks("reference/formats", "sh"));
    assert_eq!(world.sh(&format!("get {path}")), pom);
}

fn versions_are_in_mavens_order(world: &World) {
    let versions = "1 1.0.0 1-final 1.0.RELEASE 1-sp 1.SP2 1-foo 1-1 1.1 1.01.1 1.10 1.9 1-a 1a1 1-alpha-2 1.0.0.Beta3 1-M1 1.0.CR2 \
        1-rc.10 1-rc1-SNAPSHOT 1-SNAPSHOT 1.0-jre 1.0-android 1.0.0.v20240101 1.0+7 1.0_01 r09 20040616";
    world.sh(&format!("for version in {versions}; do deploy g order $version; done"));
    let ours = listed(world, "g/order", "version");
    let said = world.sh(&format!("java -jar $TOOLS/opt/maven/lib/maven-artifact-*.jar {ours}"));
    assert_eq!(
        said.matches(" < ").count() + said.matches(" == ").count(),
        versions.matches(' ').count(),
        "{said}"
    );
}

fn rights_are_checked(world: &World) {
    world.refuses("get g/a/3/a-3.jar -T cut.jar -u bob:a-long-password", "403");
    world.refuses("curl -fi $REPO/com/acme/user/1/user-1.pom", "Basic realm");
    world.sh("get com/acme/user/1/user-1.jar -I | grep -i ^last-modified");
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world_with_clients() else { return };
    // Gradle probes for the jar of a dependency that is only a POM.
    world.sh(
        "mkdir -p www/maven2/g/all/1; pom g all 1 '<packaging>pom</packaging>' >www/maven2/g/all/1/all-1.pom",
    );
    world.write("settings.gradle", "rootProject.name = 'app'");
    world.write("src/main/java/App.java", "class App { org.junit.Test test; }");
    world.write(
        "build.gradle",
        "apply plugin: 'java'
        repositories { maven { url = System.getenv('url'); credentials { username = 'token'; password = System.getenv('TOKEN') } } }
        dependencies { implementation 'junit:junit:4.13.2', 'g:all:1' }",
    );
    let build = "rm -rf build .gradle/caches/modules-2; url=$url gradle --quiet compileJava; test -s build/classes/java/main/App.class";
    assert_outlasted(&world, "maven", "maven2/", "", build);
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world_with_clients() else { return };
    world.write("settings.gradle", "rootProject.name = 'app'");
    world.write("src/main/java/App.java", "class App { own.A a; bought.A b; free.A c; }");
    world.write("build.gradle", "apply plugin: 'java'
        repositories { maven { url = System.getenv('url'); credentials { username = 'token'; password = System.getenv('TOKEN') } } }
        dependencies { implementation 'own:own:1', 'bought:bought:1', 'free:free:+' }");
    world.write("group.xml", MIRROR_OF_ALL);
    let needs = ["own", "bought", "free"].map(|name| format!("<dependency><groupId>{name}</groupId><artifactId>{name}</artifactId><version>[1,)</version></dependency>"));
    world.sh(&format!("pom g app 1 '<dependencies>{}</dependencies>' >pom.xml", needs.concat()));
    let publish = r#"REPO=$url; mkdir $name; echo "package $name; public class A {}" >$name/A.java; javac $name/A.java
        zip -qr $name.jar $name; put $name/$name/1/$name-1.jar <$name.jar; deploy $name $name 1"#;
    let build = "rm -rf build target .m2 .gradle/caches/modules-2; gradle --quiet compileJava; mvn --quiet --settings group.xml compile
        test -s build/classes/java/main/App.class; test -s target/classes/App.class";
    assert_builds(&world, "maven", "", publish, build);
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world_with_clients() else { return };
    let versions = ["1.0-rc1", "1.0"];
    world.write("group.xml", MIRROR_OF_ALL);
    let publish = "REPO=$url; echo $version >note; zip -q bad.jar note; put g/bad/$version/bad-$version.jar <bad.jar; deploy g bad $version";
    let install = r#"needed="<dependency><groupId>g</groupId><artifactId>bad</artifactId><version>$version</version></dependency>"
        pom g app 1 "<dependencies>$needed</dependencies>" >pom.xml; rm -rf .m2; mvn --quiet --settings group.xml compile"#;
    assert_guarded(
        &world,
        &Case {
            format: "maven",
            ecosystem: "Maven",
            package: "g:bad",
            versions,
            index: "",
            publish,
            install,
            shows_reason: true,
        },
    );
}
