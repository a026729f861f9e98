//! The commands that the console offers.

use gossamer_format::Command;

const CONFIG: &str = r#"<configuration>
  <packageSources>
    <add key="{id}" value="{url}/v3/index.json"{if http} allowInsecureConnections="true"{end} />
  </packageSources>{if user}
  <packageSourceCredentials>
    <{id}>
      <add key="Username" value="token" />
      <add key="ClearTextPassword" value="{token}" />
    </{id}>
  </packageSourceCredentials>{end}
</configuration>"#;

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup(
            "Write the settings and the login",
            "gossamer setup nuget/{repository} --address {core}",
        ),
        Command::setup("The source and its login", CONFIG)
            .file("~/.nuget/NuGet/NuGet.Config")
            .note("On Windows, the file is in %APPDATA%\\NuGet."),
        Command::new("Add to a project", "dotnet add package {package}{if version} --version {version}{end}"),
        Command::publish("Publish", "dotnet nuget push {ask FILE} --source {id}"),
    ]
}
