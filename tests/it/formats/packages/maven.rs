//! Maven repositories, with Maven, Gradle, and nginx over real artifacts as the upstream.

use gossamer_tests::tool;

use super::{World, blocks};

/// `get PATH`, `put PATH <CONTENT` and `pom GROUP ARTIFACT VERSION`; `deploy` and `upstream` put such a POM in place.
const FUNCTIONS: &str = r#"
REPO=https://registry.example.org/artifacts/maven/team
get() { path=$1; shift; curl -sSL --fail-with-body -u token:$TOKEN "$@" $REPO/$path; }
put() { get $1 -X PUT --data-binary @-; }
pom() { echo "<project><modelVersion>4.0.0</modelVersion><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version>$4</project>"; }
deploy() { pom "$@" | put $1/$2/$3/$2-$3.pom; }
upstream() { file=www/maven2/$1/$2/$3/$2-$3.pom; mkdir -p ${file%/*}; pom "$@" >$file; sha1sum $file >$file.sha1; }
"#;

const BUILD_GRADLE: &str = "apply plugin: 'java-library'
    group = 'com.acme'; version = '2.0-SNAPSHOT'
    java.withSourcesJar()
    configurations { wanted; own }
    dependencies {
        wanted 'com.acme:app:1.0-SNAPSHOT', 'com.acme:app:1.0-SNAPSHOT:tests'
        own 'com.acme:library:2.+'
    }
    afterEvaluate { publish.doLast { copy { from configurations.wanted, configurations.own; into 'resolved' } } }\n";

fn world() -> Option<World> {
    let world = World::new(&["nginx", "zip"])?.with_packages("", &["maven"]);
    world.write("env", world.read("env") + FUNCTIONS);
    Some(world)
}

/// Maven finds its own plugins in `plugins`, which saves time. All else must come from the repository.
fn world_with_clients() -> Option<World> {
    let tools =
        std::env::var("GOSSAMER_MAVEN_TOOLS").ok().or_else(|| tool::skip("Maven is not installed"))?;
    let world = world()?;
    let java = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Duser.home=$HOME \
        -Djavax.net.ssl.trustStore=$HOME/trust -Djavax.net.ssl.trustStorePassword=public";
    let exports = format!(
        "export TOOLS={tools} PATH={tools}/bin:$PATH JAVA_TOOL_OPTIONS=\"{java}\" GRADLE_OPTS=-Dorg.gradle.daemon=false
        export MAVEN_ARGS=\"--batch-mode --strict-checksums -Dmaven.repo.local.tail=$HOME/plugins\"\n"
    );
    world.write("env", world.read("env") + &exports);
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
    assert!(world.sh("gossamer package search maven/tested greets").contains("com.acme:app"));

    // What Maven would have left on a plain server, and what the upstream has.
    for (directory, theirs) in [
        ("com/acme/app/1.0-SNAPSHOT", ".m2/repository/com/acme/app/1.0-SNAPSHOT/maven-metadata-gossamer.xml"),
        ("junit/junit", "www/maven2/junit/junit/maven-metadata.xml"),
    ] {
        let leaves = "grep -o '<[a-zA-Z]*>[^<]*</' | sort";
        let ours = world.sh(&format!("get {directory}/maven-metadata.xml | {leaves}"));
        assert_eq!(ours, world.sh(&format!("<{theirs} {leaves}")));
    }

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

#[test]
fn files_are_checked_and_metadata_is_derived() {
    let Some(world) = world() else { return };
    world.refuses("get g/a/maven-metadata.xml", "404");
    world.sh("zip -q a.jar ca.crt; for part in a b c d e f; do put g/a/1/a-1-$part.jar <a.jar & all=\"$all $!\"; done
        for pid in $all; do wait $pid; done; deploy g a 1; deploy g a 1; deploy g a 2
        echo '<metadata><versioning><versions><version>1</version></versions></versioning></metadata>' | put g/a/maven-metadata.xml
        for sum in md5 sha1 sha256 sha512; do
            for file in 1/a-1-a.jar maven-metadata.xml; do
                ${sum}sum a.jar | put g/a/$file.$sum
                test \"$(get g/a/$file.$sum)  -\" = \"$(get g/a/$file | ${sum}sum)\"
            done
        done
        get g/a/1/a-1-f.jar -I >head; grep -i ^last-modified head; grep -i \"^content-length: $(wc -c <a.jar)\" head
        pom g b '${revision}' | put g/b/1/b-1.pom");
    for (script, cause) in [
        ("deploy g a 1 '<name/>'", "409"),
        ("sha1sum env | put g/a/1/a-1.pom.sha1", "has the sha1"),
        ("sha1sum env | put g/a/3/a-3.pom.sha1", "before its checksum"),
        ("pom h a 3 | put g/a/3/a-3.pom", "describes h:a:3"),
        (
            r#"echo '{"component": {"group": "g", "module": "a", "version": "4"}}' | put g/a/3/a-3.module"#,
            "describes g:a:4",
        ),
        ("pom g a 3 | head -c 70 | put g/a/3/a-3.pom", "no XML <project>"),
        ("tar cz env | head -c 99 | put g/a/3/a-3.tar.gz", "cut off"),
        ("head -c 200M /dev/zero | zip -q big.jar -; put g/a/3/a-3.jar <big.jar", "inflates too much"),
        ("put g/a/3/b-3.jar <a.jar", "ARTIFACT-VERSION"),
        ("get g/a/1/a-1.pom -X DELETE", "gossamer package delete"),
        ("get g/a/3/a-3.jar -T a.jar -u bob:a-long-password", "403"),
        ("curl -fi $REPO/g/a/1/a-1.pom", "Basic realm"),
    ] {
        world.refuses(script, cause);
    }
    assert_eq!(listed(&world, "g/a", "version"), "1 2");

    let literal = "g/b/2-SNAPSHOT/b-2-SNAPSHOT.txt";
    assert_eq!(
        world.sh(&format!("echo old | put {literal}; echo new | put {literal}; get {literal}")),
        "new"
    );

    world.sh(
        "for build in 1-linux 2-mac 3-mac; do put g/a/3-SNAPSHOT/a-3-20260101.120000-$build.jar <a.jar; done
        put g/a/2/a-2.jar <a.jar; echo signed | put g/a/2/a-2.jar.asc; deploy g a 2.1; deploy g a 3-rc1; gossamer repo keep maven/team 1",
    );
    assert_eq!(listed(&world, "g/a", "version"), "2 2.1 3-rc1 3-SNAPSHOT", "2.1 lacks its jar");
    assert_eq!(world.sh("get g/a/2/a-2.jar.asc"), "signed");
    world.refuses("deploy g a 1.5", "not among the 1 highest");
    assert_eq!(listed(&world, "g/a/3-SNAPSHOT", "value"), "3-20260101.120000-1 3-20260101.120000-3");
    world.refuses("get g/a/3-SNAPSHOT/a-3-20260101.120000-2-mac.jar", "404");
    world.refuses(
        "get '../api/v1/repository/packages?repository=artifacts/maven/team&package=g:a&version=3-SNAPSHOT&exact=true' -X DELETE",
        "g:a 3-SNAPSHOT does not exist",
    );
    world.sh("gossamer package delete maven/team g:a@3-SNAPSHOT");
    assert_eq!(listed(&world, "g/a", "latest"), "3-rc1");
    world.sh("gossamer repo promote maven/team maven/live; gossamer package delete maven/live g:a@2
        put g/a/2/a-2-sources.jar <a.jar; gossamer repo promote maven/team maven/live 2>&1 | grep 'g:a@2 was deleted'");
    assert_eq!(listed(&world, "../live/g/a", "version"), "2.1 3-rc1");
}

#[test]
fn an_upstream_is_verified_filtered_and_outlived() {
    let Some(world) = world() else { return };
    let versions = "<release>2</release><versions><version>1</version><version>2</version></versions>";
    let build =
        "<snapshotVersion><extension>pom</extension><value>1-20200101.120000-4</value></snapshotVersion>";
    for (directory, body) in [
        ("g/a", format!("<versioning>{versions}</versioning>")),
        ("g/s/1-SNAPSHOT", format!("<versioning><snapshotVersions>{build}</snapshotVersions></versioning>")),
        ("g", "<plugins><plugin><prefix>theirs</prefix><artifactId>a</artifactId></plugin></plugins>".into()),
    ] {
        world.write(
            format!("www/maven2/{directory}/maven-metadata.xml"),
            format!("<metadata>{body}</metadata>"),
        );
    }
    world.write(
        "META-INF/maven/plugin.xml",
        "<plugin><groupId>g</groupId><artifactId>own</artifactId><goalPrefix>ours</goalPrefix></plugin>",
    );
    world.write("www/maven2/.meta/prefixes.txt", "/g");
    world.sh("gossamer repo set maven/team --upstream https://mirror.example.org/maven2 --refresh 0s --reserve com.acme
        zip -qr own.jar META-INF; put g/own/1/own-1.jar <own.jar; deploy h a 7
        upstream g a 1; upstream g a 2; upstream g own 2; for version in 1 2 3; do upstream g bad $version; done
        cd www/maven2/g; pom g s 1-SNAPSHOT >s/1-SNAPSHOT/s-1-20200101.120000-4.pom; touch -d 2020-01-01 a/1/* s/*/*
        cd bad; echo >>1/bad-1.pom; echo '<html>Log in</html>' | tee 2/bad-2.pom.sha1 3/bad-3.jar maven-metadata.xml");
    assert_eq!(listed(&world, "g/a", "version"), "1 2");
    world.sh(
        "get g/a/2/a-2.pom | cmp - www/maven2/g/a/2/a-2.pom; get g/s/1-SNAPSHOT/s-1-20200101.120000-4.pom",
    );
    for path in ["1/bad-1.pom", "2/bad-2.pom", "3/bad-3.jar", "maven-metadata.xml"] {
        world.refuses(&format!("get g/bad/{path}"), "error: 502");
    }
    let missing = ".meta/prefixes.txt g/a/1/a-1.jar g/own/2/own-2.pom g/own/2/own-2.pom.sha1 g/own/2-SNAPSHOT/maven-metadata.xml \
        g/own/1/maven-metadata.xml com/acme/maven-metadata.xml com/acme/x/maven-metadata.xml com/acme/x/1/x-1.pom";
    missing.split(' ').for_each(|path| world.refuses(&format!("get {path}"), "error: 404"));
    let asked = world.read("mirror.log");
    assert!(!asked.contains("/own") && !asked.contains("acme"), "{asked}");

    world.sh("gossamer repo set maven/team --minimum-age 3d");
    for _ in ["up", "down"] {
        assert_eq!(["version", "release"].map(|name| listed(&world, "g/a", name)), ["1", "1"]);
        assert_eq!(listed(&world, "g", "prefix"), "ours theirs");
        assert_eq!(listed(&world, "g/s/1-SNAPSHOT", "buildNumber"), "4");
        world.refuses("get g/a/2/a-2.pom", "minimum age");
        world.sh("for file in g/a/1/a-1.pom g/a/maven-metadata.xml; do test \"$(get $file.sha1)  -\" = \"$(get $file | sha1sum)\"; done
            touch www/down");
    }
    world.refuses("get g/new/1/new-1.pom", "error: 50");
    world.sh("gossamer repo set maven/team --age-exception g:a@2; get g/a/2/a-2.pom");
    an_upstream_may_lack_head_dates_and_sha1(&world);
}

fn an_upstream_may_lack_head_dates_and_sha1(world: &World) {
    let server = "server { listen 127.0.0.1:8000; root www; if ($request_method = HEAD) { return 403; }
        location /maven2/g/a/2/ { add_header Last-Modified ''; } }";
    world.sh("rm nginx.pid");
    let _nginx = world.nginx(super::HOST, server);
    world.sh("gossamer repo set maven/team --upstream http://127.0.0.1:8000/maven2; gossamer repo set maven/team --remove --age-exception g:a@2");
    assert_eq!(listed(world, "g/a", "version"), "1");
    world.sh("sleep 2; gossamer repo set maven/team --minimum-age 2s; get g/a/2/a-2.pom");
    for sum in ["md5", "sha256", "sha512"] {
        let file = format!("g/a/1/a-1-{sum}.txt");
        let state = format!("{sum}sum www/maven2/{file} >www/maven2/{file}.{sum}");
        world.refuses(
            &format!("echo a >www/maven2/{file}; {state}; echo b >www/maven2/{file}; get {file}"),
            sum,
        );
        assert_eq!(world.sh(&format!("{state}; get {file}")), "b");
    }
}
