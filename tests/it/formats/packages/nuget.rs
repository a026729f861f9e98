//! dotnet with a private repository, and with a feed on nginx as its upstream. FSharp.Core comes with the SDK.

use gossamer_test_stores::packages::nupkg;
use gossamer_tests::tool;
use serde_json::json;

use super::advisories::{Case, assert_guarded, or_request};
use super::groups::assert_builds;
use super::outages::assert_outlasted;
use super::{URL, World, blocks};

const SOURCE: &str = "--source https://registry.example.org/artifacts/nuget/shop/v3/index.json";
const COLD: &str = "rm -rf .nuget/packages .local/share/NuGet App/obj";

/// No telemetry, no look-ups elsewhere, and no process that outlives its command.
const SETTINGS: &str = "DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=1 \
    DOTNET_SKIP_WORKLOAD_INTEGRITY_CHECK=1 DOTNET_GENERATE_ASPNET_CERTIFICATE=false NUGET_CERT_REVOCATION_MODE=offline \
    MSBUILDDISABLENODEREUSE=1 UseSharedCompilation=false DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 DOTNET_EnableDiagnostics=0";

/// Its commands end before optimised code would pay.
const WITHOUT_OPTIMISING: &str = "DOTNET_TieredPGO=0 DOTNET_TC_CallCountThreshold=FFFF DOTNET_gcConcurrent=0";

/// Puts dotnet on the path, and returns where it is installed.
pub(super) fn add_client(world: &World) -> Option<String> {
    let tools =
        std::env::var("GOSSAMER_DOTNET_TOOLS").ok().or_else(|| tool::skip("dotnet is not installed"))?;
    world.sh(&format!(
        "ln -s {tools}/lib/dotnet/dotnet bin; echo export {SETTINGS} {WITHOUT_OPTIMISING} NUGET_SCRATCH=$HOME/scratch >>env"
    ));
    Some(tools)
}

fn world() -> Option<World> {
    let world = World::new(&["nginx"])?;
    let tools = add_client(&world)?;
    let world = world.with_packages("", &["nuget"]);
    let version = world.sh(&format!(
        "file=$(ls {tools}/lib/dotnet/sdk/*/FSharp/library-packs/FSharp.Core.*.nupkg)
        version=$(basename $file .nupkg | cut -d. -f3-)
        install -D $file www/files/fsharp.core/$version/fsharp.core.$version.nupkg; echo $version"
    ));
    let resources = [("RegistrationsBaseUrl/3.6.0", "entries"), ("PackageBaseAddress/3.0.0", "files")]
        .map(|(kind, path)| json!({ "@type": kind, "@id": format!("https://mirror.example.org/{path}/") }));
    world.write("www/v3/index.json", json!({ "resources": resources }).to_string());
    let leaves = [(version.as_str(), "2020-01-02T03:04:05+00:00"), ("99.0.0", &world.sh("date -u +%FT%TZ"))]
        .map(|(version, time)| json!({ "catalogEntry": { "id": "FSharp.Core", "version": version, "published": time } }));
    world.write("www/entries/fsharp.core/index.json", json!({ "items": [{ "items": leaves }] }).to_string());
    Some(world)
}

/// A script that restores these packages from `$url` alone.
fn build(world: &World, ids: &[&str]) -> String {
    let references: String =
        ids.iter().map(|id| format!("<PackageReference Include='{id}' Version='*' />")).collect();
    let framework = "<PropertyGroup><TargetFramework>net10.0</TargetFramework></PropertyGroup>";
    world.write(
        "App/App.csproj",
        format!("<Project Sdk='Microsoft.NET.Sdk'>{framework}<ItemGroup>{references}</ItemGroup></Project>"),
    );
    format!("{COLD}; gossamer setup nuget/$(basename $url) --replace; dotnet restore App")
}

#[test]
fn dotnet_pushes_searches_unlists_and_restores_with_a_lock_file() {
    let Some(world) = world() else { return };
    let said = world.sh(&blocks("formats/nuget", "sh"));
    assert!(said.contains("| Acme.Text "), "{said}");
    assert!(!world.sh(&format!("dotnet package search acme {SOURCE}")).contains("Acme.Text"));
    assert!(
        world
            .sh(&format!("dotnet package search fsharp.core --exact-match {SOURCE}"))
            .contains("FSharp.Core")
    );

    world.write("built.nupkg", nupkg("Acme.Built", "01.2-RC.1+b7", ""));
    world.sh(&format!(
        "dotnet nuget push built.nupkg {SOURCE} --api-key any; dotnet add App package Acme.Built --prerelease"
    ));
    world.refuses(&format!("dotnet nuget push built.nupkg {SOURCE}"), "already exists");
    assert!(world.read("App/packages.lock.json").contains("1.2.0-RC.1"));
    world.sh(&format!(
        "touch www/down; {COLD}; dotnet restore App --locked-mode; ls .nuget/packages/acme.text/1.0.0/lib"
    ));
    assert!(!world.read("mirror.log").contains("acme"));

    let with_key = |key: &str| {
        format!(
            "dotnet nuget push built.nupkg --source {URL}/artifacts/nuget/other/v3/package --api-key {key}"
        )
    };
    world.refuses(&with_key("wrong"), "401");
    world.sh(&with_key("$TOKEN"));
    world.sh("! grep -F $TOKEN *.log");
}

#[test]
fn a_build_outlasts_its_upstream() {
    let Some(world) = world() else { return };
    world.sh("sed -i s/example.org/example.org:8443/g www/v3/index.json");
    assert_outlasted(&world, "nuget", "v3/index.json", "--minimum-age 1d", &build(&world, &["FSharp.Core"]));
}

#[test]
fn a_build_gets_three_members_through_one_url() {
    let Some(world) = world() else { return };
    let names = ["own", "bought", "free"];
    for name in names {
        world.write(format!("{name}.nupkg"), nupkg(name, "1.0.0", ""));
    }
    let publish = "dotnet nuget push $name.nupkg --source $url/v3/package --api-key $TOKEN";
    assert_builds(&world, "nuget", "v3/index.json", publish, &build(&world, &names));
}

#[test]
fn malware_is_refused_at_its_first_download() {
    let Some(world) = world() else { return };
    let versions = ["1.9.0", "1.10.0"];
    for version in versions {
        world.write(format!("{version}.nupkg"), nupkg("Acme.Bad", version, ""));
    }
    let publish = "dotnet nuget push $version.nupkg --source $url/v3/package --api-key $TOKEN";
    let install = &format!(
        r#"sed -i "s/Version='[^']*'/Version='[$version]'/" App/App.csproj; {}"#,
        build(&world, &["Acme.Bad"])
    );
    let install = &or_request("v3/content/acme.bad/$version/acme.bad.$version.nupkg", install);
    assert_guarded(
        &world,
        &Case {
            format: "nuget",
            ecosystem: "NuGet",
            package: "Acme.Bad",
            versions,
            index: "v3/index.json",
            publish,
            install,
            shows_reason: true,
        },
    );
    let audit =
        world.sh("gossamer repo set nuget/public --offline; dotnet restore App --force --no-http-cache");
    assert!(audit.contains("NU1904") && audit.contains("MAL-2026-1"), "{audit}");
}
