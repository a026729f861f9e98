//! The commands that the console offers.

use gossamer_format::Command;

/// As global settings, these leave the user's in effect. They replace Maven's own, so they repeat its ban on plain HTTP.
const SETTINGS: &str = "mkdir -p ~/.m2 && cat >~/.m2/{id}.xml <<'END'
<settings>
{if user}  <servers><server>
    <id>{id}</id><username>token</username><password>${env.GOSSAMER_TOKEN}</password>
  </server></servers>
{end}  <mirrors>
    <mirror><id>{id}</id><mirrorOf>{id}</mirrorOf><url>{url}</url></mirror>
    <mirror><id>no-http</id><mirrorOf>external:http:*</mirrorOf><url>{url}</url><blocked>true</blocked></mirror>
  </mirrors>
  <profiles><profile>
    <id>{id}</id>
    <repositories><repository><id>{id}</id><url>{url}</url></repository></repositories>
  </profile></profiles>
  <activeProfiles><activeProfile>{id}</activeProfile></activeProfiles>
</settings>
END";

const GET: &str = "mvn -gs ~/.m2/{id}.xml dependency:get -Dartifact={package}:{version}\
                   {if .war}:war{else}{if .aar}:aar{else}{if .ear}:ear{else}{if .rar}:rar{else}\
                   {if .hpi}:hpi{else}{if .nar}:nar{else}{if .jar}{else}{if .zip}:zip{else}\
                   {if .tar.gz}:tar.gz{else}{if .pom}:pom{end}{end}{end}{end}{end}{end}{end}{end}{end}{end}";

const GET_NOTE: &str = "{if login}It reads the token from GOSSAMER_TOKEN. {end}\
                        The packaging follows the version, and is jar by default. With :pom it gets only the POM.";

const GET_FILE: &str = r#"{if login}echo "Authorization: Bearer {token}" | {end}curl{if login} -H @-{end} -fL -o ./{file} {url}/{path}"#;

const DEPLOY: &str = "mvn -gs ~/.m2/{id}.xml deploy -DaltDeploymentRepository={id}::default::{url}";

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Write the settings", SETTINGS),
        Command::new("Download", GET).note(GET_NOTE),
        Command::new("Download this file", GET_FILE),
        Command::publish("Deploy this project", DEPLOY),
    ]
}
