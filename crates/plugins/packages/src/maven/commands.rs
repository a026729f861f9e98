//! The commands that the console offers.

use gossamer_format::Command;

/// As its own mirror, the repository passes Maven's ban on plain HTTP.
const SETTINGS: &str = "<settings>
{if user}  <servers><server>
    <id>{id}</id><username>token</username><password>{token}</password>
  </server></servers>
{end}{if http}  <mirrors><mirror><id>{id}</id><mirrorOf>{id}</mirrorOf><url>{url}</url></mirror></mirrors>
{end}  <profiles><profile>
    <id>{id}</id>
    <repositories><repository><id>{id}</id><url>{url}</url></repository></repositories>
  </profile></profiles>
  <activeProfiles><activeProfile>{id}</activeProfile></activeProfiles>
</settings>";

const GRADLE: &str = r#"repositories.maven {
    url = uri("{url}")
{if http}    setAllowInsecureProtocol(true)
{end}{if login}    credentials { username = "token"; password = System.getenv("GOSSAMER_TOKEN") }
{end}}"#;

const DEPENDENCY: &str = "{if version}<dependency>
  <groupId>{group}</groupId>
  <artifactId>{artifact}</artifactId>
  <version>{version}</version>
{if .jar}{else}{if .war}  <type>war</type>
{else}{if .aar}  <type>aar</type>
{else}{if own}{if .pom}  <type>pom</type>
{end}{end}{end}{end}{end}</dependency>{end}";

const GRADLE_DEPENDENCY: &str = r#"{if version}implementation("{package}:{version}"){end}"#;

const GET: &str = "mvn dependency:get -Dartifact={package}:{version}\
                   {if .war}:war{else}{if .aar}:aar{else}{if .ear}:ear{else}{if .rar}:rar{else}\
                   {if .hpi}:hpi{else}{if .nar}:nar{else}{if .jar}{else}{if .zip}:zip{else}\
                   {if .tar.gz}:tar.gz{else}{if .pom}:pom{end}{end}{end}{end}{end}{end}{end}{end}{end}{end}";

const GET_NOTE: &str =
    "The packaging follows the version, and is jar by default. With :pom it gets only the POM.";

const GET_FILE: &str = "curl -fL{if login} -u token{end} -o ./{file} {url}/{path}";

const DEPLOY: &str = "mvn deploy -DaltDeploymentRepository={id}::default::{url}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup(
            "Write the settings and the login",
            "gossamer setup maven/{repository} --address {core}",
        ),
        Command::setup("Maven", SETTINGS).file("~/.m2/settings.xml"),
        Command::setup("Gradle", GRADLE)
            .file("build.gradle")
            .note("{if login}It reads the token from the environment.{end}"),
        Command::new("Maven", DEPENDENCY).file("pom.xml"),
        Command::new("Gradle", GRADLE_DEPENDENCY).file("build.gradle"),
        Command::new("Download", GET).note(GET_NOTE),
        Command::new("Download this file", GET_FILE)
            .note("{if login}curl asks for the token as a password.{end}"),
        Command::publish("Deploy this project", DEPLOY),
    ]
}
